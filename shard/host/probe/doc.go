// Package probe resolves a shard's UNKNOWN attempts on its leader, by asking their receivers. It decides when to ask
// and what an answer proves. It starts no goroutine and reads no clock: the Host's loop calls it, and asks the
// receivers for it through a Loop. Start with Scheduler.
package probe

import (
	"time"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Loop is what a Scheduler needs of the Host's loop.
type Loop interface {
	// Mono and Stamp return the monotonic clock and the shard's time, as of the start of the loop's turn.
	Mono() time.Duration
	Stamp() policy.Time
	// Reader reads the shard's committed state.
	Reader() record.Reader
	// Propose hands commands to the log. done is called once on the loop, unless the term ends first.
	Propose(cmds []command.Command, done func([]command.Result, error))
	// Fail reports that the state could not be read. That ends the term, and so stops the Scheduler.
	Fail(error)

	// Receiver returns the receiver of the destination version that a generation is pinned to, or nil if it cannot be
	// probed. The probe is that of the newest version with the same receiver. It may fail the Host.
	Receiver(g *record.Generation) *Receiver
	// IsClaimed reports whether the admission of a new attempt of the generation has been proposed and is not yet
	// decided.
	IsClaimed(ref record.Ref) bool
	// SenderStopped reports whether the process that sent an UNKNOWN attempt will certainly write no more of the
	// request.
	SenderStopped(ref record.Ref, a *record.Attempt) bool
	// Requeue lets a retry that was held back be sent.
	Requeue(Retry)
	// Expedite moves a retry that is due ahead of its target's backlog.
	Expedite(Retry)
}

// Receiver is a destination version that can be probed.
type Receiver struct {
	Promises  policy.Probe // how much its answers prove
	Dedups    bool         // it promises a dedup window
	StableIDs bool         // the version leaves webhook_id at its default
	// Ask starts a probe, and returns at once. done is called on the loop, even after the end of the term.
	Ask func(r *delivery.Request, attempts []delivery.UnknownAttempt, done func(delivery.Finding))
}

// Retry is an uncertain retry's entry in the due index.
type Retry struct {
	Lane   record.LaneID
	Target record.TargetID
	Ref    record.Ref
	Due    policy.Time
}

// Report is the leader's latest probe of a generation's UNKNOWN attempts, and its conclusion.
type Report struct {
	delivery.Finding
	At         policy.Time // when the probe was sent; 0 if none has returned yet
	Reason     string      // why the answer settled an attempt or did not: a policy.WhyProbe constant
	CountsFrom policy.Time // when the same answer would become proof; 0 if waiting changes nothing
	Next       policy.Time // when the next probe is due; 0 while Asking
	Asking     bool        // a probe is in flight, or its evidence is being proposed
}

// The rules that a probe's evidence records.
const (
	RuleFound  = "PROBE_FOUND"
	RuleAbsent = "PROBE_ABSENT"
)
