package shard_test

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

func deletionPage(namespace string, step, most uint32) *command.ControlStep {
	return &command.ControlStep{
		OperationID: "/delete", Action: record.ActionDeleteNamespace, Namespace: "/1", Step: step, Max: most, Epoch: 1 << 40,
		Selection: command.Selection{Destination: namespace},
	}
}

// deleteNamespace runs a deletion to its end, with a recount and a replica with cold caches after each page. While it
// waits, the attempts in flight time out and a backup's pin ends.
func deleteNamespace(t fataler, s *shardtest.Shard, namespace string, most uint32) *record.OperationRecord {
	for step := uint32(1); step < 5000; step++ {
		cold, page := s.Clone(), deletionPage(namespace, step, most)
		results, _, err := s.Apply(page)
		noError(t, err)
		again, _, err := cold.Apply(page)
		if noError(t, err, results[0].Err()); !cold.State.Equal(s.State) || !reflect.DeepEqual(again, results) {
			t.Fatalf("page %d: cold caches give another state or result", step)
		}
		op := results[0].Operation
		if op.Done {
			return op
		}
		if op.Waiting != "" {
			timeOutAttempts(t, s)
		}
	}
	t.Fatalf("the deletion does not end")
	return nil
}

func timeOutAttempts(t fataler, s *shardtest.Shard) {
	s.Advance(time.Minute)
	open, err := query.ScanOpenAttempts(s.State, nil, 1000)
	noError(t, err)
	timeout := record.Outcome{SideEffect: policy.Unknown, Disposition: policy.MessageRetriable}
	for _, a := range open {
		var c command.Command = &command.RecordOutcome{ID: a.Ref.ID, Generation: a.Ref.Generation, Attempt: a.Attempt, Outcome: timeout}
		if a.Export {
			c = &command.ExportOutcome{ID: a.Ref.ID, Generation: a.Ref.Generation, Attempt: a.Attempt, Outcome: timeout}
		}
		_, _, err := s.Apply(c)
		noError(t, err)
	}
}

func records(t fataler, s *shardtest.Shard) map[string]string {
	all := map[string]string{}
	noError(t, s.State.Scan([]byte{0}, []byte{0xff}, false, func(k, v []byte) (bool, error) {
		all[string(k)] = string(v)
		return true, nil
	}))
	return all
}

// wantOnlyOwnRecords fails if the shard has anything but what belongs to no namespace, the record of the deletion,
// and the usage that it has kept.
func wantOnlyOwnRecords(t fataler, s *shardtest.Shard) {
	const meta, identity, backupHold, calendar = "\x01", "\x17", "\x27", "\x52"
	for k, v := range records(t, s) {
		if owner, _, _ := record.ParseUsageKey([]byte(k)); k[0] == record.KeyUsage && owner == "default/1" {
			continue
		}
		if k != meta && k != identity && k != backupHold && k != calendar && !bytes.HasSuffix([]byte(k), []byte("/delete")) {
			t.Fatalf("left after the deletion: %q = %q", k, v)
		}
	}
}

// TestDeletingANamespaceLeavesNothing deletes the only namespace in the middle of random histories, which have attempts
// in flight, leases, exports, ordering keys, tombstones and unfinished operations.
func TestDeletingANamespaceLeavesNothing(t *testing.T) {
	var removed uint64
	for _, seed := range streamSeeds(t, 12) {
		t, s := seeded{t, seed}, shardtest.NewShard()
		if source := rand.New(rand.NewPCG(seed, 9)); seed%2 == 0 {
			traffic := shardtest.NewTraffic(source)
			traffic.RaiseAt, traffic.Cleanup = 1+seed%3*15, true
			for range 60 {
				e, _, _ := step(t, traffic, s)
				s.Index, s.Now, s.Owner = e.Index, e.Stamp, e.Owner
			}
		} else {
			traffic := shardtest.NewStreamTraffic(source)
			for range streamSteps {
				streamStep(t, traffic, s, shardtest.Incarnation)
			}
		}
		_, _, err := s.Apply(&command.RaiseVersion{To: 9})
		noError(t, err)
		removed += deleteNamespace(t, s, "default", []uint32{0, 5, 1}[seed%3]).Applied
		wantOnlyOwnRecords(t, s)
	}
	if removed < 100 {
		t.Errorf("the histories had only %d messages and entries to remove", removed)
	}
}

func TestDeletingANamespaceSparesTheOthers(t *testing.T) {
	s := newCleanupShard(t, shardtest.Destination("e"))
	s.end(s.Submit("e", "kept"), policy.OK)
	s.must(s.Submit("e", "pending"))
	before := records(t, s.Shard)

	d := shardtest.Destination("e")
	d.Namespace = "defaul" // a prefix of the other's name
	gone := s.Submit("e", "gone")
	gone.Namespace, gone.IdempotencyKey = d.Namespace, "key"
	s.must(&command.InstallDestination{Destination: d}, gone)
	if op := deleteNamespace(t, s.Shard, d.Namespace, 0); op.Applied != 1 {
		t.Errorf("%d messages were removed, want 1", op.Applied)
	}
	now := records(t, s.Shard)
	for k, v := range before {
		if k != "\x01" && now[k] != v {
			t.Errorf("the record %q of another namespace has changed", k)
		}
	}
	s.refused(&command.InstallDestination{Destination: d}, record.ErrStale) // it was on its way during the deletion
	s.refused(gone, record.ErrDestinationUnknown)
}

func TestDeletingANamespaceEndsAReplayWithAQueue(t *testing.T) {
	s := shardtest.NewScript()
	play(t, s, "raise;"+expiredBackwards+"control d expired do=replay max=1")
	deleteNamespace(t, s.Shard, "default", 1)
	wantOnlyOwnRecords(t, s.Shard)
}

func TestDeletingANamespaceWaitsForABackup(t *testing.T) {
	s := newCleanupShard(t, shardtest.Destination("e"))
	s.must(&command.HoldEntries{For: time.Minute})
	var op *record.OperationRecord
	for step := range uint32(10) {
		op = s.must(deletionPage("default", step+1, 0)).Operation
	}
	if op.Done || op.Waiting != "BACKUP_RUNNING" {
		t.Fatalf("during a backup: %+v", op)
	}
	s.Advance(time.Minute)
	s.must(deletionPage("default", 11, 0))
	if op = s.must(deletionPage("default", 12, 0)).Operation; !op.Done {
		t.Errorf("after the backup: %+v", op)
	}
}
