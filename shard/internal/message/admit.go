package message

import (
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Admit is the point of no return: it consumes the attempt number and records what will be sent, if every precondition
// still holds at this log position. Otherwise the claim is stale: nothing changes and no attempt is used.
//
// The attempt of a delayed publish sends nothing, and is left to appendDue.
func (t *Tx) Admit(
	c *command.Admit, appendDue func(*command.Admit, *record.Generation, *record.Destination) (command.Result, error),
) (command.Result, error) {
	if err := t.EndRestoredHold(); err != nil {
		return command.Result{}, err
	}
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	g, err := t.Generation(ref)
	if err != nil {
		return command.Result{}, err
	}
	if g == nil {
		rej := record.ErrStale.With("generation", "%s-%d is not here", c.ID, c.Generation)
		return command.Result{Rejected: rej}, nil
	}
	l, err := t.Lane(g.Lane)
	if err != nil {
		return command.Result{}, err
	}
	d, err := t.Destination(l.Namespace, l.Destination, g.DestinationVersion)
	if err != nil {
		return command.Result{}, err
	}
	if g.State.Terminal() { // its target may have been dropped
		return refusedAdmit(c, g, record.ErrStale.With("state", "%s", g.State)), nil
	}
	target, err := record.ExistingTarget(l, g.Target)
	if err != nil {
		return command.Result{}, err
	}
	if target.FollowCursor != "" && IsWaiting(g) {
		moved, err := t.followWaiting(ref, g)
		if err != nil {
			return command.Result{}, err
		}
		if moved {
			return refusedAdmit(c, g, record.ErrStale.With("version", "it has followed the newest")), nil
		}
	}
	late, err := t.PastDeadline(g)
	if err != nil {
		return command.Result{}, err
	}
	circuit := &target.Circuit
	if rej := t.checkAdmit(c, g, l, circuit, late); rej != nil {
		return refusedAdmit(c, g, rej), nil
	}
	if rej, err := t.CheckNotPaused(l); err != nil || rej != nil {
		return refusedAdmit(c, g, rej), err
	}
	if rej, err := t.checkSwitchedOn(g, l); err != nil || rej != nil {
		return refusedAdmit(c, g, rej), err
	}
	if rej, err := t.checkCredentials(c, d); err != nil || rej != nil {
		return refusedAdmit(c, g, rej), err
	}
	if ended, err := t.EndIfWithdrawn(c.ID, g); err != nil || ended {
		return refusedAdmit(c, g, record.ErrStale.With("state", "its event is withdrawn")), err
	}
	if g.Work == record.WorkUncertainRetry && dedupClosed(t.Now, g, d) {
		if err := t.RevokeRetry(ref, g); err != nil {
			return command.Result{}, err
		}
		return refusedAdmit(c, g, record.ErrStale.With("dedup_window", "the retry could no longer end inside it")), nil
	}
	if l.Delays() && t.Follows(rules.PublishTimes) {
		return appendDue(c, g, d)
	}
	return t.AdmitNow(c, ref, g, d, circuit, nil)
}

func refusedAdmit(c *command.Admit, g *record.Generation, rej *record.Rejection) command.Result {
	ref := record.Ref{ID: c.ID, Generation: c.Generation}
	return command.Result{Ref: ref, Attempt: c.Attempt, Rejected: rej, State: g.State}
}

// checkAdmit returns why an admission is stale, or nil. It reads only replicated state and the shard clock.
func (t *Tx) checkAdmit(
	c *command.Admit, g *record.Generation, l *record.LaneRecord, circuit *lane.CircuitState, pastDeadline bool,
) *record.Rejection {
	switch {
	case g.Work == record.WorkNone || l.Leased():
		return record.ErrStale.With("work", "none")
	case c.PublishedTo != 0 && (g.Lane != c.PublishedTo || g.CreatedIndex != t.Entry.Index):
		return record.ErrStale.With("id", "it belongs to a message that this publish did not make")
	case c.Version != 0 && c.Version != g.DestinationVersion:
		return record.ErrStale.With("version", "%d, it is pinned to %d", c.Version, g.DestinationVersion)
	case c.Attempt != g.Attempts+1:
		return record.ErrStale.With("attempt", "%d, the next is %d", c.Attempt, g.Attempts+1)
	case !IsWaiting(g):
		return record.ErrStale.With("order", "another generation holds the ordering key")
	case g.NextAt > t.Now:
		return record.ErrStale.With("due", "not before %d", g.NextAt)
	case pastDeadline:
		return record.ErrStale.With("deadline", "passed")
	case l.Gate != lane.GateOpen:
		return record.ErrStale.With("gate", "%s", l.Gate)
	case !circuit.Allows(t.Now):
		return record.ErrStale.With("circuit", "%s", circuit.Phase)
	}
	return nil
}

// CheckNotPaused refuses an attempt or a lease while the lane's namespace or the cluster is paused.
func (t *Tx) CheckNotPaused(l *record.LaneRecord) (*record.Rejection, error) {
	stopped, err := t.Meta.Pauses.Stop(t.State, l.Namespace)
	if err != nil || !stopped {
		return nil, err
	}
	return record.ErrStale.With("namespace", "paused"), nil
}

// checkSwitchedOn refuses an admission that the leader proposed before it knew that the destination is off.
func (t *Tx) checkSwitchedOn(g *record.Generation, l *record.LaneRecord) (*record.Rejection, error) {
	if g.CreatedIndex == t.Entry.Index && g.Number == 1 { // its submit or relay has just checked that
		return nil, nil
	}
	newest, err := t.Newest(l.Namespace, l.Destination)
	if err != nil || newest == nil || !newest.SwitchedOff {
		return nil, err
	}
	return record.ErrStale.With("destination", "switched off"), nil
}

// dedupClosed reports whether a permitted retry could no longer finish inside the receiver's deduplication window.
func dedupClosed(now policy.Time, g *record.Generation, d *record.Destination) bool {
	w := d.Uncertainty.ReceiverDedupWindow
	return w > 0 && now.Add(d.Timeout) > g.FirstAdmittedAt.Add(w)
}

// AdmitNow opens the next attempt of a generation whose preconditions the caller has checked, and saves the generation.
// lease is nil unless the attempt is a consumer's lease.
func (t *Tx) AdmitNow(
	c *command.Admit, ref record.Ref, g *record.Generation, d *record.Destination, circuit *lane.CircuitState,
	lease *record.LeaseInfo,
) (command.Result, error) {
	l, err := t.Lane(g.Lane)
	if err != nil {
		return command.Result{}, err
	}
	if lease != nil && t.Unread(g) {
		if err := t.changeVersion(g, d); err != nil {
			return command.Result{}, err
		}
	}
	a := t.Workspace.Scratch.Attempts.Next()
	*a = record.Attempt{
		Number: c.Attempt, AdmittedAt: t.Now, AdmittedIndex: t.Entry.Index, Owner: t.Entry.Owner,
		RequestHash: c.RequestHash, Version: g.DestinationVersion, Deadline: t.Now.Add(d.Timeout), Work: g.Work,
		CredentialsVersion: c.CredentialsVersion, Checkpoint: record.CutDetail(c.Checkpoint), Lease: lease,
		Trial:         circuit.Phase == lane.CircuitHalfOpen || circuit.InTrials(),
		DuplicateSafe: g.Work == record.WorkUncertainRetry && d.Uncertainty.ReceiverDedupWindow > 0,
		Extra:         t.extraOf(g),
	}
	if a.Trial && !circuit.InTrials() {
		if err := t.CircuitEvent(l, g.Target, lane.EventTrialStarted, a.Deadline); err != nil {
			return command.Result{}, err
		}
	}
	if err := t.deleteDue(ref.ID, g); err != nil {
		return command.Result{}, err
	}
	if err := t.DisarmDeadline(ref.ID, g); err != nil {
		return command.Result{}, err
	}
	if g.Work == record.WorkUncertainRetry || g.Work == record.WorkOperatorRetry {
		g.UncertainRetries++
	}
	if err := t.notePossibleDuplicate(ref.ID, g, a, d); err != nil {
		return command.Result{}, err
	}
	g.Work = record.WorkNone
	g.NextAt = 0
	g.NextReason = ""
	g.Attempts++
	g.OpenInFlight++
	if t.nothingWasSent(g) {
		if err := t.noteFirstAttempt(l, g); err != nil {
			return command.Result{}, err
		}
	}
	l.Counts.OpenAttempts++
	if err := t.UseTarget(l, g.Target, 1); err != nil {
		return command.Result{}, err
	}
	if err := t.settleState(g); err != nil {
		return command.Result{}, err
	}
	if err := t.indexOpen(ref, g, a); err != nil {
		return command.Result{}, err
	}
	if err := t.AddAttempt(ref, g, a); err != nil {
		return command.Result{}, err
	}
	if err := t.omitThrottled(ref.ID, g); err != nil {
		return command.Result{}, err
	}
	stableID, err := t.hasStableID(ref.ID, g)
	if err != nil {
		return command.Result{}, err
	}
	if !l.Delays() { // the effect would permit a request
		t.Emit(command.Effect{
			Kind: command.EffectAdmitted, Ref: ref, Lane: g.Lane, Target: g.Target, Attempt: a.Number, Due: a.Deadline,
			Deadline: g.Deadline, StableID: stableID,
		})
	}
	return command.Result{Ref: ref, Attempt: a.Number, State: g.State}, t.SaveGeneration(ref.ID, g)
}

// nothingWasSent reports whether a generation has had no attempt, or only attempts that were given up unsent. Each of
// those has set FirstAdmittedAt anew, so it is enough to look at the newest.
func (t *Tx) nothingWasSent(g *record.Generation) bool {
	last := g.Newest
	if last == nil || last.Lease != nil || !t.Follows(rules.UnsentAttemptsStartNothing) {
		return g.FirstAdmittedAt == 0
	}
	return record.Unsent(&last.Outcome) && last.AdmittedAt == g.FirstAdmittedAt && g.OpenUnknown == 0
}

// hasStableID is record.HasStableID for the message of a generation.
func (t *Tx) hasStableID(id record.MessageID, g *record.Generation) (bool, error) {
	if g.Number == 1 {
		return record.HasStableID(&t.Meta, g.CreatedIndex), nil
	}
	m, err := t.Message(id)
	return m != nil && record.HasStableID(&t.Meta, m.AcceptedIndex), err
}

// indexOpen adds an attempt to the index of open attempts, where the leader finds it if no outcome arrives.
func (t *Tx) indexOpen(ref record.Ref, g *record.Generation, a *record.Attempt) error {
	if a.Lease != nil {
		return t.ArmLease(ref, g, a)
	}
	open := record.OpenAttempt{
		Ref: ref, Attempt: a.Number, Lane: g.Lane, Target: g.Target, Owner: a.Owner, Deadline: a.Deadline,
		Trial: a.Trial,
	}
	return t.SetIndex(OpenKeyOf(a, t.KeyBuf(), ref), record.EncodeOpenAttempt(t.RecordBuf(), &open), true)
}

// unlistOpen undoes indexOpen.
func (t *Tx) unlistOpen(ref record.Ref, g *record.Generation, a *record.Attempt) error {
	if a.Lease != nil && t.Follows(rules.LeaseRecords) {
		if err := t.State.Delete(record.OpenLeaseKey(t.KeyBuf(), g.Lane, a.Lease.Consumer, ref)); err != nil {
			return err
		}
	}
	return t.State.Delete(OpenKeyOf(a, t.KeyBuf(), ref))
}

// OpenKeyOf returns the index key that an attempt has until its outcome.
func OpenKeyOf(a *record.Attempt, space record.KeyBuilder, ref record.Ref) []byte {
	if a.Lease != nil {
		return record.DeadlineKey(space, a.Deadline, ref.ID.Local(), ref.Generation)
	}
	return record.OpenAttemptKey(space, ref.ID.Local(), ref.Generation, a.Number)
}
