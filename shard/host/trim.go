package host

import (
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
)

// trimmer enforces retention by proposing Trims. It sweeps over all lanes, and trims those with expired history
// together: messages of the same age are adjacent in the store, whatever their lanes, and are then read once. Only one
// vector of Trims is in the log at a time, which bounds how long retention delays deliveries. The same sweep completes
// the tallies of lanes from earlier versions.
//
// The trimmer is a part of the timers: the loop goroutine owns it, and it is reset when a term ends.
type trimmer struct {
	timerDeps
	shards uint32 // see Options.Shards

	at       time.Duration // mono time at which the next step is due
	busy     bool          // Trims are in the log
	after    shard.LaneID  // the last lane that this sweep has examined
	whole    bool          // this sweep has examined all lanes
	lanes    int           // how many lanes this sweep has examined
	least    time.Duration // the shortest pause after the last sweep
	group    []trimWork    // what is to be removed from the last page of lanes
	earliest policy.Time   // the earliest end of retention among the history that this sweep keeps
	backup   bool          // a backup holds the shard
	late     bool          // retention is more than trimLate behind
	early    bool          // the next sweep follows after the shortest pause, whatever this sweep finds

	endedIn  map[shard.LaneID]bool // the lanes in which a generation has ended since this sweep began
	endedDue time.Duration         // mono time at which the first of those generations may be due

	known   map[trimKey]trimKnown
	recheck time.Duration // mono time at which known is cleared, because the reason for a hold may have passed
}

// trimKey names a lane's generations in one terminal state, at one of the ages that trimAges returns.
type trimKey struct {
	lane  shard.LaneID
	state shard.GenerationState
	keep  time.Duration
}

// trimKnown is what earlier sweeps found, so that the same history is not read again.
type trimKnown struct {
	upTo   policy.Time // generations that ended up to this time are removed or held
	oldest policy.Time // when the first generation after upTo ended; 0: not known
	held   policy.Time // when the first generation ended that stays until something else is removed; 0: none
	again  policy.Time // when the held generations are examined again
}

// trimWork is history that has reached an age and is to be removed.
type trimWork struct {
	trimKey
	of     destinationName
	stale  bool // the work is finished, or the destination's settings have changed
	before policy.Time
	from   []byte      // how far the last Trim looked
	held   policy.Time // trimKnown.held
	again  policy.Time // trimKnown.again

	payloads bool // only the payloads are removed, not the messages
	tally    bool // nothing is removed: the lane's tally is incomplete
}

// The range of terminal states. A sweep takes them in reverse order, because a superseded generation must be removed
// before the generation that superseded it.
const firstTrimState, lastTrimState = shard.StateDelivered, shard.StateSuperseded

// next returns the mono time at which the next step is due.
func (tr *trimmer) next() time.Duration {
	if tr.busy {
		return never
	}
	return tr.at
}

// changed handles new settings of a destination: history that was to be removed may now have to stay.
func (tr *trimmer) changed(d destinationName) {
	for i := range tr.group {
		tr.group[i].stale = tr.group[i].stale || tr.group[i].of == d
	}
	tr.soon()
}

// soon makes the next sweep begin after the shortest pause.
func (tr *trimmer) soon() {
	if tr.after == 0 && !tr.whole {
		tr.at = min(tr.at, tr.loop.mono+max(tr.least, trimPause))
	}
	tr.early = true
}

// step does one bounded step of a sweep.
func (tr *trimmer) step() {
	if tr.loop.leading == 0 || tr.busy || tr.loop.mono < tr.at || !tr.loop.mayRemove {
		return
	}
	tr.group = slices.DeleteFunc(tr.group, func(w trimWork) bool { return w.stale })
	if len(tr.group) == 0 && !tr.whole {
		if err := tr.lookAtHistory(); err != nil {
			tr.fail(err)
			return
		}
	}
	switch {
	case len(tr.group) > 0:
		tr.proposeTrims()
	case tr.whole:
		tr.sweptLanes()
	default:
		tr.at = tr.loop.mono
	}
}

// lookAtHistory finds what may be removed in the next page of lanes, and after the last page, among operation records
// and tombstones.
func (tr *trimmer) lookAtHistory() error {
	if tr.after == 0 {
		tr.earliest = policy.MaxTime
		tr.early = false
		tr.late = false
		tr.endedIn = map[shard.LaneID]bool{}
		tr.endedDue = never
		if tr.known == nil || tr.loop.mono >= tr.recheck {
			tr.known = map[trimKey]trimKnown{}
			tr.recheck = tr.loop.mono + trimRecheck
		}
	}
	reader := tr.store.Reader()
	page, err := shard.ScanLanes(reader, tr.after, lanePage)
	if err != nil {
		return err
	}
	if tr.backup, err = shard.BackupHolds(reader, tr.loop.stamp); err != nil {
		return err
	}
	version, err := shard.ApplyVersion(reader)
	if err != nil {
		return err
	}
	for i := range page {
		if err := tr.lookAtLane(reader, &page[i]); err != nil {
			return err
		}
		if !page[i].Internal.Tally.Complete && rules.Version(version).Has(rules.LaneTallies) {
			tr.group = append(tr.group, trimWork{trimKey: trimKey{lane: page[i].ID}, tally: true})
		}
	}
	if len(page) == lanePage {
		return nil
	}
	tr.whole = true
	at, found, err := shard.OldestLeftover(reader)
	if err != nil || !found {
		return err
	}
	tr.consider(trimWork{trimKey: trimKey{keep: LeftoverRetention}}, trimKnown{oldest: at})
	return nil
}

