package shard

import (
	"github.com/sealane/sealane/internal/algorithm/overlay"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/internal/control"
	"github.com/sealane/sealane/shard/record"
)

// Rehearse applies a log entry to a throwaway overlay of the state. It uses the real apply code, so the results are
// those that the entry would get if it came next in the log. Preflight checks use it. after is the resulting state, and
// is valid as long as r does not change.
func Rehearse(
	r record.Reader, number uint16, incarnation uint64, e *command.Entry,
) (results []command.Result, after record.Reader, err error) {
	c := overlay.New(r)
	results, _, err = NewMachine(number, incarnation).ApplyEntry(c, e)
	return results, c, err
}

// Judge predicts whether an operator's verdicts on UNKNOWN attempts would be accepted. It runs the same checks as
// apply, and can check many attempts against one state.
type Judge struct{ t *tx }

// NewJudge returns a Judge for the state r, with now as the time on the shard clock.
func NewJudge(r record.Reader, number uint16, incarnation uint64, now policy.Time) (*Judge, error) {
	t, err := NewMachine(number, incarnation).begin(overlay.New(r), &command.Entry{Stamp: now})
	return &Judge{t}, err
}

// Resolve returns why a verdict would be refused, or nil if it would be accepted.
func (j *Judge) Resolve(g *record.Generation, a *record.Attempt, v command.ResolveVerdict) (*record.Rejection, error) {
	return j.t.MayResolve(&control.Page{ControlStep: &command.ControlStep{Verdict: v}}, g, a)
}
