package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func (c *archived) find(goal backup.Goal) *backup.Point {
	c.t.Helper()
	point, err := backup.FindPoint(c.t.Context(), c.Path, goal, nil)
	c.t.Must(err)
	return point
}

func TestRoundsThatCannotBeUsedAreNamed(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1, shortLogs, func(cfg *server.Config) { cfg.Seams.PinnedLogBytes = 4 << 10 })
		c.awaitArchive("n1")
		ids := c.send("n1", 4)
		c.awaitArchive("n1")
		s, beforeTheGap := c.through("n1"), time.Now()
		expect(s, "left out of a good archive", c.find(backup.Goal{}).LeftOut, nil)
		c.Fail()
		c.send("n1", 300)
		t.Pause(10 * time.Second)
		c.Mend()
		c.awaitArchive("n1")
		c.send("n1", 4)
		c.awaitArchive("n1")
		c.destroy()

		t.Must(os.RemoveAll(c.files("extra-*")[0])) // as if the cluster had been lost before the base was complete
		leftOut := c.wantMessages(backup.Goal{}, ids).LeftOut
		s.contains("the rounds", leftOut, "are left out: rounds 2-1 to 2-")
		s.contains("the reason", leftOut, "their chain has no complete backup")
		expect(s, "left out before a time", len(c.find(backup.Goal{Until: time.Now()}).LeftOut), 1)
		expect(s, "left out before the gap", c.find(backup.Goal{Until: beforeTheGap}).LeftOut, nil)

		err := c.refusal(backup.Goal{Until: time.Now().Add(9 * time.Hour)})
		if !errors.Is(err, backup.ErrNoPoint) || !strings.Contains(err.Error(), "until is 9h0m0s in the future") {
			t.Errorf("with a local time that is written as UTC: %v", err)
		}
	})
}

// The manual has the old cluster run until just before the resume.
func TestClusterThatReplacedAnotherIsChosen(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1)
		ids := c.send("n1", 4)
		c.awaitArchive("n1")
		s, report := c.restore(backup.Goal{}, c.Continuous)
		t.Pause(time.Minute)
		c.send("n1", 1)
		c.Stop("n1")
		t.Pause(time.Second)
		s.operate(`"resume_cluster":{}`)
		t.Pause(15 * time.Second)
		ids = append(ids, rest(s, &sealanev1.SubmitResponse{}, "POST destinations/d/messages", "new").MessageId)
		t.Pause(10 * time.Second)
		expect(s, "the chosen cluster", c.wantMessages(backup.Goal{}, ids).From, report.Incarnation)

		// Without its backup, the new cluster's rounds cannot be restored, but they are not passed over in silence.
		t.Must(os.RemoveAll(c.files("scheduled-*" + report.Incarnation)[0]))
		s.contains("left out", fmt.Sprint(c.find(backup.Goal{}).LeftOut), "of cluster "+report.Incarnation)
	})
}

func TestExpiryDuringACheckIsNoDamage(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		c := startArchived(t, 1, func(cfg *server.Config) {
			cfg.BackupEvery = time.Minute
			cfg.BackupKeep = 2
		})
		sendFor := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); t.Pause(5 * time.Second) {
				c.send("n1", 1)
			}
		}
		sendFor(90 * time.Second)
		point, oldest := c.find(backup.Goal{}), c.rounds()[1]
		listed, err := backup.List(t.Context(), c.Path)
		t.Must(err)
		sendFor(time.Minute)
		s := c.through("n1")
		expect(s, "the oldest round is kept", slices.Contains(c.rounds(), oldest), false)
		if verified, err := point.VerifyRounds(t.Context(), nil); err != nil || verified.Rounds == 0 {
			t.Errorf("verified %+v: %v", verified, err)
		}
		spans, err := backup.Spans(t.Context(), c.Path, listed)
		t.Must(err)
		expect(s, "the list's problems", spans[0].Problems, nil)
		expect(s, "the point has expired", point.Expired(t.Context()), false)
		sendFor(time.Minute)
		expect(s, "the point has expired a backup later", point.Expired(t.Context()), true)
	})
}

func TestPointListsTheKeysOfAllItsRounds(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		file, keys := filepath.Join(t.TempDir(), "cluster.keys"), ""
		addKey := func() {
			keys = secret.NewKey() + keys
			t.Must(os.WriteFile(file, []byte(keys), 0o600))
		}
		addKey()
		c := startArchived(t, 1, func(cfg *server.Config) { cfg.ClusterKey = file })
		s := c.through("n1")
		for _, name := range []string{"first", "middle", "last"} {
			c.awaitArchive("n1")
			s.put("destinations/"+name, `{"http":{"url":"http://127.0.0.1:1/","signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`)
			addKey()
			c.Restart("n1")
			s = c.through("n1")
		}
		c.awaitArchive("n1")
		ring, err := secret.Parse([]byte(keys))
		t.Must(err)
		used := slices.Sorted(slices.Values(ring.IDs()[1:]))
		expect(s, "the keys of the span", c.spans()[0].ClusterKeys, used)
		expect(s, "the keys of the point", c.find(backup.Goal{}).ClusterKeys, used)
	})
}
