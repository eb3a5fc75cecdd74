package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// failingLogs has the directories of a cluster with one shard. The unapplied logs hold a message and a definition that
// set off a planted bug. The nodes had no bug, so the logs go on after those entries.
type failingLogs struct {
	*streamer
	receiver *receiver
	short    string // of n1: the shard's log ends with the message
	whole    string // of n2
	grown    string // of n3, after a shard was added
}

func writeFailingLogs(t *testnode.T) *failingLogs {
	c := &trio{t.NewCluster(3, func(cfg *server.Config) { cfg.Shards = 1 }).Crashable(), t}
	c.StartAll()
	f := &failingLogs{streamer: newStreamer(t, c.Node("n1")), receiver: newReceiver(t)}
	define := func(name string) {
		f.put("destinations/"+name, `{"http":{"url":"`+f.receiver.URL+`"}}`)
		f.operate(`"pause_lane":{"destination":"` + name + `"}`)
	}
	submit := func(payload string) {
		rest(f.streamer, &sealanev1.SubmitResponse{}, "POST destinations/d/messages", payload)
	}
	define("d")
	submit("before")
	submit(bug.Trigger)
	f.short = c.afterPowerLoss(t, "n1")
	submit("after")
	define(bug.Trigger)
	pass(time.Second) // the commit indexes become durable
	f.whole = c.afterPowerLoss(t, "n2")
	f.operate(`"add_shards": {"to": 2}`)
	f.grown = c.afterPowerLoss(t, "n3")
	c.StopAll()
	return f
}

func (f *failingLogs) wantWords(text any, words ...string) {
	f.t.Helper()
	for _, word := range words {
		if !strings.Contains(fmt.Sprint(text), word) {
			f.t.Errorf("%q is missing in: %v", word, text)
		}
	}
}

// changed returns a changed copy of a directory.
func (f *failingLogs) changed(dir string, change func(*storage.Store)) string {
	to := f.t.TempDir()
	f.must(os.CopyFS(to, os.DirFS(dir)))
	store, err := storage.Open(storage.Options{Dir: to, Logger: f.t.Logger("copy")})
	f.must(err)
	defer func() { f.must(store.Close()) }()
	change(store)
	return to
}

// applyShard applies the shard's log without a bug.
func (f *failingLogs) applyShard(store *storage.Store) {
	replica, err := replication.OpenStopped(store, 1)
	f.must(err)
	_, incarnation, _ := store.Node()
	f.must(replica.ApplyLog(f.t.Context(), group.OfflineApply(f.t.Context(), 1, incarnation)))
}

// appendGarbage appends an uncommitted entry that cannot be decoded to the shard's log.
func (f *failingLogs) appendGarbage(store *storage.Store) {
	end, err := replication.OpenStopped(store, 1)
	f.must(err)
	log, err := store.RaftLog(1)
	f.must(err)
	f.must(log.StoreLog(&raft.Log{Index: end.Index + 1, Term: end.Term, Type: raft.LogCommand, Data: []byte{0xff}}))
}

// wantDelivered restores a backup on a node that has a bug, submits the message "new", and waits for the payloads.
func (f *failingLogs) wantDelivered(dir string, planted bug.Planted, payloads ...string) {
	before := f.receiver.Count()
	m, _ := f.t.Restore(dir, "new")
	m.Config.Seams.Bug = string(planted)
	s := newStreamer(f.t, m.Start())
	defer m.Stop()
	s.operate(`"resume_cluster":{}`)
	s.operate(`"resume_lane":{"destination":"d"}`)
	rest(s, &sealanev1.SubmitResponse{}, "POST destinations/d/messages", "new")
	var got []string
	for _, q := range f.receiver.Await(f.t, before+len(payloads), testreceiver.Any)[before:] {
		got = append(got, string(q.Body))
	}
	slices.Sort(got)
	expect(s, "delivered", got, payloads)
}

func (f *failingLogs) with(planted bug.Planted) context.Context {
	return group.PlantOffline(f.t.Context(), planted)
}

func TestOfflineAtAnEntryThatFails(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		f := writeFailingLogs(t)
		before := contentsOf(t, f.whole)
		t.Case("verify names it", f.verifyNamesIt)
		t.Case("verify passes a state that is replaced", f.verifyWithPendingInstall)
		t.Case("a salvage cuts a shard", f.salvageCutsShard)
		t.Case("a salvage cuts the control group", f.salvageCutsControl)
		t.Case("another replica has applied it", f.salvageTriesEveryReplica)
		t.Case("other readers", f.otherReaders)
		if !maps.Equal(before, contentsOf(t, f.whole)) {
			t.Error("the directory was changed")
		}
	})
}

func (f *failingLogs) verifyNamesIt() {
	report, err := offline.Verify(f.t.Context(), f.whole, nil)
	f.must(err)
	expect(f.streamer, "unchecked", report.Unchecked, nil)
	for planted, entry := range map[bug.Planted][]string{
		bug.ApplyError:   {"shard 0 log: entry ", `command submit, namespace "default"`},
		bug.ApplyPanic:   {"shard 0 log: entry ", "command submit", "panic in"},
		bug.ControlError: {"control group log: entry ", "command apply_destination"},
	} {
		report, err := offline.Verify(f.with(planted), f.whole, nil)
		expect(f.streamer, "ErrVerify", errors.Is(err, apierr.ErrVerify), true)
		f.wantWords(report.Problems, append(entry, bug.ErrPlanted.Error(), "; the entry is committed")...)
	}
	report, _ = offline.Verify(f.t.Context(), f.changed(f.whole, f.appendGarbage), nil)
	f.wantWords(report.Problems, "does not know whether the entry is committed")

	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	_, err = offline.Verify(ctx, f.whole, func(p offline.VerifyProgress) {
		if p.Stage == "unapplied log" {
			cancel()
		}
	})
	expect(f.streamer, "interrupted", errors.Is(err, context.Canceled), true)
}

