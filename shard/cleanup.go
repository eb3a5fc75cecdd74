package shard

import (
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/command"
	"github.com/sealane/sealane/shard/internal/control"
	"github.com/sealane/sealane/shard/internal/query"
)

// Trim removes up to Max terminal generations of one lane and state that ended at or before Before.
type Trim = command.Trim

// DropPayloads removes the payloads of a lane's messages that were delivered at or before Before.
type DropPayloads = command.DropPayloads

// TallyMessages counts a page of the messages that a lane stored before apply version 10.
type TallyMessages = command.TallyMessages

// RemoveVersions removes old versions of a definition that no kept message needs.
type RemoveVersions = command.RemoveVersions

// EraseDefinitions removes what is left of deleted definitions, so that their names are as good as new.
type EraseDefinitions = command.EraseDefinitions

// Erasure names a deleted destination, stream or subscription.
type Erasure = command.Erasure

// Remains says what a shard has left of a deleted definition.
type Remains = command.Remains

// Limits of one EraseDefinitions or RemoveVersions.
const (
	MaxErasures       = command.MaxErasures
	MaxRemovedRecords = command.MaxRemovedRecords
)

// BackupHolds reports whether a backup suspends erasure.
func BackupHolds(r Reader, now policy.Time) (bool, error) {
	return control.BackupHolds(r, now)
}

// OldestTerminal is when the longest-ended generation of a lane and state ended, of those that ended after a time; 0:
// of all.
func OldestTerminal(r Reader, l LaneID, s GenerationState, ended policy.Time) (at policy.Time, any bool, err error) {
	return query.OldestTerminal(r, l, s, ended)
}

// TerminalPlace is the Trim.After that skips everything that ended up to a time.
func TerminalPlace(ended policy.Time) []byte {
	return query.TerminalPlace(ended)
}

// OldestLeftover is the earliest time since which a finished operation or a tombstone has been unused.
func OldestLeftover(r Reader) (since policy.Time, any bool, err error) {
	return query.OldestLeftover(r)
}

// OldestPayload returns when the first message that DropPayloads has not examined in a lane was delivered.
func OldestPayload(r Reader, l *LaneRecord) (at policy.Time, any bool, err error) {
	return control.OldestPayload(r, l)
}

// OldVersions lists the old versions of a definition that a shard has, oldest first.
func OldVersions(r Reader, namespace, name string) (kept []uint64, last uint64, err error) {
	return control.OldVersions(r, namespace, name)
}

// IsOldVersion reports whether a version is old in a shard, so that it may have been removed and cannot be installed.
func IsOldVersion(r Reader, namespace, name string, version uint64) (bool, error) {
	return control.IsOldVersion(r, namespace, name, version)
}

// VersionPlan is what can be removed of a definition's old versions.
type VersionPlan = control.VersionPlan

// PlanVersions finds up to MaxRemovedRecords old versions that no kept message is pinned to, was sent under, or takes
// its credentials from.
func PlanVersions(r Reader, namespace, name string) (VersionPlan, error) {
	return control.PlanVersions(r, namespace, name)
}
