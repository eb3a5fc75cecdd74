package controlops

import (
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/record"
)

// Kind says what an operation does.
type Kind uint8

// The kinds of operation. Their numbers are part of the stored format.
const (
	AddNode            Kind = 1
	RemoveNode         Kind = 2
	MoveReplica        Kind = 3
	TransferLeadership Kind = 4
	Snapshot           Kind = 5
	VerifyDigests      Kind = 6
	DrainNode          Kind = 7 // done once no leadership is left on the node
	ActivateNode       Kind = 8 // undoes DrainNode
	ResumeCluster      Kind = 9 // ends the pause of a restored cluster, or else undoes PauseCluster

	Replay        Kind = 10
	Resolve       Kind = 11
	Purge         Kind = 12
	AbandonExport Kind = 13
	PauseLane     Kind = 14
	ResumeLane    Kind = 15
	CloseLane     Kind = 16
	ResetCircuit  Kind = 17
	RepinMessages Kind = 18

	CancelOperation Kind = 19 // done when the cancelled operation has ended
	UpgradeCluster  Kind = 20 // records who asked for an upgrade; done once the version's features are enabled
	RepairReplicas  Kind = 21 // replaces the state of replicas that have diverged

	// Work.Destination is the internal name of the subscription or stream; see stream.SubscriptionKey and stream.Key.
	Seek               Kind = 22
	DeleteSubscription Kind = 23
	DeleteStream       Kind = 24

	// Work.Destination is the internal name of the stream (stream.Key), and Work.Slot the partition. But see
	// Work.ErasesMany.
	Erase Kind = 25

	CancelMessages Kind = 26 // Work.Destination may be the internal name of a consumer group
	Recover        Kind = 27

	// Work.Destination is the name of the namespace. Work.Namespace is empty in the request; the control group sets it
	// to the name under which the shards record the operation.
	DeleteNamespace Kind = 28

	ResetClock            Kind = 29 // sets back the clock of each Raft group that is ahead of its voters' clocks
	RotateKeys            Kind = 30 // encrypts the stored secrets again with the newest cluster key
	ApplyEndpointDefaults Kind = 31 // gives existing endpoints the platform's defaults
	AddShards             Kind = 32
	SetReplicas           Kind = 33

	PauseCluster     Kind = 34
	PauseNamespace   Kind = 35
	ResumeNamespace  Kind = 36
	SuspendNamespace Kind = 37 // a deletion with a grace
	RestoreNamespace Kind = 38

	CancelSweep  Kind = 39
	RecoverSweep Kind = 40

	RepeatChanges Kind = 41 // makes the changes again that a restore has undone
)

// scope is what a kind of operation works on.
type scope uint8

const (
	// The control group's leader carries out the operations of these scopes.
	onCluster      scope = iota + 1 // nodes, replicas, keys or definitions
	onPause                         // the pause of the cluster or of a namespace
	onDestinations                  // every destination, each in an operation of its own

	// The operations of these scopes have a Work, which the shards carry out.
	onSelection // generations or attempts, chosen by a filter or by their IDs
	onLanes     // whole lanes of a destination
	onPending   // the pending messages of a destination
	onStreams   // a stream or a subscription as a whole
	onEntry     // entries of streams, and messages in any shard of the namespace
	onNamespace // everything of a namespace, in every shard
)

// traits are the properties of one Kind.
type traits struct {
	name   string // the name of the kind's parameter field in the public API
	scope  scope
	rule   rules.Rule           // the rule that introduces the kind; 0 if every apply version has it
	action record.ControlAction // what the kind's steps do in a shard
	part   Kind                 // what a sweep runs for each destination
	flags  flags
}

type flags uint8

const (
	paced         flags = 1 << iota // Work.PerSecond limits how fast the operation processes items
	creates                         // it creates a message or a generation for each item
	exports                         // it also acts on the lanes that export dead letters to the destination
	afterDeletion                   // it may name a destination that was deleted
	queued                          // it waits in its namespace's own queue; see Work.Queued
	confirmable                     // it can be limited to what a dry run showed
	quick                           // it has no Work, and ends within moments
)

