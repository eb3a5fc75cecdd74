package platformapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/runner"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/service/destinationapi"
	"github.com/sealane/sealane/internal/stream"
)

const (
	// rolloutPage is how many destinations a rollout updates concurrently, so that their commands share log entries.
	rolloutPage = 32
	// retryEvery is the pause before an endpoint is tried again, and the least time between two records of progress.
	retryEvery = time.Second
	// stepTimeout bounds one try of an endpoint.
	stepTimeout = 30 * time.Second
	// maxFieldsInResult is how many of the changed fields the result names.
	maxFieldsInResult = 6
)

// Rollout is the runner's step for apply_endpoint_defaults.
func (s *Service) Rollout(ctx context.Context, t *runner.Task) error {
	return (&rollout{Service: s, task: t, op: &t.Operation, fields: map[string]uint64{}}).run(ctx)
}

// rollout is one leader's run of an apply_endpoint_defaults operation. It stores no cursor: a new leader starts from
// the beginning, and skips the endpoints that already have the defaults.
type rollout struct {
	*Service
	task     *runner.Task
	op       *catalog.Operation // task.Operation
	platform *definitions.Platform

	seen, changed, failed, insecure uint64
	removed                         uint64            // stored messages that a shorter retention removes at once
	fields                          map[string]uint64 // by field: the number of endpoints in which it changes
	firstFailure                    string
}

func (r *rollout) run(ctx context.Context) (err error) {
	if r.platform, err = r.definitions.Platform(); err != nil {
		return err
	}
	if !r.op.Params.DryRun {
		r.changed = r.op.Targets[0].Applied
	}
	for names, err := range catalog.Names(r.groups.ControlState(), r.op.Params.Namespace, rolloutPage) {
		if err != nil {
			return err
		}
		names = slices.DeleteFunc(names, func(n catalog.Name) bool { return stream.IsKey(n.Name) })
		if err := r.page(ctx, names); err != nil {
			return err
		}
	}
	return r.task.Record(ctx, r.progress(catalog.TargetCompleted, r.result()))
}

// page applies the defaults to a batch of destinations. It retries transient errors until each destination has adopted
// the defaults or has failed permanently.
func (r *rollout) page(ctx context.Context, names []catalog.Name) error {
	for {
		adoptions := make([]destinationapi.Adoption, len(names))
		errs := make([]error, len(names))
		var working sync.WaitGroup
		for i, n := range names {
			working.Go(func() { adoptions[i], errs[i] = r.adopt(ctx, n) })
		}
		working.Wait()
		var again []catalog.Name
		var note string
		for i, n := range names {
			if !r.count(n, &adoptions[i], errs[i]) {
				again = append(again, n)
				note = "waiting: " + describe(n, errs[i])
			}
		}
		err := r.task.Note(ctx, r.progress(catalog.TargetApplying, note), retryEvery)
		if err != nil || len(again) == 0 {
			return err
		}
		if err := wait.Pause(ctx, retryEvery); err != nil {
			return err
		}
		names = again
	}
}

func (r *rollout) adopt(ctx context.Context, n catalog.Name) (destinationapi.Adoption, error) {
	caller := &access.Caller{Name: r.op.Actor, Namespace: n.Namespace, Roles: access.Platform}
	ctx, cancel := context.WithTimeout(access.With(ctx, caller), stepTimeout)
	defer cancel()
	return r.endpoints.AdoptDefaults(ctx, n.Name, r.platform.Defaults, r.op.Params.DryRun, r.op.Params.Force)
}

// count adds one destination's result to the rollout's totals. For a transient error it counts nothing and returns
// false, so that the destination is tried again.
func (r *rollout) count(n catalog.Name, a *destinationapi.Adoption, err error) bool {
	if err != nil {
		switch apierr.StatusOf(err).Code() {
		case codes.InvalidArgument, codes.FailedPrecondition, codes.NotFound, codes.PermissionDenied, codes.Internal:
			r.seen++
			r.failed++
			r.firstFailure = cmp.Or(r.firstFailure, describe(n, err))
			return true
		}
		return false
	}
	if a.Endpoint {
		r.seen++
	}
	if a.Changed {
		r.changed++
	}
	r.removed += a.Removed
	if a.Insecure {
		r.insecure++
	}
	for _, field := range a.Fields {
		r.fields[field]++
	}
	return true
}

func describe(n catalog.Name, err error) string {
	return fmt.Sprintf("%s/%s: %s", n.Namespace, n.Name, apierr.StatusOf(err).Message())
}

// result returns the final report of a rollout: the first failure, the number of URLs that are not https, and the
// fields that change most often.
func (r *rollout) result() string {
	parts := []string{fmt.Sprintf("the defaults of version %d", r.platform.Version)}
	if r.platform.Version == 0 {
		parts[0] = "no defaults, since the platform has no definition"
	}
	if r.removed > 0 {
		parts = append(parts, fmt.Sprintf("a shorter retention, which removes %d stored messages at once", r.removed))
	}
	if r.insecure > 0 {
		parts = append(parts, fmt.Sprintf("URLs that are not https stay: %d", r.insecure))
	}
	fields := slices.SortedFunc(maps.Keys(r.fields), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.fields[b], r.fields[a]), cmp.Compare(a, b))
	})
	for _, field := range fields[:min(len(fields), maxFieldsInResult)] {
		parts = append(parts, fmt.Sprintf("%s differs in %d", field, r.fields[field]))
	}
	if more := len(fields) - maxFieldsInResult; more > 0 {
		parts = append(parts, fmt.Sprintf("so do %d other fields", more))
	}
	if r.failed > 0 { // put the failure near the start, because a long report is truncated
		parts = slices.Insert(parts, 1, "the first that failed is "+r.firstFailure)
	}
	return strings.Join(parts, "; ")
}

func (r *rollout) progress(state catalog.TargetState, text string) catalog.OperationTarget {
	matched := max(r.seen, r.changed+r.failed)
	return catalog.OperationTarget{
		State:   state,
		Detail:  text,
		Matched: matched,
		Applied: r.changed,
		Failed:  r.failed,
		Skipped: matched - r.changed - r.failed,
	}
}
