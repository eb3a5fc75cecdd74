package membership_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/management/membership"
	"github.com/sealane/sealane/replication"
)

// hashTime is longer than any timeout of the driver or the plan.
const hashTime = 90 * time.Minute

// slow is a cluster whose shard takes hashTime to hash. Node n3 runs a release that does not report its hashing.
type slow struct {
	*checked
	began   time.Time
	hung    string // the node that hashes nothing
	waiting int    // calls of DigestAt
}

func runSlow(t *testing.T, interval time.Duration, hung string, test func(*testing.T, *slow)) {
	runChecked(t, 0, func(t *testing.T, c *checked) {
		_ = c.stop()
		s := &slow{checked: c, began: time.Now(), hung: hung}
		_, c.stop = c.drive(func(o *membership.Options) {
			o.Nodes = s
			o.Groups = s
			o.Interval = 10 * time.Second
			o.VerifyInterval = interval
		})
		test(t, s)
	})
}

func (s *slow) Report(ctx context.Context, node catalog.Node) (plan.NodeView, error) {
	v, err := s.checked.Report(ctx, node)
	for i := range v.Groups {
		if node.ID != s.hung {
			v.Groups[i].Hashed = uint64(time.Since(s.began)/time.Minute) << 20
		}
	}
	return v, err
}

func (s *slow) DigestAt(
	ctx context.Context, _ string, group uint32, _ uint64, _ bool,
) ([32]byte, replication.DigestState, error) {
	s.locked(func() { s.waiting++ })
	defer s.locked(func() { s.waiting-- })
	select {
	case <-time.After(time.Duration(group) * hashTime):
		return [32]byte{}, replication.DigestDone, nil
	case <-ctx.Done():
		return [32]byte{}, replication.DigestPending, ctx.Err()
	}
}

func (s *slow) wantWaiting(after time.Duration, want int) {
	s.t.Helper()
	pass(after)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting != want {
		s.t.Fatalf("%d digests are awaited, want %d", s.waiting, want)
	}
}

func TestComparisonThatMakesProgressHasNoDeadline(t *testing.T) {
	runSlow(t, 0, "", func(t *testing.T, s *slow) {
		s.order("verify", controlops.VerifyDigests, catalog.OperationParams{Group: 1})
		pass(30*time.Minute + 30*time.Second)
		if note := s.operation("verify").Targets[0].Detail; !strings.Contains(note, "n2 30 MiB, n3 30 MiB") {
			t.Errorf("the progress is %q", note)
		}
		s.order("snapshot", controlops.Snapshot, catalog.OperationParams{Group: 1})
		pass(time.Minute)
		if o := s.operation("snapshot"); o.State != catalog.OperationCompleted {
			t.Errorf("another operation on the shard is %s", o.State)
		}
		s.wantMarks(time.Hour, 1)
		if o := s.operation("verify"); o.State != catalog.OperationCompleted || o.Targets[0].Applied != 3 {
			t.Errorf("%s: %+v", o.State, o.Targets)
		}
	})
}

func TestComparisonFailsWithoutProgress(t *testing.T) {
	runSlow(t, 0, "n1", func(t *testing.T, s *slow) {
		s.order("verify", controlops.VerifyDigests, catalog.OperationParams{Group: 1})
		s.wantWaiting(15*time.Minute, 0)
		if o := s.operation("verify"); o.State != catalog.OperationRejected {
			t.Errorf("%s: %+v", o.State, o.Targets)
		}
	})
}

func TestAbandonedComparisonsEnd(t *testing.T) {
	runSlow(t, time.Hour, "n2", func(_ *testing.T, s *slow) {
		s.wantWaiting(time.Hour+80*time.Minute, 2) // the scheduled comparison has given up on n2 only
		s.order("verify", controlops.VerifyDigests, catalog.OperationParams{Group: 1})
		s.wantWaiting(time.Minute, 3)
		s.mustApply(&catalog.FinishOperation{ID: "verify", State: catalog.OperationCancelled})
		s.wantWaiting(time.Minute, 0)
	})
}