// kinds has one row for each Kind. Where two share a name, a request names the first, and its parameters or the state
// of the cluster turn it into the second.
var kinds = [...]traits{
	AddNode:            {name: "add_node", scope: onCluster},
	RemoveNode:         {name: "remove_node", scope: onCluster},
	DrainNode:          {name: "drain_node", scope: onCluster},
	ActivateNode:       {name: "activate_node", scope: onCluster},
	MoveReplica:        {name: "move_replica", scope: onCluster},
	TransferLeadership: {name: "transfer_leadership", scope: onCluster},
	Snapshot:           {name: "snapshot", scope: onCluster},
	VerifyDigests:      {name: "verify_digests", scope: onCluster},
	RepairReplicas:     {name: "repair_replicas", scope: onCluster, rule: rules.MaintenanceOperations},
	UpgradeCluster:     {name: "upgrade_cluster", scope: onCluster, rule: rules.MaintenanceOperations, flags: quick},
	AddShards:          {name: "add_shards", scope: onCluster, rule: rules.Growth},
	SetReplicas:        {name: "set_replicas", scope: onCluster, rule: rules.Growth},
	ResetClock:         {name: "reset_clock", scope: onCluster, rule: rules.ClockReset},
	RotateKeys:         {name: "rotate_keys", scope: onCluster, rule: rules.KeyRotation},
	CancelOperation:    {name: "cancel_operation", scope: onCluster},
	RepeatChanges:      {name: "repeat_changes", scope: onCluster, rule: rules.UndoneChanges},

	ApplyEndpointDefaults: {
		name: "apply_endpoint_defaults", scope: onCluster, rule: rules.PlatformDefinition, flags: quick,
	},

	// The control group decides which pause a ResumeCluster ends. That of a restore is older than rules.Pauses.
	ResumeCluster:    {name: "resume_cluster", scope: onCluster, flags: quick},
	PauseCluster:     {name: "pause_cluster", scope: onPause, rule: rules.Pauses, flags: quick},
	PauseNamespace:   {name: "pause_namespace", scope: onPause, rule: rules.Pauses, flags: quick},
	ResumeNamespace:  {name: "resume_namespace", scope: onPause, rule: rules.Pauses, flags: quick},
	SuspendNamespace: {name: "delete_namespace", scope: onPause, rule: rules.Pauses, flags: quick},
	RestoreNamespace: {name: "restore_namespace", scope: onPause, rule: rules.Pauses, flags: quick},

	CancelSweep:  {name: "cancel_messages", scope: onDestinations, rule: rules.Sweeps, part: CancelMessages},
	RecoverSweep: {name: "recover", scope: onDestinations, rule: rules.Sweeps, part: Recover},

	PauseLane:    {name: "pause_lane", scope: onLanes, action: record.ActionPauseLane, flags: exports},
	ResumeLane:   {name: "resume_lane", scope: onLanes, action: record.ActionResumeLane, flags: exports},
	ResetCircuit: {name: "reset_circuit", scope: onLanes, action: record.ActionResetCircuit, flags: exports},
	CloseLane:    {name: "close_lane", scope: onLanes, action: record.ActionCloseLane},

	Replay:  {name: "replay", scope: onSelection, action: record.ActionReplay, flags: paced | confirmable | creates},
	Resolve: {name: "resolve", scope: onSelection, action: record.ActionResolve, flags: paced | confirmable},
	Purge: {
		name: "purge", scope: onSelection, action: record.ActionPurge, flags: paced | confirmable | afterDeletion,
	},
	AbandonExport: {
		name: "abandon_export", scope: onSelection, action: record.ActionAbandonExport,
		flags: confirmable | afterDeletion,
	},

	RepinMessages: {name: "repin_messages", scope: onPending, action: record.ActionRepin, flags: paced | confirmable},
	CancelMessages: {
		name: "cancel_messages", scope: onPending, rule: rules.CancelByFilter, action: record.ActionCancel,
		flags: paced | confirmable,
	},
	// A recover is not confirmable, because leaving messages out would break the order of their keys.
	Recover: {
		name: "recover", scope: onPending, rule: rules.Recovery, action: record.ActionRecover,
		flags: paced | creates | queued,
	},

	Seek:         {name: "seek", scope: onStreams, rule: rules.Streams, action: record.ActionSeek},
	DeleteStream: {name: "delete_stream", scope: onStreams, rule: rules.Streams, action: record.ActionCloseLane},
	DeleteSubscription: {
		name: "delete_subscription", scope: onStreams, rule: rules.Streams, action: record.ActionCloseLane,
	},

	// An erasure is not confirmable, because it must find every copy.
	Erase: {name: "erase", scope: onEntry, rule: rules.EntryErasure, action: record.ActionErase, flags: afterDeletion},

	DeleteNamespace: {
		name: "delete_namespace", scope: onNamespace, rule: rules.Platform, action: record.ActionDeleteNamespace,
	},
}

