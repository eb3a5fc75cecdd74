package shard_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// storedTimes says what a reset of the clock does with each field that holds a time, as "Type: Field Field".
var storedTimes = map[string][]string{
	"set by the reset": {
		"ShardMeta: Clock", "meta: Clock", "ClockReset: From To Highest", "entryReset: to",
	},
	"something waits for it, so it is brought forward": {
		"Generation: DeliverAt NextAt Deadline", "Attempt: Deadline", "OpenAttempt: Deadline", "rowTimes: Deadline",
		"Export: NextAt", "CircuitState: OpenUntil TrialDeadline", "Health: Until NotifyAt", "Outbox: NotBefore TallyAt",
		"LaneRecord: HealthDue", "Cursor: OwnedUntil", "Cursor: Seeking DueFrom", "groupQueues: From",
		"Departure: Until", "Notices: KeptUntil", "Invitation: Expires", "TargetRecord: RetriesUntil", "Pin: Until",
	},
	"a wait is measured from it, so it is lowered": {
		"Generation: FirstAdmittedAt", "TargetRecord: ChangedAt", "CircuitState: OutageSince ThrottledSince",
		"Generation: ScheduledAt", "TargetRecord: FailingSince RecoveredAt",
		"Health: Since From GoneSince DisabledAt", "Notices: Last", "Cursor: Added", "SolitaryState: DrainSince",
		"Departure: Since", "Operation: RegisteredAt", "Cursor: ReadableSince KeyReleased",
		"Pauses: LiftedAt", "FailureTimes: DeadLettered Discarded Expired", "Partition: DroppedAt",
		"KeptFailures: OrphanedAt", "Withdrawal: Began", "ShardMeta: Withdrawn", "Pin: Began",
	},
	"it is on a clock that a reset does not set back": {"HoldTime: At", "ShardHolds: From"},
	"a caller gave it, so it is true": {
		"Message: DeliverAt ExpireAt", "Generation: ExpireAt", "StreamEntry: ExpireAt", "Generation: RequestedAt", "Grant: ExpiresAt",
		"Filter: FailedAfter FailedBefore DeliverAfter", "Skip: After Before", "Withdrawal: After Before",
		"Published: DeliverAt",
	},
	"it is part of an ID, or is compared with one": {
		"StreamEntry: At", "Source: PublishedAt", "Published: At", "Notification: At", "SlotReport: At",
		"LeaseRecord: GrantedAt", "erasureMark: AsOf", "Work: AsOf",
	},
	"it stays, and a retention or an idempotency window gets longer": {
		"Generation: TerminalAt", "rowTimes: AckedAt", "Export: SettledAt", "Tombstone: KeptSince", "erasureMark: Since",
		"StreamEntry: KeyUntil", "Published: Until", "Partition: HiddenUntil", "OperationRecord: LastAt",
		"Operation: CompletedAt", "Erased: At", "ShardMeta: HiddenUntil", "Partition: UndatedUntil",
	},
	"it stays, and selections reach up to record.LatestTime": {
		"OperationRecord: FirstAt", "DeadLetter: FailedAt", "Attempt: OutcomeAt",
	},
	"a period in the future becomes the present one": {
		"OpenHour: Start Oldest", "OpenDay: Start", "Calendar: HoursFrom UsageFrom Days",
	},
	"it is ignored while it lies too far ahead": {"Cursor: NextLease", "graceClock: At", "Restored: ResumedAt"},
	"it only tells what happened": {
		"Message: AcceptedAt PayloadRemovedAt ErasedAt", "Generation: CreatedAt RepinnedAt", "Attempt: AdmittedAt NextAt",
		"Resolution: At", "Evidence: At", "Export: BeganAt", "LateExport: At", "Tombstone: At", "LaneRecord: CreatedAt",
		"Notification: Since", "ageListing: Since", "StreamEntry: ErasedAt", "Version: CreatedAt FirstAt",
		"Namespace: CreatedAt DeletedAt", "Cluster: FoundedAt UpgradedAt", "Restored: Began RestoredAt",
		"Operation: UpdatedAt",
		"Node: RegisteredAt RemovedAt", "Audit: At", "Platform: CreatedAt", "Change: At", "Seed: At",
		"Message: DeliveredAt", "OfEvent: OriginalAt", "StreamEntry: OriginalAt",
	},
	"it is compared only with the times of a former cluster, or shown": {
		"Undone: Since", "UndoneChange: At", "Mark: After Before DueAfter DeliverAt ExpireAt",
	},
	"it is not stored": {
		"LostItem: CreatedAt DeliverAt ExpireAt",
		"ReportHealth: At Since", "EntryFilter: After Before", "Setback: Next", "Entry: Stamp", "RestoreCluster: Began",
		"SetClockBack: To", "Publication: At",
	},
}

// A new stored time that nobody has thought about would wait for the false date after a reset.
func TestEveryStoredTimeIsDecided(t *testing.T) {
	decided := map[string]bool{}
	for _, types := range storedTimes {
		for _, line := range types {
			name, fields, _ := strings.Cut(line, ": ")
			for field := range strings.FieldsSeq(fields) {
				decided[name+"."+field] = true
			}
		}
	}
	found := map[string]bool{}
	for _, dir := range []string{"record", "../lane", "../internal/catalog", "../controlops"} {
		files, err := filepath.Glob(dir + "/*.go")
		noError(t, err)
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") {
				findTimeFields(t, file, found)
			}
		}
	}
	for field := range found {
		if !decided[field] {
			t.Errorf("%s is a time: decide what a reset of the clock does with it, and list it in storedTimes", field)
		}
	}
	for field := range decided {
		if !found[field] {
			t.Errorf("storedTimes lists %s, which does not exist", field)
		}
	}
}

func findTimeFields(t *testing.T, file string, found map[string]bool) {
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	noError(t, err)
	for node := range ast.Preorder(parsed) {
		spec, ok := node.(*ast.TypeSpec)
		if !ok {
			continue
		}
		fields, ok := spec.Type.(*ast.StructType)
		if !ok {
			continue
		}
		for _, field := range fields.Fields.List {
			for part := range ast.Preorder(field.Type) {
				if s, ok := part.(*ast.SelectorExpr); ok && s.Sel.Name == "Time" {
					for _, name := range field.Names {
						found[spec.Name.Name+"."+name.Name] = true
					}
				}
			}
		}
	}
}
