package node

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/base/location"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// An operator purges the wrong dead letters, and the cluster goes on for an hour.
func TestRestoreToBeforeAMistake(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		key := t.WithClusterKey()
		c := startArchived(t, 1, key)
		s := c.through("n1")
		const signed = `{"http":{"url":"http://127.0.0.1:1/%s","signing":{"standard_webhooks":{"secret":{"value":"whsec_%s"}}}}%s}`
		secret, rotated := strings.Repeat("A", 32), strings.Repeat("B", 32)
		for _, name := range []string{"leaked", "moved", "off", "deleted", "forced", "same"} {
			s.put("destinations/"+name, fmt.Sprintf(signed, "", secret, ""))
		}
		s.put("destinations/refuses", fmt.Sprintf(`{"http":{"url":%q}}`, newMoodyReceiver(t, http.StatusBadRequest).URL))
		s.put("streams/people", `{}`)
		s.publish("people", "ada")
		ofUser := s.publish("people", "grace", "Sealane-Attr-User", erasedUser).EventId
		createCustomer := func() {
			rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name":"acme","reason":"signed up"}`)
		}
		createCustomer()
		c.awaitArchive("n1")
		s.submitTo("refuses", "wanted")
		s.until("a dead letter", func() bool { return len(s.deadLetters("")) == 1 })
		ids := c.send("n1", 4)
		c.awaitArchive("n1")
		beforeTheMistake := time.Now()

		const purge = `{"operation_id":"oops","reason":"test","purge":{"filter":{"destination":"refuses"}}}`
		s.complete("POST operations", purge)
		t.Pause(30 * time.Minute)
		s.put("destinations/leaked", fmt.Sprintf(signed, "", rotated, ""))
		s.put("destinations/moved", fmt.Sprintf(signed, "elsewhere", secret, ""))
		s.put("destinations/off", fmt.Sprintf(signed, "", secret, `,"switched_off":true`))
		s.put("destinations/same", fmt.Sprintf(signed, "", secret, ""))
		s.put("destinations/new", fmt.Sprintf(signed, "", secret, ""))
		rest(s, &sealanev1.DeleteDestinationResponse{}, "DELETE destinations/deleted", "")
		forced := rest(s, &sealanev1.DeleteDestinationResponse{}, "DELETE destinations/forced?force=true&reason=test", "")
		s.awaitEnd(forced.Operation.OperationId)
		s.put("destinations/forced", fmt.Sprintf(signed, "elsewhere", rotated, ""))
		s.eraseEntry("e1", `"entry_id":"0-1"`)
		s.erase("e2", byErasedUser)
		s.operate(`"delete_namespace":{"namespace":"acme","now":true}`)
		createCustomer()
		s.complete("POST operations", `{"operation_id":"stop","reason":"test","cancel_messages":{"destination":"d"}}`)
		s.operate(`"purge":{"filter":{"destination":"d"},"dry_run":true}`)
		t.Pause(30 * time.Minute)

		c.wantMessages(backup.Goal{Until: beforeTheMistake}, ids)
		restored, report := c.restore(backup.Goal{BeforeOperation: "oops"}, key)
		restored.equal("dead letters", len(restored.deadLetters("")), 1)
		expect(s, "the later changes", rowsOf(report.Later), []string{
			"purge default dead letters (--destination refuses), by operation oops",
			"change default destination leaked: new secret",
			"change default destination moved: new URL or address",
			"change default destination off: switched off",
			"creation default destination new",
			"deletion default destination deleted",
			"deletion default destination forced",
			"reuse default the name of destination forced",
			"erasure default entry 0-1 of stream people",
			"erasure default " + ofUser,
			"deletion acme the namespace, for good",
			"reuse acme the name of the namespace",
			"cancellation default messages of destination d, by operation stop",
		})
		const counts = "1 cancellation, 3 changes, 1 creation, 3 deletions, 2 erasures, 1 purge, 2 reuses"
		status := rest(restored, &sealanev1.Cluster{}, "GET cluster", "")
		s.equal("the counts", status.Restored.LaterChanges, counts)
		s.contains("the finding", findingOf(status, "changes_undone").Cause, "12 of the changes")

		restored.operate(`"repeat_changes":{}`)
		restored.equal("the states", restored.changeStates(), "[LEFT_OUT"+strings.Repeat(" REPEATED", 12)+"]")
		restored.equal("dead letters", len(restored.deadLetters("")), 1)
		restored.equal("the erased content is stored", restored.stores("grace") || restored.stores("ada"), false)
		for _, name := range []string{"leaked", "moved", "off", "forced", "same", "new"} {
			s.equal(name, restored.getDestination(name).GetHttp(), s.getDestination(name).GetHttp())
		}
		for _, op := range rest(restored, &sealanev1.ListOperationsResponse{}, "GET operations", "").Operations {
			s.equal("the operation under its ID", restored.awaitEnd(op.OperationId).OperationId, op.OperationId)
		}
		s.equal("a script's repeated request", restored.erase("e2", byErasedUser).Progress.Applied, 1)
		s.equal("the cancelled messages", restored.states("d"), map[string]int{"CANCELLED": len(ids)})
		m := restored.message(ids[0])
		s.equal("state and mark", []any{m.State, m.Generations[0].PossibleDuplicate}, "[CANCELLED true]")
		checkShards(t, restored.node().n)

		for goal, words := range map[backup.Goal]string{
			{BeforeOperation: "unknown"}:              `operation "unknown" is not in the log archive`,
			{BeforeOperation: "acme/oops"}:            "is not in the log archive",
			{Until: beforeTheMistake.Add(-time.Hour)}: "no backup of cluster",
			{Round: "1-999"}:                          `no round "1-999"`,
			{Cluster: "0123456789abcdef"}:             "no backup of cluster",
		} {
			if err := c.refusal(goal); !errors.Is(err, backup.ErrNoPoint) || !strings.Contains(err.Error(), words) {
				t.Errorf("%+v: %v, want %q", goal, err, words)
			}
		}

		// A script repeats its request. No restore may then pass off a point with the purge as one before it.
		s.complete("POST operations", purge)
		c.awaitArchive("n1")
		restored, _ = c.restore(backup.Goal{BeforeOperation: "default/oops"}, key)
		restored.equal("dead letters", len(restored.deadLetters("")), 1)
	})
}