// KindNamed returns the kind that a request with this parameter field asks for, or 0.
func KindNamed(name string) Kind {
	return Kind(max(0, slices.IndexFunc(kinds[:], func(t traits) bool { return t.name == name })))
}

// traits returns the kind's row, which is zero for an unknown kind.
func (k Kind) traits() traits {
	if int(k) < len(kinds) {
		return kinds[k]
	}
	return traits{}
}

func (k Kind) has(f flags) bool { return k.traits().flags&f != 0 }

// Known reports whether this build has the kind.
func (k Kind) Known() bool { return k.traits().name != "" }

// String returns the name of the public parameter field.
func (k Kind) String() string {
	if k.Known() {
		return k.traits().name
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// Rule returns the rule that introduces the kind, or 0 if every apply version has it.
func (k Kind) Rule() rules.Rule { return k.traits().rule }

// HasWork reports whether the kind works on lanes or messages. Such operations are applied in the shards' own logs.
func (k Kind) HasWork() bool { return k.traits().action != 0 }

// Pauses reports whether the kind always changes the pause of the cluster or of a namespace.
func (k Kind) Pauses() bool { return k.traits().scope == onPause }

// Sweeps reports whether an operation of the kind runs another operation, its part, for every destination.
func (k Kind) Sweeps() bool { return k.traits().scope == onDestinations }

// Swept returns the kind of a sweep's parts, or 0 if k is no sweep.
func (k Kind) Swept() Kind { return k.traits().part }

// Sweep returns the kind that runs an operation of kind k for every destination, or 0.
func (k Kind) Sweep() Kind {
	return Kind(max(0, slices.IndexFunc(kinds[:], func(t traits) bool { return t.part == k })))
}

// OnStreams reports whether the kind works on a stream or a subscription as a whole.
func (k Kind) OnStreams() bool { return k.traits().scope == onStreams }

// OnLanes reports whether the kind works on whole lanes of a destination.
func (k Kind) OnLanes() bool { return k.traits().scope == onLanes }

// selects reports whether the kind works on generations or attempts that a filter or their IDs choose.
func (k Kind) selects() bool { return k.traits().scope == onSelection }

// Confirmable reports whether an operation of the kind can be limited to what a dry run showed.
func (k Kind) Confirmable() bool { return k.has(confirmable) }

// Quick reports whether a cluster operation ends so soon that the call which registers it can wait for that.
func (k Kind) Quick() bool { return k.has(quick) }

// Paced reports whether the kind's pages are limited by Work.PerSecond.
func (k Kind) Paced() bool { return k.has(paced) }

// CreatesMessages reports whether the operation creates a message or a generation for each item, which is slow to
// apply.
func (k Kind) CreatesMessages() bool { return k.has(creates) }

// AllowsDeleted reports whether the kind may name a destination that was deleted.
func (k Kind) AllowsDeleted() bool { return k.has(afterDeletion) }

// SlotFirst reports whether the shard that holds Work.Slot must execute a page before the operation's other shards may
// start.
func (k Kind) SlotFirst() bool { return k.traits().scope == onEntry }