// lookAtLane adds a lane's expired history to the group.
func (tr *trimmer) lookAtLane(reader shard.Reader, l *shard.LaneRecord) error {
	tr.after = l.ID
	tr.lanes++
	if l.Counts.Terminal == [5]uint64{} {
		return nil
	}
	d, _, err := shard.NewestDestination(reader, l.Namespace, l.Destination)
	if err != nil {
		return err
	}
	if held, err := tr.heldForBackup(reader, &d); err != nil || held {
		tr.early = true // nothing announces the end of the hold
		return err
	}
	name := destinationName{l.Namespace, l.Destination}
	for s := lastTrimState; s >= firstTrimState; s-- {
		if l.Counts.Terminal[s-firstTrimState] == 0 {
			continue
		}
		for _, keep := range trimAges(&d, s) {
			if err := tr.lookAtAge(reader, trimKey{l.ID, s, keep}, name); err != nil {
				return err
			}
		}
	}
	return tr.lookAtPayloads(reader, l, &d)
}

// heldForBackup reports whether a backup needs a destination's history. A restore takes from it the entries that were
// handed to a stream after the backup had copied that stream.
func (tr *trimmer) heldForBackup(reader shard.Reader, d *shard.Destination) (bool, error) {
	if !tr.backup {
		return false, nil
	}
	return shard.HandsOver(reader, d)
}

// lookAtPayloads adds the payloads that have reached the destination's payload retention to the group.
func (tr *trimmer) lookAtPayloads(reader shard.Reader, l *shard.LaneRecord, d *shard.Destination) error {
	life, limited := d.PayloadLife()
	if !limited {
		return nil
	}
	oldest, found, err := shard.OldestPayload(reader, l)
	if err != nil || !found {
		return err
	}
	name := destinationName{l.Namespace, l.Destination}
	tr.consider(trimWork{trimKey: trimKey{lane: l.ID, keep: life}, of: name, payloads: true}, trimKnown{oldest: oldest})
	return nil
}

// ended makes sure that a sweep begins when a generation that has just ended may be due for removal, or its payload.
// Sweeps time only the history that they find. A lane's first such generation stands for all until the next sweep.
func (tr *trimmer) ended(id shard.LaneID) {
	if tr.endedIn == nil || tr.endedIn[id] { // nil before the first sweep of a term, which is near
		return
	}
	tr.endedIn[id] = true
	keep, err := shortestRetention(tr.store.Reader(), id)
	if err != nil {
		tr.fail(err)
		return
	}
	at := tr.loop.mono + max(min(keep, trimIdle), tr.least)
	tr.endedDue = min(tr.endedDue, at)
	if tr.after == 0 && !tr.whole {
		tr.at = min(tr.at, at)
	}
}

// shortestRetention returns the least time for which a lane keeps any part of a generation that has ended.
func shortestRetention(reader shard.Reader, id shard.LaneID) (time.Duration, error) {
	l, found, err := shard.GetLane(reader, id)
	if err != nil || !found {
		return never, err
	}
	d, _, err := shard.NewestDestination(reader, l.Namespace, l.Destination)
	keep := min(retentionOf(&d, shard.StateDelivered), retentionOf(&d, shard.StateDeadLettered))
	if life, limited := d.PayloadLife(); limited {
		keep = min(keep, life)
	}
	return keep, err
}

// lookAtAge adds the generations of one key to the group, if the oldest has reached the key's age.
func (tr *trimmer) lookAtAge(reader shard.Reader, key trimKey, of destinationName) error {
	known := tr.known[key]
	if known.held != 0 && known.again <= tr.loop.stamp {
		known = trimKnown{upTo: known.held.Add(-1), oldest: known.held}
	}
	if known.oldest == 0 {
		at, found, err := shard.OldestTerminal(reader, key.lane, key.state, known.upTo)
		if err != nil || !found {
			return err
		}
		known.oldest = at
	}
	tr.known[key] = known
	tr.consider(trimWork{trimKey: key, of: of}, known)
	return nil
}