// Each namespace has its own operation IDs.
func TestRestoreToBeforeAnOperationOfACustomer(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1)
		s := c.through("n1")
		purge := func(namespace, id string) {
			c.awaitArchive("n1")
			body := fmt.Sprintf(`{"operation_id":%q,"reason":"test","purge":{"filter":{"destination":"d"}}}`, id)
			rest(s, &sealanev1.Operation{}, "POST operations", body, "Sealane-Namespace", namespace)
		}
		for _, namespace := range []string{"acme", "globex"} {
			rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", fmt.Sprintf(`{"name":%q,"reason":"test"}`, namespace))
			rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/d", `{"http":{"url":"http://127.0.0.1:1/"}}`,
				"Sealane-Namespace", namespace)
		}
		purge("default", "own")
		purge("acme", "own")
		purge("acme", "twice")
		purge("globex", "twice")
		purge("globex", "once")
		c.awaitArchive("n1")
		for given, want := range map[string]string{"own": "own", "once": "globex/once", "acme/twice": "acme/twice"} {
			point, err := backup.FindPoint(t.Context(), c.Path, backup.Goal{BeforeOperation: given}, nil)
			t.Must(err)
			s.equal("the operation "+given, point.Operation, want)
		}
		s.contains("the refusal", c.refusal(backup.Goal{BeforeOperation: "twice"}).Error(), "acme/twice, globex/twice")
	})
}

