package trim

import (
	"slices"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Trimmer enforces retention by proposing Trim commands. It passes over all lanes of the shard, one page at a time:
//
//   - scanNextLanes finds the history that has outlived its retention, and adds it to pending.
//   - proposeTrims and trimmed remove the pending history, one vector at a time.
//   - endPass, after the last page, schedules the next pass for when more history will be due.
//
// The lanes of a page are trimmed together, because messages of the same age are adjacent in the store, whatever their
// lanes, and are then read once. Only one vector is in the log at a time, which bounds how long retention delays
// deliveries. The same pass completes the tallies (the counts of stored messages and their bytes) of lanes that were
// created before the shard kept such counts, and marks the covered dead letters from before apply version 14.
//
// Each term has a new Trimmer.
type Trimmer struct {
	loop  Loop
	scale func() uint32

	at           time.Duration // mono time at which the next step is due
	busy         bool          // a batch of Trim commands has been proposed, and is not yet answered
	lastLane     record.LaneID // the last lane that this pass has examined
	allScanned   bool          // this pass has examined all lanes
	lanesScanned int           // how many lanes this pass has examined
	minPause     time.Duration // the shortest pause between passes, from the number of lanes in the last one
	pending      []trimWork    // the history to be removed from the current page of lanes
	earliest     policy.Time   // when the first of the history that this pass keeps will be due
	backupSince  policy.Time   // when the oldest running backup began, or MaxTime
	late         bool          // retention is more than lateAfter behind
	early        bool          // the next pass follows after the shortest pause, whatever this pass finds

	endedIn  map[record.LaneID]bool // the lanes in which a generation has ended since this pass began
	endedDue time.Duration          // mono time at which the first of those generations may be due

	progress map[historyKey]trimProgress // what earlier passes have found
	rescanAt time.Duration               // mono time at which progress is cleared; see RecheckEvery
}

// historyKey names a lane's generations in one terminal state, at one of the ages that trimAges returns.
type historyKey struct {
	lane  record.LaneID
	state record.GenerationState
	keep  time.Duration
}

// trimProgress is what earlier passes have found for one historyKey, so that the same history is not read again. A
// generation is called pinned if it is old enough to be removed, but a Trim had to keep it because something else still
// needs it.
type trimProgress struct {
	upTo      policy.Time // generations that ended up to this time are removed or pinned
	oldest    policy.Time // when the first generation after upTo ended; 0: not known
	pinned    policy.Time // when the oldest generation ended that is past retention but still needed; 0: none
	recheckAt policy.Time // when the pinned generations are examined again
}

// trimWork is one part of a lane's history that is due for removal. With lane 0 it stands for the shard's operation
// records, tombstones and usage. With a lane and nothing else it stands for the lane's hourly counts.
type trimWork struct {
	historyKey
	// backedUp says that the lane hands its messages or dead letters over to a stream during a backup. A restore takes
	// from the lane's history the entries that arrived after the backup had copied the stream.
	backedUp bool

	destination destinationName
	stale       bool        // the work is finished, or the destination's settings have changed
	before      policy.Time // history that ended up to this time is removed
	from        []byte      // where the next Trim continues
	pinned      policy.Time // when the oldest generation ended that the Trims had to keep; 0: none
	recheckAt   policy.Time // when the generations that had to be kept are examined again

	payloads bool // only the payloads are removed, not the messages
	tally    bool // nothing is removed; the work is to count the lane's stored messages and their size
}

// The range of terminal states. A pass takes them in reverse order, because a superseded generation must be removed
// before the generation that superseded it.
const firstTrimState, lastTrimState = record.StateDelivered, record.StateSuperseded

// HoursTrimmedEvery is how long the removal of a lane's old hourly counts is delayed, so that one Trim removes many.
const HoursTrimmedEvery = 24 * time.Hour

// New returns a Trimmer whose first pass is due at once. scale estimates how many lanes the cluster has for each lane
// of this shard.
func New(loop Loop, scale func() uint32) *Trimmer { return &Trimmer{loop: loop, scale: scale} }

type destinationName struct{ namespace, name string }

// ForgetTimes handles a reset of the shard clock. It drops the pending removals and the progress of earlier passes,
// because both were computed from the false time.
func (tr *Trimmer) ForgetTimes() {
	for i := range tr.pending {
		tr.pending[i].stale = true
	}
	clear(tr.progress)
	tr.PassSoon()
}

// Next returns the mono time at which the next step is due.
func (tr *Trimmer) Next() time.Duration {
	if tr.busy {
		return stamp.Never // the log's answer wakes the loop
	}
	return tr.at
}

// betweenPasses reports whether the last pass has ended and the next has not yet begun.
func (tr *Trimmer) betweenPasses() bool { return tr.lastLane == 0 && !tr.allScanned }

// DestinationChanged drops the pending work of a destination that has a new version, because the new retention may be
// longer. The next pass follows soon, because it may also be shorter.
func (tr *Trimmer) DestinationChanged(namespace, name string) {
	d := destinationName{namespace: namespace, name: name}
	for i := range tr.pending {
		tr.pending[i].stale = tr.pending[i].stale || tr.pending[i].destination == d
	}
	tr.PassSoon()
}

// NamespaceChanged discards a namespace's pending work after its pause has changed, which may change what must be kept.
// The empty name stands for the cluster.
func (tr *Trimmer) NamespaceChanged(namespace string) {
	for i := range tr.pending {
		w := &tr.pending[i]
		w.stale = w.stale || namespace == "" || w.destination.namespace == namespace
	}
	tr.PassSoon()
}

// PassSoon makes the next pass begin after the shortest pause.
func (tr *Trimmer) PassSoon() {
	if tr.betweenPasses() {
		tr.at = min(tr.at, tr.loop.Mono()+max(tr.minPause, MinPause))
	}
	tr.early = true
}

// Step does one bounded step of a pass: it scans a page of lanes if no work is pending, and proposes one vector.
// Call it only while the time is trusted enough to remove anything.
func (tr *Trimmer) Step() {
	if tr.busy || tr.loop.Mono() < tr.at {
		return
	}
	tr.pending = slices.DeleteFunc(tr.pending, func(w trimWork) bool { return w.stale })
	if len(tr.pending) == 0 && !tr.allScanned {
		if err := tr.scanNextLanes(); err != nil {
			tr.loop.Fail(err)
			return
		}
	}
	switch {
	case len(tr.pending) > 0:
		tr.proposeTrims()
	case tr.allScanned:
		tr.endPass()
	default:
		tr.at = tr.loop.Mono()
	}
}

// scanNextLanes adds the removable history of the next page of lanes to the pending work. After the last page, it also
// adds old operation records, tombstones and usage.
func (tr *Trimmer) scanNextLanes() error {
	if tr.lastLane == 0 {
		// A new pass begins.
		tr.earliest = policy.MaxTime
		tr.early = false
		tr.late = false
		tr.endedIn = map[record.LaneID]bool{}
		tr.endedDue = stamp.Never
		if tr.progress == nil || tr.loop.Mono() >= tr.rescanAt {
			tr.progress = map[historyKey]trimProgress{}
			tr.rescanAt = tr.loop.Mono() + RecheckEvery
		}
	}
	reader := tr.loop.Reader()
	page, err := query.ScanLanes(reader, tr.lastLane, lanePage)
	if err != nil {
		return err
	}
	pins, err := record.GetPins(reader)
	if err != nil {
		return err
	}
	tr.backupSince = pins.Since(tr.loop.Stamp())
	for i := range page {
		if err := tr.scanLane(reader, &page[i]); err != nil {
			return err
		}
		if !page[i].Tally.Complete || page[i].NeedsCovering() {
			tr.pending = append(tr.pending, trimWork{lane: page[i].ID, tally: true})
		}
	}
	if len(page) == lanePage {
		return nil
	}
	tr.allScanned = true
	at, found, err := query.OldestLeftover(reader)
	if err != nil {
		return err
	}
	usageDue, err := query.UsageDue(reader)
	if err != nil {
		return err
	}
	// The same Trim removes leftovers and old usage, so express the usage's due time as the time of a leftover.
	oldest := usageDue.Add(-leftoverRetention)
	if found {
		oldest = min(oldest, at)
	}
	tr.consider(trimWork{keep: leftoverRetention}, trimProgress{oldest: oldest})
	return nil
}

// scanLane adds a lane's removable hours, generations and payloads to the pending work.
func (tr *Trimmer) scanLane(reader record.Reader, l *record.LaneRecord) error {
	tr.lastLane = l.ID
	tr.lanesScanned++
	if open := &l.Hour; !open.IsZero() {
		hours := trimWork{lane: l.ID, keep: record.HoursKept}
		tr.consider(hours, trimProgress{oldest: open.Oldest.Add(HoursTrimmedEvery)})
	}
	if l.Counts.Terminal == [5]uint64{} {
		return nil
	}
	d, _, err := record.NewestDestination(reader, l.Namespace, l.Destination)
	if err != nil {
		return err
	}
	handsOver := false
	if tr.backupSince < policy.MaxTime {
		if handsOver, err = query.HandsOver(reader, &d); err != nil {
			return err
		}
	}
	keepsFailures, err := tr.keepsFailures(reader, l, &d)
	if err != nil {
		return err
	}
	work := trimWork{destination: destinationName{namespace: l.Namespace, name: l.Destination}, backedUp: handsOver}
	for s := lastTrimState; s >= firstTrimState; s-- {
		failed := s == record.StateDeadLettered || s == record.StateExpired
		if failed && keepsFailures || l.Counts.Terminal[s-firstTrimState] == 0 {
			continue
		}
		if handsOver && s != record.StateDelivered {
			tr.early = true // an export or late evidence may reach the stream long after the end
			continue
		}
		var examined policy.Time
		if failed && d.KeepsDeadLetters() && !l.Orphaned(&d) {
			examined = l.Kept.Through(s)
		}
		for _, keep := range trimAges(&d, s) {
			w := work
			w.historyKey = historyKey{lane: l.ID, state: s, keep: keep}
			if err := tr.scanAge(reader, w, examined); err != nil {
				return err
			}
		}
	}
	return tr.scanPayloads(reader, l, &d, work)
}

// keepsFailures reports whether none of a lane's dead letters and expired messages may be removed at present.
func (tr *Trimmer) keepsFailures(reader record.Reader, l *record.LaneRecord, d *record.Destination) (bool, error) {
	pause, err := record.GetPause(reader, l.Namespace)
	if err != nil || pause.Keeps || !d.HasDefaultDeadLetterRetention() {
		return pause.Keeps, err
	}
	if !d.KeepsDeadLetters() {
		// While the platform has paused a customer's endpoint, the customer cannot recover anything.
		stopped, err := record.Stopped(reader, l.Namespace)
		return stopped || l.PausedByPlatform() && !d.Deleted, err
	}
	return l.Orphaned(d) && tr.loop.Stamp() < l.Kept.OrphanedAt.Add(record.DefaultDeadLetterRetention), nil
}

// scanPayloads adds a lane's payloads to the pending work, if the oldest has outlived the destination's payload
// retention.
func (tr *Trimmer) scanPayloads(reader record.Reader, l *record.LaneRecord, d *record.Destination, w trimWork) error {
	life, limited := d.PayloadLife()
	if !limited {
		return nil
	}
	oldest, found, err := query.OldestPayload(reader, l)
	if err != nil {
		return err
	}
	if !found {
		return nil
	}
	w.historyKey = historyKey{lane: l.ID, keep: life}
	w.payloads = true
	tr.consider(w, trimProgress{oldest: oldest})
	return nil
}

// GenerationEnded makes sure that a pass begins when a generation that has just ended, or its payload, may be due for
// removal. A pass can schedule the next one only for the history that it has seen. Until the next pass, only the
// first generation that ends in each lane matters, because the later ones are due later.
func (tr *Trimmer) GenerationEnded(id record.LaneID) {
	if tr.endedIn == nil {
		return // the first pass of the term is about to begin, and will see the generation
	}
	if tr.endedIn[id] {
		return
	}
	tr.endedIn[id] = true
	keep, err := shortestRetention(tr.loop.Reader(), id)
	if err != nil {
		tr.loop.Fail(err)
		return
	}
	at := tr.loop.Mono() + max(min(keep, MaxPause), tr.minPause)
	tr.endedDue = min(tr.endedDue, at)
	if tr.betweenPasses() {
		tr.at = min(tr.at, at)
	}
}

// shortestRetention returns the least time for which a lane keeps any part of a generation that has ended.
func shortestRetention(reader record.Reader, id record.LaneID) (time.Duration, error) {
	l, found, err := record.GetLane(reader, id)
	if err != nil {
		return stamp.Never, err
	}
	if !found {
		return stamp.Never, nil
	}
	d, _, err := record.NewestDestination(reader, l.Namespace, l.Destination)
	keep := min(RetentionOf(&d, record.StateDelivered), RetentionOf(&d, record.StateDeadLettered))
	if life, limited := d.PayloadLife(); limited {
		keep = min(keep, life)
	}
	return keep, err
}

// scanAge adds the generations of one historyKey to the pending work, if the oldest of them has been kept for w.keep.
// Those that ended up to the time examined wait for an operator.
func (tr *Trimmer) scanAge(reader record.Reader, w trimWork, examined policy.Time) error {
	key := w.historyKey
	known := tr.progress[key]
	if known.pinned != 0 && known.recheckAt <= tr.loop.Stamp() {
		// The pinned generations are due for another try, so the search goes back to the oldest of them.
		known = trimProgress{upTo: known.pinned.Add(-1), oldest: known.pinned}
	}
	if known.upTo < examined {
		known.upTo = examined
		known.oldest = 0
	}
	if known.oldest == 0 {
		at, found, err := query.OldestTerminal(reader, key.lane, key.state, known.upTo)
		if err != nil {
			return err
		}
		if !found {
			return nil
		}
		known.oldest = at
	}
	tr.progress[key] = known
	tr.consider(w, known)
	return nil
}

// consider adds w to the pending work if its oldest record has been kept for w.keep. Otherwise it records when that
// will be the case, so that a pass begins then.
func (tr *Trimmer) consider(w trimWork, known trimProgress) {
	now := tr.loop.Stamp()
	due := known.oldest.Add(w.keep)
	if due > now {
		tr.earliest = min(tr.earliest, due)
		return
	}
	w.before = now.Add(-w.keep)
	if w.backedUp {
		w.before = min(w.before, tr.backupSince-1)
		tr.early = true // no effect announces the end of the backup, so the trimmer polls
	}
	if known.oldest > w.before {
		return
	}
	tr.late = tr.late || due.Add(lateAfter) < now
	w.from = query.TerminalPlace(known.upTo)
	w.pinned = known.pinned
	w.recheckAt = known.recheckAt
	tr.pending = append(tr.pending, w)
}

// proposeTrims proposes one vector for the pending work, and splits the number of records that a vector may remove
// evenly among its commands.
func (tr *Trimmer) proposeTrims() {
	tr.busy = true
	// Of each lane, only the work for its first pending state is taken. The lane's other states wait, because a
	// generation must be removed before the generation that superseded or replayed it.
	var sent []int
	first := historyKey{}
	for i, w := range tr.pending {
		if i == 0 || w.lane != first.lane {
			first = w.historyKey
		}
		if w.state == first.state && len(sent) < Page {
			sent = append(sent, i)
		}
	}
	most := min(max(Page, minShare*len(sent)), record.MaxTrim)
	if tr.late {
		most = record.MaxTrim
	}
	share := uint32(max(most/len(sent), 1))
	cmds := make([]command.Command, len(sent))
	for i, at := range sent {
		w := &tr.pending[at]
		switch {
		case w.payloads:
			cmds[i] = &command.DropPayloads{Lane: w.lane, Before: w.before, Max: share}
		case w.tally:
			cmds[i] = &command.TallyMessages{Lane: w.lane, Max: share}
		default:
			cmds[i] = &command.Trim{Lane: w.lane, State: w.state, Before: w.before, Max: share, After: w.from}
		}
	}
	tr.loop.Propose(cmds, func(results []command.Result, err error) {
		tr.busy = false
		tr.at = tr.loop.Mono()
		if err != nil {
			tr.at = tr.loop.Mono() + retryPause
			return
		}
		if err := tr.trimmed(sent, results, share); err != nil {
			tr.loop.Fail(err)
		}
	})
}

// trimmed records the results of a vector. sent holds the index in tr.pending of each command's work, and share is how
// many records each command was allowed to remove.
func (tr *Trimmer) trimmed(sent []int, results []command.Result, share uint32) error {
	for i, at := range sent {
		w := &tr.pending[at]
		r := &results[i]
		if r.Pinned != 0 && (w.pinned == 0 || r.Pinned < w.pinned) {
			w.pinned = r.Pinned
		}
		if r.Rejected == nil && (r.More != nil || r.Removed >= share) {
			w.from = r.More // the command stopped at a limit, so the work stays pending
			continue
		}
		if w.payloads {
			tr.early = true // the next pass finds when the following payload is due
		} else if w.state.Terminal() && !w.stale {
			if err := tr.noteTrimmed(w); err != nil {
				return err
			}
		}
		w.stale = true // the next step drops the finished work
	}
	return nil
}

// noteTrimmed records, for finished work, where the next pass continues and when that is due.
func (tr *Trimmer) noteTrimmed(w *trimWork) error {
	known := trimProgress{upTo: w.before, pinned: w.pinned, recheckAt: w.recheckAt}
	if w.pinned != 0 {
		if known.recheckAt == 0 {
			// A pinned generation is examined again after an eighth of the time by which it is overdue. That bounds how
			// much longer than necessary it stays, and makes long holds cheap. A time that is already set is kept, so
			// that other removals do not postpone it.
			known.recheckAt = tr.loop.Stamp().Add(max(w.before.Sub(w.pinned)/8, MaxPause))
		}
		tr.earliest = min(tr.earliest, known.recheckAt)
	}
	at, found, err := query.OldestTerminal(tr.loop.Reader(), w.lane, w.state, w.before)
	if err != nil {
		return err
	}
	if found {
		known.oldest = at
		tr.earliest = min(tr.earliest, at.Add(w.keep))
	}
	tr.progress[w.historyKey] = known
	return nil
}

// endPass ends a pass, and schedules the next for when more history will be due, within the bounds on the pause.
func (tr *Trimmer) endPass() {
	perLane := pausePerLane * time.Duration(max(tr.scale(), 1))
	least := min(MinPause+time.Duration(tr.lanesScanned)*perLane, MaxPause)
	wait := min(max(tr.earliest.Sub(tr.loop.Stamp()), least), MaxPause)
	wait = min(wait, max(tr.endedDue-tr.loop.Mono(), least))
	if tr.early {
		wait = least
	}
	tr.lastLane = 0
	tr.allScanned = false
	tr.lanesScanned = 0
	tr.minPause = least
	tr.at = tr.loop.Mono() + wait
}

// trimAges returns the ages at which a generation in this state may be removed: its retention and, if that is longer,
// the time for which its idempotency key is remembered.
func trimAges(d *record.Destination, s record.GenerationState) []time.Duration {
	ages := []time.Duration{RetentionOf(d, s)}
	if d.IdempotencyWindow > ages[0] {
		ages = append(ages, d.IdempotencyWindow)
	}
	return ages
}
