package repeat

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
)

// Run does what needs no operator, until ctx ends. It repeats the changes if no earlier point was chosen, and removes
// their records when those are no longer needed.
func (s *Service) Run(ctx context.Context) {
	for {
		pause, done := s.tend(ctx)
		if done || wait.Pause(ctx, pause) != nil {
			return
		}
	}
}

// tend does what is due, and returns when to look again. After an error, that is soon enough too.
func (s *Service) tend(ctx context.Context) (pause time.Duration, done bool) {
	state := s.Groups.ControlState()
	has, errHas := catalog.HasUndone(state)
	undone, errUndone := catalog.GetUndone(state)
	cluster, _, errCluster := catalog.GetCluster(state)
	acts := cmp.Or(errHas, errUndone, errCluster) == nil && s.Groups.Control.Ref.Leads() &&
		s.Upgrader.Available(rules.UndoneChanges)
	switch {
	case errHas == nil && !has:
		return 0, true
	case cluster.AwaitsResume && undone.Automatic && undone.Waiting > 0:
		if acts {
			id := fmt.Sprintf("/finish-restore-%016x", cluster.Incarnation)
			const reason = "the restore has interrupted these changes"
			op := catalog.NewClusterOperation(id, controlops.RepeatChanges, catalog.OperationParams{}, "", reason)
			if _, err := s.Groups.Control.Do(ctx, op); err == nil {
				s.Poke()
				return time.Hour, false
			}
		}
		return noteEvery / 4, false
	case acts && !cluster.AwaitsResume && time.Since(time.Unix(0, int64(cluster.ResumedAt()))) > catalog.UndoneKept:
		_, _ = s.Groups.Control.Do(ctx, &catalog.ForgetUndone{})
		return noteEvery, false
	}
	return time.Hour, false
}
