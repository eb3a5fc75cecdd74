package shard

import (
	"github.com/sealane/sealane/shard/internal/command"
	"github.com/sealane/sealane/shard/internal/control"
	"github.com/sealane/sealane/shard/internal/message"
	"github.com/sealane/sealane/shard/internal/record"
)

// ExportState is the state of a dead letter's export.
type ExportState = record.ExportState

// The states of an export.
const (
	ExportPending         = record.ExportPending
	ExportUncertain       = record.ExportUncertain
	ExportAbandoned       = record.ExportAbandoned
	ExportNotConfigured   = record.ExportNotConfigured
	ExportPublished       = record.ExportPublished
	ExportFailedPermanent = record.ExportFailedPermanent
)

// Export is the obligation to bring one dead letter to another destination.
type Export = record.Export

// ExportAttempt is one admitted export.
type ExportAttempt = record.ExportAttempt

// LateExport is evidence that an attempt was published which came after that attempt had its outcome.
type LateExport = record.LateExport

// GetExport reads the export of a dead letter, nil where none was configured.
func GetExport(r Reader, ref Ref) (*Export, error) {
	return record.GetExport(r, ref)
}

// ExportAdmit is the point of no return for one attempt to export a dead letter.
type ExportAdmit = command.ExportAdmit

// ExportOutcome settles an attempt to export.
type ExportOutcome = command.ExportOutcome

// ExportSlot is the slot number of a shard's export lanes.
func ExportSlot(shard uint16) uint32 {
	return message.ExportSlot(shard)
}

// ExportShard reports whether a slot number is that of an export lane, and of which shard.
func ExportShard(slot uint32) (shard uint16, ok bool) {
	return message.ExportShard(slot)
}

// ExportPrefix begins every ExportName.
const ExportPrefix = message.ExportPrefix

// ExportName is what an export is sent as in place of the message id; with the generation it is the export id.
func ExportName(id MessageID) string {
	return message.ExportName(id)
}

// ExportID is the same for every physical export of one dead letter: a function of message and generation.
func ExportID(r Ref) string {
	return message.ExportID(r)
}

// ExportVersion is the number in the "version" field of an exported record.
const ExportVersion = message.ExportVersion

// ExportContentType is the content type of every exported record.
const ExportContentType = message.ExportContentType

// ExportDelivery is what a send needs of an export.
type ExportDelivery = message.ExportDelivery

// LoadExport reads an export with what it sends.
func LoadExport(r Reader, ref Ref) (d ExportDelivery, ok bool, err error) {
	return message.LoadExport(r, ref)
}

// ExportPauseID is the ID of the step that pauses a new export lane because its destination is paused.
func ExportPauseID(destination string) string {
	return control.ExportPauseID(destination)
}