func TestDrillComparesTheReplayWithTheLiveDigests(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1)
		c.awaitArchive("n1")
		c.send("n1", 4)
		c.through("n1").operate(`"verify_digests":{}`)
		t.Pause(10 * time.Second)
		c.destroy()
		drill := func() (*backup.Replayed, error) {
			point, err := backup.FindPoint(t.Context(), c.Path, backup.Goal{}, nil)
			t.Must(err)
			report, err := offline.Drill(t.Context(), point, offline.DrillOptions{ScratchDir: t.TempDir()})
			if report == nil {
				t.Fatal(err)
			}
			return report.Restored.Replayed, err
		}
		replayed, err := drill()
		if err != nil || replayed.Compared == 0 {
			t.Fatalf("the drill has replayed %+v: %v", replayed, err)
		}

		// The newest round is written again with other digests, as if apply were not deterministic.
		rounds := archive.In(location.Directory{FS: vfs.Default, Dir: c.Path}, c.spans()[0].Incarnation)
		newest, _ := archive.ParseName(replayed.Round)
		r, err := rounds.Read(t.Context(), newest, archive.Whole)
		t.Must(err)
		for i := range r.Groups {
			r.Groups[i].Digest = "00"
		}
		t.Must(os.Remove(rounds.Path(newest)))
		t.Must(rounds.Append(t.Context(), r))
		if _, err := drill(); err == nil || !strings.Contains(err.Error(), "where the cluster had 00") {
			t.Errorf("with other digests: %v", err)
		}
	})
}

var lastGoodRound = regexp.MustCompile(`add --cluster \w{16} --until (\S+) to restore it`)

func TestEveryFaultOfARoundIsNamed(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		other := startArchived(t, 1)
		other.awaitArchive("n1")
		other.destroy()
		foreign, err := os.ReadFile(other.rounds()[1])
		t.Must(err)

		c := startArchived(t, 1)
		c.awaitArchive("n1")
		var ids []string
		for range 3 {
			ids = append(ids, c.send("n1", 2)...)
			c.awaitArchive("n1")
		}
		c.destroy()
		rounds := c.rounds()
		for i, path := range rounds[len(rounds)-2:] {
			good, err := os.ReadFile(path)
			t.Must(err)
			earlier, err := os.ReadFile(rounds[0])
			t.Must(err)
			flipped := func(at int) []byte {
				data := slices.Clone(good)
				data[at] ^= 1
				return data
			}
			faults := map[string][]byte{
				"a bit of the header": flipped(40), "a bit of the entries": flipped(len(good) - 1), "cut": good[:len(good)-1],
				"empty": {}, "of another cluster": foreign, "of another name": earlier,
			}
			if i == 0 { // nothing shows that the newest round is missing
				faults["missing"] = nil
			}
			var lastGood string
			for name, data := range faults {
				t.Must(os.Remove(path))
				if data != nil {
					t.Must(os.WriteFile(path, data, 0o600))
				}
				err := c.refusal(backup.Goal{})
				advice := lastGoodRound.FindStringSubmatch(err.Error())
				if !errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), path) || advice == nil {
					t.Fatalf("%s: %v; want the name %s and the last good point", name, err, path)
				}
				lastGood = advice[1]
				point, err := backup.FindPoint(t.Context(), c.Path, backup.Goal{Round: lastGood}, nil)
				t.Must(err)
				verified, err := point.VerifyRounds(t.Context(), nil)
				if !errors.Is(err, backup.ErrDamaged) || len(verified.Problems) != 1 || verified.Problems[0].File != path {
					t.Errorf("%s: verify finds %+v, %v", name, verified, err)
				}
				span := c.spans()[0]
				if name == "missing" && (span.Round != lastGood || !strings.Contains(fmt.Sprint(span.Problems), path)) {
					t.Errorf("the list has %+v, want the problem and an end at %s", span, lastGood)
				}
				t.Must(os.WriteFile(path, good, 0o600))
			}
			t.Must(os.Truncate(path, 1))
			if later := c.wantMessages(backup.Goal{Round: lastGood}, ids[:2*i+2]).Later; !strings.Contains(fmt.Sprint(later), path) {
				t.Errorf("the later changes do not say that a round is unread: %v", later)
			}
			t.Must(os.WriteFile(path, good, 0o600))
		}

		// Without any round, the backup is not passed off as the newest point.
		t.Must(os.RemoveAll(c.files("archive-*")[0]))
		if err := c.refusal(backup.Goal{}); !strings.Contains(err.Error(), "the last good point is the backup "+c.files("scheduled-*")[0]) {
			t.Errorf("without the archive: %v", err)
		}
	})
}

