package node

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/test/support/storagetest"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// filesWith lists the files of the cluster's nodes that hold a text, as stored or compressed.
func (c *trio) filesWith(text string) (found []string) {
	synctest.Wait()
	for _, id := range slices.Sorted(maps.Keys(c.Machines)) {
		for _, path := range storagetest.FilesWith(c.t, c.Machines[id].Disk, testnode.DataDir, []byte(text)) {
			found = append(found, id+":"+path)
		}
	}
	return found
}

func (c *trio) nodesWith(text string) []string {
	found := c.filesWith(text)
	for i, path := range found {
		found[i], _, _ = strings.Cut(path, ":")
	}
	return slices.Compact(found)
}

// personalData has a stream whose entries become messages of a group and of a destination, and dead letters.
func personalData(t *testnode.T) (*trio, *streamer) {
	c := startCluster(t, 3)
	c.until(t.Context(), "n1", "all voters", replicated(3))
	s := newStreamer(t, c.Node("n1"), c.Node("n2"))
	s.put("streams/people", `{}`)
	s.put("subscriptions/mailer", `{"stream":"people"}`)
	s.push("crm", newReceiver(t).URL, `"lane":{"spread":4},`, `"stream":"people"`)
	return c, s
}

// person publishes an entry that has a text once, in a payload that compresses.
func (s *streamer) person(text string, size int) *sealanev1.PublishResponse {
	var filler bytes.Buffer
	for i := 0; filler.Len() < size; i++ {
		fmt.Fprintf(&filler, "field %d of the record; ", i)
	}
	out := s.publish("people", filler.String()+text)
	s.settle("mailer:nack", `"permanent":true,"error":"no such user `+text+`",`, s.take("mailer", 1)...)
	s.caughtUp("crm")
	return out
}

// awaitFiles waits until an erasure shows just these nodes as pending, and fails if that takes longer than its deadline.
func (s *streamer) awaitFiles(operation string, within time.Duration, pending ...string) {
	s.t.Helper()
	for end := time.Now().Add(within); ; time.Sleep(5 * time.Second) {
		files := rest(s, &sealanev1.Operation{}, "GET operations/"+operation, "").FileErasure
		if slices.Equal(files.GetPendingNodes(), pending) && len(files.GetDoneNodes()) > 0 {
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("after %s: %v", within, files)
		}
	}
}

func (s *streamer) eraseEntry(operation, fields string) *sealanev1.Operation {
	s.t.Helper()
	s.complete("POST operations", fmt.Sprintf(`{"operation_id":%q,"reason":"asked to","erase":{"stream":"people",%s}}`, operation, fields))
	return rest(s, &sealanev1.Operation{}, "GET operations/"+operation, "")
}

func TestErasedBytesLeaveTheFiles(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const small, large, kept = "ada-lovelace-1815", "grace-hopper-1906", "alan-turing-1912"
		c, s := personalData(t)
		first, second := s.person(small, 0), s.person(large, 20<<10)
		s.person(kept, 20<<10)
		time.Sleep(time.Minute) // the state is flushed
		for _, text := range []string{small, large} {
			s.equal("nodes that store "+text, c.nodesWith(text), "[n1 n2 n3]")
		}
		s.equal("a dry run", s.eraseEntry("e0", `"entry_id":"0-1","dry_run":true`).FileErasure == nil, true)

		op := s.eraseEntry("e1", fmt.Sprintf(`"entry_id":%q`, first.EventId))
		s.equal("erased by its event ID", []any{op.Progress.Applied, op.GetErase().EntryId}, "[3 0-1]")
		s.equal("deadline", op.FileErasure.Deadline.AsTime().Sub(op.CompletedAt.AsTime()), catalog.EraseFilesWithin)
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin) // the first erasure of a day waits for no others
		s.equal("files with the first entry", c.filesWith(small), "[]")

		c.Stop("n3")
		s.eraseEntry("e2", fmt.Sprintf(`"entry_id":%q`, second.EntryId))
		time.Sleep(time.Minute)
		s.equal("the next one is gathered", c.nodesWith(large), "[n1 n2 n3]")
		s.eraseEntry("e3", fmt.Sprintf(`"entry_id":%q,"urgent":true`, second.EntryId))
		s.awaitFiles("e3", catalog.EraseFilesUrgentlyWithin, "n3")
		s.awaitFiles("e2", 0, "n3")
		s.equal("only the node that is away has it", c.nodesWith(large), "[n3]")
		c.Start("n3")
		c.until(t.Context(), "n1", "healthy, and only once n3 has the states that replace the cut logs", func(now *sealanev1.Cluster) bool {
			for _, sh := range now.Shards {
				for _, r := range sh.Replicas {
					if len(now.Findings) == 0 && r.GetLag() >= replication.KeptTail {
						t.Fatalf("no finding, although a replica is behind the log: %v", sh)
					}
				}
			}
			return len(now.Findings) == 0
		})
		s.awaitFiles("e3", catalog.EraseFilesUrgentlyWithin)
		s.equal("files with the second entry", c.filesWith(large), "[]")

		s.equal("the other entry stays", c.nodesWith(kept), "[n1 n2 n3]")
		s.operate(`"verify_digests":{}`)
		checkShards(t, slices.Collect(maps.Values(c.Nodes()))...)
	})
}