// consider adds work to the group if its oldest record has been kept for w.keep. Otherwise it notes when that will be,
// so that a sweep begins then.
func (tr *trimmer) consider(w trimWork, known trimKnown) {
	now := tr.loop.stamp
	due := known.oldest.Add(w.keep)
	if due > now {
		tr.earliest = min(tr.earliest, due)
		return
	}
	tr.late = tr.late || due.Add(trimLate) < now
	w.before = now.Add(-w.keep)
	w.from = shard.TerminalPlace(known.upTo)
	w.held = known.held
	w.again = known.again
	tr.group = append(tr.group, w)
}

// proposeTrims gives the first state of each lane in the group its share of what one vector may remove. The lane's
// other states wait, because a generation must be removed before the one that superseded or replayed it.
func (tr *trimmer) proposeTrims() {
	tr.busy = true
	term := tr.loop.leading
	var sent []int
	first := trimKey{}
	for i, w := range tr.group {
		if i == 0 || w.lane != first.lane {
			first = w.trimKey
		}
		if w.state == first.state && len(sent) < trimPage {
			sent = append(sent, i)
		}
	}
	most := min(max(trimPage, trimShare*len(sent)), shard.MaxTrim)
	if tr.late {
		most = shard.MaxTrim
	}
	share := uint32(max(most/len(sent), 1))
	cmds := make([]shard.Command, len(sent))
	for i, at := range sent {
		w := &tr.group[at]
		switch {
		case w.payloads:
			cmds[i] = &shard.DropPayloads{Lane: w.lane, Before: w.before, Max: share}
		case w.tally:
			cmds[i] = &shard.TallyMessages{Lane: w.lane, Max: share}
		default:
			cmds[i] = &shard.Trim{Lane: w.lane, State: w.state, Before: w.before, Max: share, After: w.from}
		}
	}
	done := func(results []shard.Result, err error) {
		if tr.loop.leading != term {
			return
		}
		tr.busy = false
		tr.at = tr.loop.mono
		if err != nil {
			tr.at = tr.loop.mono + proposeMost
			return
		}
		if err := tr.trimmed(sent, results, share); err != nil {
			tr.fail(err)
		}
	}
	if err := tr.log.propose(cmds, ClassEngine, done); err != nil {
		done(nil, err)
	}
}

// trimmed records the progress of the Trims that were applied. sent holds the position of each in the group.
func (tr *trimmer) trimmed(sent []int, results []shard.Result, share uint32) error {
	for i, at := range sent {
		w := &tr.group[at]
		r := &results[i]
		if r.Held != 0 && (w.held == 0 || r.Held < w.held) {
			w.held = r.Held
		}
		if r.Rejected == nil && (r.More != nil || r.Removed >= share) {
			w.from = r.More
			continue
		}
		if w.payloads {
			tr.early = true // the next sweep finds when the following payload is due
		} else if w.lane != 0 && !w.stale && !w.tally {
			if err := tr.noteTrimmed(w); err != nil {
				return err
			}
		}
		w.stale = true // the next step drops the finished work from the group
	}
	return nil
}

// noteTrimmed remembers where the next sweep continues. A held generation is examined again after an eighth of the time
// that it is overdue, which bounds how much longer it stays and makes long holds cheap. Other removals in the meantime
// do not postpone that.
func (tr *trimmer) noteTrimmed(w *trimWork) error {
	known := trimKnown{upTo: w.before, held: w.held, again: w.again}
	if w.held != 0 {
		if known.again == 0 {
			known.again = tr.loop.stamp.Add(max(w.before.Sub(w.held)/8, trimIdle))
		}
		tr.earliest = min(tr.earliest, known.again)
	}
	at, found, err := shard.OldestTerminal(tr.store.Reader(), w.lane, w.state, w.before)
	if err != nil {
		return err
	}
	if found {
		known.oldest = at
		tr.earliest = min(tr.earliest, at.Add(w.keep))
	}
	tr.known[w.trimKey] = known
	return nil
}

// sweptLanes ends a sweep and chooses when the next begins.
func (tr *trimmer) sweptLanes() {
	perLane := trimLook * time.Duration(max(tr.shards, 1))
	least := min(trimPause+time.Duration(tr.lanes)*perLane, trimIdle)
	wait := min(max(tr.earliest.Sub(tr.loop.stamp), least), trimIdle)
	wait = min(wait, max(tr.endedDue-tr.loop.mono, least))
	if tr.early {
		wait = least
	}
	tr.after = 0
	tr.whole = false
	tr.lanes = 0
	tr.least = least
	tr.at = tr.loop.mono + wait
}

// trimAges returns the ages at which a generation in this state may be removed: its retention and, if that is longer,
// the time for which its idempotency key is remembered.
func trimAges(d *shard.Destination, s shard.GenerationState) []time.Duration {
	ages := []time.Duration{retentionOf(d, s)}
	if d.IdempotencyWindow > ages[0] {
		ages = append(ages, d.IdempotencyWindow)
	}
	return ages
}