func TestBackupByHandIsABase(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1)
		c.awaitArchive("n1")
		ids := c.send("n1", 4)
		c.awaitArchive("n1")
		needed := c.rounds()[len(c.rounds())-1]
		dir := filepath.Join(c.Path, "by-hand")
		m, err := backup.Take(t.Context(), c.through("n1").node().cluster, dir, backup.TakeOptions{})
		t.Must(err)
		if m.Round == "" || slices.ContainsFunc(m.States, func(s backup.State) bool { return s.Term == 0 }) {
			t.Fatalf("the manifest lacks its round or a term: %+v", m)
		}
		ids = append(ids, c.send("n1", 4)...)
		c.awaitArchive("n1")
		c.destroy()

		good, err := os.ReadFile(needed)
		t.Must(err)
		t.Must(os.Remove(needed))
		if id := c.wantMessages(backup.Goal{}, ids).BackupID; id != m.ID {
			t.Errorf("the base is %s, want %s", id, m.ID)
		}
		t.Must(os.WriteFile(needed, good, 0o600))

		// A damaged base costs time and nothing else.
		state := filepath.Join(dir, "shard-00002.state")
		data, err := os.ReadFile(state)
		t.Must(err)
		data[len(data)/2] ^= 1
		t.Must(os.WriteFile(state, data, 0o600))
		if skipped := c.wantMessages(backup.Goal{}, ids).SkippedBases; !strings.Contains(skipped, state) {
			t.Errorf("the restore does not name the damaged base: %q", skipped)
		}

		// The listing already shows this damage, and the search steps over the backup.
		t.Must(os.Remove(state))
		if skipped := c.wantMessages(backup.Goal{}, ids).SkippedBases; !strings.Contains(skipped, state) {
			t.Errorf("the restore does not name the base that lacks a file: %q", skipped)
		}
		point, err := backup.FindPoint(t.Context(), c.Path, backup.Goal{}, nil)
		t.Must(err)
		if _, err := point.VerifyRounds(t.Context(), nil); !errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), state) {
			t.Errorf("verify: %v", err)
		}
	})
}

// The archive goes on beside a shard that a bug has stopped, and is one more way out.
func TestArchiveOfAFailedShard(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		at := t.NewLocation()
		faulty := startFaulty(t, 3, bug.ApplyError, at.Continuous)
		c := &archived{trio: faulty.trio, Location: at, t: t}
		c.awaitArchive("n1")
		before := faulty.deliver("n1", faulty.struck, "before")
		c.awaitArchive("n1")
		faulty.strike()
		beside := faulty.deliver("n2", faulty.healthy, "beside")
		t.Pause(10 * time.Second)
		c.StopAll()
		if span := c.spans()[0]; !slices.Equal(span.PartialShards, []uint32{struckShard}) {
			t.Errorf("the span: %+v", span)
		}

		point, err := backup.FindPoint(t.Context(), c.Path, backup.Goal{}, nil)
		t.Must(err)
		withTheBug := group.PlantOffline(t.Context(), bug.ApplyError)
		options := backup.RestoreOptions{DataDir: t.TempDir(), NodeID: "new", Logger: t.Logger("restore")}
		_, err = point.Restore(withTheBug, options)
		advice := lastGoodRound.FindStringSubmatch(fmt.Sprint(err))
		if advice == nil || !strings.Contains(err.Error(), fmt.Sprint("shard ", struckShard)) {
			t.Fatalf("a restore with the bug: %v", err)
		}
		s, _ := c.restore(backup.Goal{Round: advice[1]}, func(cfg *server.Config) { cfg.Seams.Bug = string(bug.ApplyError) })
		s.message(before)

		s, corrected := c.restore(backup.Goal{})
		s.message(beside)
		s.equal("partial shards", corrected.Replayed.PartialShards, []uint32{struckShard})
	})
}

func TestArchiveFollowsAClusterThatGivesUpEntries(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		at := t.NewLocation()
		f := startForgetful(t, at.Continuous)
		c := &archived{trio: f.trio, Location: at, t: t}
		f.forget(func() { t.Pause(20 * time.Second) })
		ids := c.send("n2", 4)
		t.Pause(30 * time.Second)
		ids = append(ids, c.send("n2", 4)...)
		c.awaitArchive("n2")
		c.wantMessages(backup.Goal{}, ids)
		spans := c.spans()
		if len(spans) != 2 {
			t.Fatalf("spans: %+v", spans)
		}
		s, _ := c.restore(backup.Goal{Round: spans[0].Round})
		s.equal("the messages of the old chain", len(s.listed("destination=d")), lostMessages)
	})
}