// A node cannot cut its logs without a majority. It says so at the deadline, and goes on when it can.
func TestOverdueErasureIsAFinding(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const name = "ada-lovelace-1815"
		c, s := personalData(t)
		s.person(name, 0)
		s.eraseEntry("e1", `"entry_id":"0-1","urgent":true`)
		c.Stop("n3")
		c.Stop("n2")
		overdue := func(want bool) func(*sealanev1.Cluster) bool {
			return func(now *sealanev1.Cluster) bool {
				return want == slices.ContainsFunc(now.Findings, func(f *sealanev1.Finding) bool { return f.Kind == "erasure_overdue" })
			}
		}
		time.Sleep(catalog.EraseFilesUrgentlyWithin - time.Minute)
		s.equal("overdue before the deadline", overdue(true)(c.status(t.Context(), "n1")), false)
		time.Sleep(time.Minute)
		c.until(t.Context(), "n1", "the erasure is overdue", overdue(true))
		c.Start("n2")
		c.Start("n3")
		s = newStreamer(t, c.Node("n1"))
		c.until(t.Context(), "n1", "all voters", replicated(3))
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin)
		c.until(t.Context(), "n1", "the finding is gone", overdue(false))
		s.equal("files with the entry", c.filesWith(name), "[]")
	})
}

func TestErasuresAreGatheredForHalfADay(t *testing.T) {
	t.Parallel()
	testscale.OnlyFull(t, "it simulates three nodes for twelve hours")
	testnode.Simulate(t, func(t *testnode.T) {
		const name = "grace-hopper-1906"
		c, s := personalData(t)
		s.person("ada-lovelace-1815", 0)
		s.person(name, 0)
		s.eraseEntry("e1", `"entry_id":"0-1"`)
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin)
		s.eraseEntry("e2", `"entry_id":"0-2"`)
		time.Sleep(catalog.EraseFilesWithin/2 - time.Hour)
		s.equal("nodes that wait", rest(s, &sealanev1.Operation{}, "GET operations/e2", "").FileErasure.PendingNodes, "[n1 n2 n3]")
		s.awaitFiles("e2", 2*time.Hour)
		s.equal("files with the entry", c.filesWith(name), "[]")
	})
}

// The node must not judge by its own clock, by which the erasure is too old to be urgent.
func TestUrgentErasureOnANodeWhoseClockIsAhead(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		const name = "grace-hopper-1906"
		c, s := personalData(t)
		c.Stop("n3")
		c.Machines["n3"].Clock.Step(40*24*time.Hour, 0)
		c.Start("n3")
		s.person("ada-lovelace-1815", 0)
		s.person(name, 0)
		s.eraseEntry("e1", `"entry_id":"0-1"`)
		s.awaitFiles("e1", catalog.EraseFilesUrgentlyWithin)
		s.eraseEntry("e2", `"entry_id":"0-2","urgent":true`)
		s.awaitFiles("e2", catalog.EraseFilesUrgentlyWithin)
		s.equal("files with the entry", c.filesWith(name), "[]")
	})
}