func (f *failingLogs) verifyWithPendingInstall() {
	dir := f.changed(f.short, func(to *storage.Store) {
		f.changed(f.whole, func(from *storage.Store) {
			f.applyShard(from)
			end, err := replication.OpenStopped(from, 1)
			f.must(err)
			state, err := from.Export(f.t.Context(), 1, nil, nil)
			f.must(err)
			in, err := to.Receive(f.t.Context(), 1)
			f.must(err)
			_, err = io.Copy(in, state)
			f.must(errors.Join(err, state.Close()))
			f.must(in.Complete(storage.SnapshotMarker{Index: state.Applied(), Term: end.Term}))
		})
	})
	report, err := offline.Verify(f.with(bug.ApplyError), dir, nil)
	f.must(err)
	expect(f.streamer, "unchecked", report.Unchecked,
		[]string{"unapplied log entries of shard 0: the next start replaces its state"})
}

func (f *failingLogs) salvageCutsShard() {
	// The control group is taken from before the definition, whose installation would set off the bug again.
	longest := f.changed(f.whole, f.appendGarbage)
	destroyGroup(f.t, longest, catalog.ControlGroup)
	dir, o := f.t.TempDir(), backup.SalvageOptions{DataDirs: []string{f.short, longest}}
	_, err := backup.Salvage(f.with(bug.ApplyPanic), dir, o)
	f.wantWords(err, "shard 0: entry ", "command submit", "messages: 2", "--accept-loss")
	expect(f.streamer, "files after the refusal", len(contentsOf(f.t, dir)), 0)

	o.AcceptLoss = true
	out, err := backup.Salvage(f.with(bug.ApplyPanic), dir, o)
	f.must(err)
	lost := out.Sources[1].Lost
	expect(f.streamer, "the state's index", out.States[1].Index, lost.First-1)
	expect(f.streamer, "pending", out.Sources[1].Pending, 1)
	expect(f.streamer, "undecoded", lost.Undecoded, 1)
	f.wantWords(out.Warnings, "submit 2", "install_destination", "by namespace: default")
	f.wantDelivered(dir, bug.ApplyPanic, "before", "new")
}

func (f *failingLogs) salvageCutsControl() {
	destroyGroup(f.t, f.grown, catalog.ControlGroup)
	dir, o := f.t.TempDir(), backup.SalvageOptions{DataDirs: []string{f.whole, f.grown}}
	_, err := backup.Salvage(f.with(bug.ControlError), dir, o)
	f.wantWords(err, "the control group: entry ", "command apply_destination", "--accept-loss")

	o.AcceptLoss = true
	out, err := backup.Salvage(f.with(bug.ControlError), dir, o)
	f.must(err)
	expect(f.streamer, "complete until", out.Began, out.Sources[0].Lost.Since)
	f.wantWords(out.Warnings, "register_operation", "default/"+bug.Trigger+" is delivered", "shard 1 is left out")
	f.wantDelivered(dir, bug.ControlError, "after", "before", "new", bug.Trigger)
}

func (f *failingLogs) salvageTriesEveryReplica() {
	// n1 has applied the message. It gets the next message from n2's log, and fails at the definition.
	o := backup.SalvageOptions{DataDirs: []string{f.whole, f.changed(f.short, f.applyShard)}, AcceptLoss: true}
	out, err := backup.Salvage(f.with(bug.ApplyError), f.t.TempDir(), o)
	f.must(err)
	expect(f.streamer, "source", out.Sources[1].Node, "n1")
	expect(f.streamer, "pending", out.Sources[1].Pending, 3)
	f.wantWords(out.Sources[1].Lost.Cause, "install_destination")

	o = backup.SalvageOptions{DataDirs: []string{f.whole, f.changed(f.whole, f.applyShard)}}
	out, err = backup.Salvage(f.with(bug.ApplyError), f.t.TempDir(), o)
	f.must(err)
	expect(f.streamer, "lost", out.Sources[1].Lost, nil)
}

func (f *failingLogs) otherReaders() {
	_, err := offline.MissingClusterKeys(f.with(bug.ControlError), f.whole, "n2", nil)
	f.wantWords(err, "command apply_destination", "troubleshooting.md")
	f.changed(f.whole, func(store *storage.Store) {
		var nodes []catalog.Node
		f.must(group.PreviewControl(f.with(bug.ControlError), store, func(state *storage.Batch) (err error) {
			nodes, err = catalog.Nodes(state)
			return err
		}))
		expect(f.streamer, "nodes in the log", len(nodes), 3)

		f.must(store.DestroyGroup(1)) // only a shard of an old apply version is measured, such as an empty one
		f.appendGarbage(store)
		_, err := group.TailBytes(f.t.Context(), store, 1<<20)
		f.must(err)
	})
}
