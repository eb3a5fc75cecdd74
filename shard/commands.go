package shard

import (
	"github.com/sealane/sealane/shard/internal/command"
	"github.com/sealane/sealane/shard/internal/record"
)

// Entry is one log entry: commands that apply in vector order, each seeing the earlier ones, all at one stamped time.
type Entry = command.Entry

// Command is one item of an entry's vector.
type Command = command.Command

// Kind numbers a command.
type Kind = record.Kind

// The kinds of all commands that a shard's log may hold.
const (
	KindSubmit             = record.KindSubmit
	KindCancel             = record.KindCancel
	KindReschedule         = record.KindReschedule
	KindInstallDestination = record.KindInstallDestination
	KindAdmit              = record.KindAdmit
	KindRecordOutcome      = record.KindRecordOutcome
	KindAttachEvidence     = record.KindAttachEvidence
	KindExpire             = record.KindExpire
	KindLaneEvent          = record.KindLaneEvent
	KindExportAdmit        = record.KindExportAdmit
	KindExportOutcome      = record.KindExportOutcome
	KindControlStep        = record.KindControlStep
	KindTrim               = record.KindTrim
	KindTick               = record.KindTick
	KindRaiseVersion       = record.KindRaiseVersion
	KindResetClock         = record.KindResetClock
	KindReencrypt          = record.KindReencrypt
	KindTallyMessages      = record.KindTallyMessages
	KindPublish            = record.KindPublish
	KindLease              = record.KindLease
	KindSettle             = record.KindSettle
	KindOwn                = record.KindOwn
	KindRelay              = record.KindRelay
	KindSaveRelay          = record.KindSaveRelay
	KindTrimEntries        = record.KindTrimEntries
	KindHoldEntries        = record.KindHoldEntries
	KindNoteConsumers      = record.KindNoteConsumers
	KindDropPayloads       = record.KindDropPayloads
	KindRemoveVersions     = record.KindRemoveVersions
	KindEraseDefinitions   = record.KindEraseDefinitions
	KindAdvanceHealth      = record.KindAdvanceHealth
	KindReportHealth       = record.KindReportHealth
	KindWakeRelay          = record.KindWakeRelay
)

// Result is the verdict of one command.
type Result = command.Result

// Effect is one thing to do, as data.
type Effect = command.Effect

// EffectKind says what the leader must do after an entry is applied and durable in the state.
type EffectKind = command.EffectKind

// The kinds of effects.
const (
	EffectWork          = command.EffectWork
	EffectAdmitted      = command.EffectAdmitted
	EffectSettled       = command.EffectSettled
	EffectTerminal      = command.EffectTerminal
	EffectLane          = command.EffectLane
	EffectInstalled     = command.EffectInstalled
	EffectDeadline      = command.EffectDeadline
	EffectWorkGone      = command.EffectWorkGone
	EffectContradiction = command.EffectContradiction
	EffectStream        = command.EffectStream
	EffectHealth        = command.EffectHealth
	EffectRaised        = command.EffectRaised
)

// Submit asks the shard to take responsibility for a message.
type Submit = command.Submit

// Cancel ends a generation that has no open obligation.
type Cancel = command.Cancel

// Reschedule supersedes the current generation with the next one.
type Reschedule = command.Reschedule

// InstallDestination makes a version known to the shard.
type InstallDestination = command.InstallDestination

// Admit is the point of no return for one attempt.
type Admit = command.Admit

// RecordOutcome settles an attempt.
type RecordOutcome = command.RecordOutcome

// AttachEvidence resolves an attempt whose outcome is UNKNOWN, or contradicts a decided one.
type AttachEvidence = command.AttachEvidence

// Expire closes the admission window of a generation whose deadline has passed.
type Expire = command.Expire

// LaneEventKind says what happened to a lane's target.
type LaneEventKind = command.LaneEventKind

// Lane events that must survive failover.
const (
	LaneConnectFailed = command.LaneConnectFailed
	LaneReadyToTry    = command.LaneReadyToTry
	LaneTrialOverdue  = command.LaneTrialOverdue
	LaneTryNow        = command.LaneTryNow
	LaneWake          = command.LaneWake
	LaneIdentified    = command.LaneIdentified
	LaneBlocked       = command.LaneBlocked
	LaneObserved      = command.LaneObserved
)

// LaneEvent records a change of a target's circuit that no outcome carries.
type LaneEvent = command.LaneEvent

// Tick moves the shard clock and nothing else.
type Tick = command.Tick

// RaiseVersion makes the shard apply every later command, also those of the same entry, by the rules of version To.
type RaiseVersion = command.RaiseVersion

// ResetClock sets the shard clock back, or applies the next page of such a reset.
type ResetClock = command.ResetClock

// ClockReset is the last time that the shard clock was set back.
type ClockReset = record.ClockReset

// LastClockReset returns the zero value if the shard clock was never set back.
func LastClockReset(r Reader) (ClockReset, error) {
	meta, err := ReadMeta(r)
	return meta.Internal.Reset, err
}

// NameLimit is how long a destination name may be.
func NameLimit(name string) int {
	return command.NameLimit(name)
}

// Limits of one shard.
const (
	MaxPayloadBytes     = record.MaxPayloadBytes
	MaxKeyBytes         = record.MaxKeyBytes
	MaxOperationIDBytes = record.MaxOperationIDBytes
	MaxAttributes       = record.MaxAttributes
	MaxAttributeBytes   = record.MaxAttributeBytes
	MaxDestinationName  = record.MaxDestinationName
	MaxContentTypeBytes = record.MaxContentTypeBytes
	MaxTraceParentBytes = record.MaxTraceParentBytes
	MaxTraceStateBytes  = record.MaxTraceStateBytes
	MaxBodyBytes        = record.MaxBodyBytes
	MaxHorizon          = record.MaxHorizon
	MaxExpiry           = record.MaxExpiry
	MaxDetailBytes      = record.MaxDetailBytes
	MaxResolutions      = record.MaxResolutions
	RescheduleMemory    = record.RescheduleMemory
	MaxTrim             = record.MaxTrim
	MaxTrimScan         = record.MaxTrimScan
	MaxControlPage      = record.MaxControlPage
	MaxControlMessages  = record.MaxControlMessages
	MaxOperationSample  = record.MaxOperationSample
	MaxControlScan      = record.MaxControlScan
	MaxEntryCommands    = record.MaxEntryCommands
	DefaultLaneMessages = record.DefaultLaneMessages
	DefaultLaneBytes    = record.DefaultLaneBytes
)
