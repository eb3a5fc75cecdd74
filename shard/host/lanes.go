package host

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host/pace"
	"github.com/sealane/sealane/shard/record"
)

// laneState is the leader's memory of a lane that has work: a copy of its settings, and the counters that enforce its
// limits. A lane that has long been without work is not in memory.
type laneState struct {
	id             record.LaneID
	name           LaneName
	gate           lane.Gate // also paused if the destination is switched off, or its namespace is paused
	controlVersion uint64    // counts the operator's actions that have taken effect on the lane
	targets        []*target // the targets for which this Host has seen work, ordered by ID

	newest       uint64          // the destination's newest version; 0 if none is installed
	newestTarget record.TargetID // the target of that version; 0 if no message has gone there yet
	maxInFlight  int             // this lane's share of the destination's limit on requests in flight
	maxBytes     uint64          // this lane's share of the limit on payload bytes in flight; 0: no limit
	rate         pace.Limit      // the configured rate limit
	pace         pace.Learned    // the rate limit that was learned from the receiver's throttles
	exportShare  exportShare     // only for an export lane
	circuit      policy.Circuit
	dedups       bool // the receiver promises a dedup window

	// credentialVersions caches the results of Host.credentialsVersion, by pinned version.
	credentialVersions map[uint64]uint64

	// opening is part of the key of the lane's targets in the map Host.opened. It is raised when the destination's
	// secrets may have been re-encrypted, so that the targets are opened again while requests in flight finish with the
	// old ones.
	opening uint64

	inFlight int    // claims that hold a connection, whether or not they are admitted yet
	early    int    // claims that are committed early, and hold no connection yet
	bytes    uint64 // the payload bytes of both
	// recalledUntil is the mono time before which no attempt is committed early; see recall.go.
	recalledUntil time.Duration
	// waitingSize is the size of the last payload for which Options.Payloads had no room. The lane waits until there is
	// room for that size, and so does not read the payload again in vain.
	waitingSize   uint64
	unsettled     int // requests that have returned, and whose outcomes the log has not yet answered
	openElsewhere int // attempts of earlier terms that have no outcome yet

	// submitVersion is the destination version that newly submitted messages are pinned to, or 0 if it is not known. It
	// saves reading each new message's generation. era counts the versions that were installed while the lane was in
	// memory. Effects come in log order, so the version of the first message of an era holds for the whole era.
	submitVersion uint64
	era           uint32

	reloading  bool            // the lane is queued in Host.reload, to have its record read again
	usedAt     time.Duration   // mono time at which the lane was last seen to have work
	lastServed record.TargetID // the target that made the lane's latest claim

	failingSince policy.Time // a copy of lane.Health.Since
	disableFrom  policy.Time // a copy of lane.Health.From
}

// target is the leader's memory of one place that a lane sends to. A lane has several targets if its messages are
// pinned to destination versions with different addresses. Each target has its own readiness, circuit and turn in the
// fair schedule.
type target struct {
	lane    *laneState
	id      record.TargetID
	fairID  lane.ID
	circuit lane.CircuitState
	win     window
	dropped bool // the lane's record no longer has the target; evictIdle forgets it once it is idle

	active  bool          // the target is in the fair schedule
	poked   bool          // the target is queued in Host.poked, for a check of whether it can send
	wakeAt  time.Duration // mono time at which the target is examined again
	wakePos int           // index in Host.wakes; -1 if the target waits for no time

	why    Why    // why the target is not sending
	detail string // the last failure of a dial or health check, for operators

	inFlight         int    // claims that hold a connection
	claimed          int    // those of the claims whose admissions the log has not yet decided
	trial            *claim // the claim for a half-open trial, until the log answers its admission
	pendingFailures  int    // outcomes that count against the circuit and are not yet applied
	pendingThrottles int    // throttles that have returned and are not yet applied
	eventPending     bool   // a lane event for the target has been queued or proposed, and not yet answered
	// waking says that waiting messages have yet to be made due for new credentials or after an outage, or to be
	// moved to the newest version; see record.TargetRecord.Waking.
	waking bool

	observed observation // the recorded state of the target's resource, such as a topic
	// observeAt is the mono time before which the lane's record is not updated with the resource's write position or
	// limitations, to save log entries. A change of the resource's identity is proposed without that wait.
	observeAt time.Duration

	circuitChangedAt policy.Time // when the circuit got its present phase

	need        float64 // how many requests the target answers during one commit; see early.go
	trials      trialState
	concurrency concurrency
	health      health
	dialState
}

// lane returns a lane's state, and reads it from the store on first use. It returns nil if the read has failed the Host
// or the lane was erased.
func (h *Host) lane(id record.LaneID) *laneState {
	if l := h.lanes[id]; l != nil {
		return l
	}
	rec, ok, err := record.GetLane(h.opt.Store.Reader(), id)
	if h.fails(err) {
		return nil
	}
	if !ok {
		return nil // the store is ahead of the effect that named the lane, and the lane has been erased since
	}
	return h.addLane(&rec)
}

func (h *Host) addLane(rec *record.LaneRecord) *laneState {
	l := &laneState{
		id:      rec.ID,
		name:    LaneName{Namespace: rec.Namespace, Destination: rec.Destination, Slot: rec.Slot},
		usedAt:  h.mono,
		opening: h.openings,
	}
	h.lanes[l.id] = l
	n := destinationName{namespace: rec.Namespace, name: rec.Destination}
	h.byName[n] = append(h.byName[n], l)
	h.updateLane(l, rec)
	return l
}

// updateLane copies the gate and the circuits from a lane's record, and the limits from the newest version of its
// destination. It then has every target of the lane examined again.
func (h *Host) updateLane(l *laneState, rec *record.LaneRecord) {
	controlled := l.controlVersion != rec.ControlVersion
	l.gate = rec.Gate
	l.failingSince = rec.Health.Since
	l.disableFrom = rec.Health.From
	l.controlVersion = rec.ControlVersion
	for _, t := range l.targets {
		if stored := rec.Target(t.id); stored != nil {
			t.circuitChanged(stored)
			t.waking = stored.Waking()
			t.observed = observationOf(stored)
		} else {
			// The lane's record no longer has this target. Its circuit is closed in memory, because an open circuit
			// could keep the target from ever finding that it has no work left.
			t.circuit = lane.CircuitState{}
			t.dropped = true
		}
		if controlled {
			// An operator who resets or resumes a lane wants to see at once whether the lane works.
			t.endDialBackoff()
		}
		h.continueWake(t)
		h.poke(t)
	}
	d, ok, err := record.NewestDestination(h.opt.Store.Reader(), l.name.Namespace, l.name.Destination)
	if h.fails(err) {
		return
	}
	if !ok {
		d.Circuit = policy.DefaultCircuit()
	}
	stopped, err := record.Stopped(h.opt.Store.Reader(), l.name.Namespace)
	if h.fails(err) {
		return
	}
	if (d.SwitchedOff || stopped) && l.gate == lane.GateOpen {
		l.gate = lane.GatePaused
	}
	lanes, slot := d.Spread, l.name.Slot
	if l.exports() {
		h.updateExportShare(l)
		lanes = l.exportShare.lanes
		slot = record.ExportSlot(l.exportShare.rank)
	}
	limits := LimitsOf(&d, slot, lanes)
	l.newest = d.Version
	l.newestTarget = rec.TargetOf(d.TargetKey)
	l.maxInFlight = int(limits.MaxInFlight)
	l.maxBytes = limits.MaxBytesInFly
	// The time between two requests is computed from the whole destination's rate, because this lane's share of that
	// rate is rounded to an integer.
	l.rate.Set(d.Limits.Spacing(lanes))
	l.circuit = d.Circuit
	l.dedups = d.Uncertainty.ReceiverDedupWindow > 0
}

// claims counts the lane's claims whose requests have not returned.
func (l *laneState) claims() int { return l.inFlight + l.early }

// find returns the index that a target has in l.targets, or would have, and whether the target is there.
func (l *laneState) find(id record.TargetID) (int, bool) {
	return slices.BinarySearchFunc(l.targets, id, func(t *target, id record.TargetID) int {
		return cmp.Compare(t.id, id)
	})
}

// target returns a target's state, and creates it on first use. It returns nil if a read has failed the Host, or the
// lane or the target no longer exists.
func (h *Host) target(id record.LaneID, n record.TargetID) *target {
	l := h.lane(id)
	if l == nil {
		return nil
	}
	i, known := l.find(n)
	if !known {
		return h.addTarget(l, n, i)
	}
	return l.targets[i]
}

func (h *Host) addTarget(l *laneState, n record.TargetID, position int) *target {
	rec, ok, err := record.GetLane(h.opt.Store.Reader(), l.id)
	if h.fails(err) {
		return nil
	}
	if !ok {
		return nil // the lane was erased
	}
	if n == 0 || n > rec.LastTarget() {
		h.fail(fmt.Errorf("%w: lane %d has work for target %d, which it does not have", record.ErrCorrupt, l.id, n))
		return nil
	}
	stored := rec.Target(n)
	if stored == nil {
		return nil // the store is ahead of the effect that named the target, and the target's work is gone
	}
	h.nextFair++
	t := &target{lane: l, id: n, fairID: h.nextFair, circuit: stored.Circuit, waking: stored.Waking(), wakePos: -1}
	t.circuitChangedAt = stored.ChangedAt
	t.readiness = lane.Recovering
	t.observed = observationOf(stored)
	// This leader does not know which messages an earlier leader tried, so it allows one early trial for a new message.
	// That is harmless, unless failed trials leave their messages held as UNCERTAIN, which SlowOpenings counts.
	t.trials.blameOld = t.circuit.Phase == lane.CircuitOpen && t.circuit.SlowOpenings == 0
	l.targets = slices.Insert(l.targets, position, t)
	h.fairIDs[t.fairID] = t
	h.continueWake(t)
	return t
}

// isCurrent reports whether the Host still uses this target value. The Host forgets idle targets, and all targets when
// a term ends, but dials and requests may still refer to them.
func (h *Host) isCurrent(t *target) bool { return h.fairIDs[t.fairID] == t }

// reloadLane marks a lane whose record has changed. reloadLanes reads the record once, however often the lane was
// marked.
func (h *Host) reloadLane(id record.LaneID) {
	if l := h.lanes[id]; l != nil && !l.reloading {
		l.reloading = true
		h.reload = append(h.reload, l)
	}
}

func (h *Host) reloadLanes() {
	r := h.opt.Store.Reader()
	for _, l := range h.reload {
		l.reloading = false
		rec, ok, err := record.GetLane(r, l.id)
		if h.fails(err) {
			return
		}
		if ok {
			h.updateLane(l, &rec)
		} else {
			// The lane was erased. It must take no message of a new destination with the same name, so it is closed,
			// and is backdated so that evictIdle forgets it.
			l.gate = lane.GateClosed
			l.usedAt = h.mono - laneIdle
		}
	}
	h.reload = h.reload[:0]
}

// pauseChanged reads the lanes of a namespace again, or all lanes if the name is empty. A lane that is not in memory
// has no work, and reads the pause when it gets some.
func (h *Host) pauseChanged(namespace string) {
	for id, l := range h.lanes {
		if namespace == "" || l.name.Namespace == namespace {
			h.reloadLane(id)
		}
	}
	h.trimmer.NamespaceChanged(namespace)
}

// destinationInstalled handles a new version of a destination. The lanes take their limits from that version, and new
// messages are pinned to it.
func (h *Host) destinationInstalled(n destinationName) {
	for _, l := range h.byName[n] {
		l.era++
		l.submitVersion = 0
		l.credentialVersions = nil
		for _, t := range l.targets {
			// The new version may correct the cause of failed dials and health checks, so both are tried at once.
			t.endDialBackoff()
			t.health = health{}
		}
		h.reloadLane(l.id)
	}
	h.trimmer.DestinationChanged(n.namespace, n.name)
	h.probeEarlier(n)
}

// destinationReencrypted makes the lanes of a destination open their targets again. The destination's secrets have been
// re-encrypted, and the cluster key that the opened targets use is about to be removed.
func (h *Host) destinationReencrypted(n destinationName) {
	h.openings++
	for _, l := range h.byName[n] {
		l.opening = h.openings
		l.credentialVersions = nil
		h.pokeLane(l)
	}
}

// poke marks a target whose situation may have changed, so that the next claim pass checks whether it can send.
func (h *Host) poke(t *target) {
	if !t.poked {
		t.poked = true
		h.poked = append(h.poked, t)
	}
}

// pokeLane pokes the targets of a lane that are not in the fair schedule, for example because a permit has become free.
// The target that was served last is poked last. Otherwise the first target would take every permit, and the backlog of
// an old target would hold up a new target.
func (h *Host) pokeLane(l *laneState) {
	first, _ := l.find(l.lastServed + 1)
	for i := range l.targets {
		if t := l.targets[(first+i)%len(l.targets)]; !t.active {
			h.poke(t)
		}
	}
}

// evictIdle forgets the lanes and opened targets that have long been idle, so that memory use depends on the work and
// not on the number of lanes.
func (h *Host) evictIdle() {
	if h.mono < h.evictAt {
		return
	}
	h.evictAt = h.mono + evictEvery
	h.feeds.forgetUnused(h.mono - targetIdle) // the endpoints have no open connection after that
	lanes := h.evictLanes()
	targets := h.evictTargets()
	if lanes == maxEvicted || targets == maxEvicted {
		h.evictAt = h.mono
		h.turnAgain = true
	}
}

// evictLanes forgets up to maxEvicted idle lanes and returns their number. A lane stays until its rate limit allows
// another claim, because a lane that is read anew would be allowed to send at once.
func (h *Host) evictLanes() (gone int) {
	for id, l := range h.lanes {
		h.forgetDropped(l)
		for _, t := range l.targets {
			h.continueWake(t)
		}
		if l.busy() {
			l.usedAt = h.mono
		} else if h.mono-l.usedAt >= laneIdle && l.rate.Ready() <= h.mono {
			h.dropLane(id, l)
			gone++
			if gone == maxEvicted {
				break
			}
		}
	}
	return gone
}

// evictTargets closes up to maxEvicted opened targets that are idle, and returns their number.
func (h *Host) evictTargets() (gone int) {
	for k, c := range h.opened {
		if c.users == 0 && h.mono-c.usedAt >= targetIdle {
			c.adapter.Close()
			delete(h.opened, k)
			gone++
			if gone == maxEvicted {
				break
			}
		}
	}
	return gone
}

// busy reports whether the lane has work or anything under way, and so must stay in memory.
func (l *laneState) busy() bool {
	if l.claims()+l.unsettled+l.openElsewhere > 0 || l.reloading {
		return true
	}
	return slices.ContainsFunc(l.targets, (*target).busy)
}

// busy reports whether the target has work, or a claim, dial, outcome, event or queue still refers to it.
func (t *target) busy() bool {
	hasWork := t.win.next() != policy.MaxTime
	underWay := t.inFlight+t.dialing+t.pendingFailures+t.pendingThrottles > 0 || t.eventPending
	queued := t.poked || t.waits != [2]bool{}
	return hasWork || underWay || queued
}

// forgetDropped forgets the targets that the lane's record no longer has, once they are not busy.
func (h *Host) forgetDropped(l *laneState) {
	l.targets = slices.DeleteFunc(l.targets, func(t *target) bool {
		if !t.dropped || t.busy() {
			return false
		}
		h.releaseTarget(t)
		return true
	})
}

func (h *Host) releaseTarget(t *target) {
	h.wakes.clear(t)
	h.deactivate(t)
	h.dialer.endOffer(t)
	t.releaseReady()
	delete(h.fairIDs, t.fairID)
}

func (h *Host) dropLane(id record.LaneID, l *laneState) {
	for _, t := range l.targets {
		h.releaseTarget(t)
	}
	delete(h.lanes, id)
	n := destinationName{namespace: l.name.Namespace, name: l.name.Destination}
	h.byName[n] = slices.DeleteFunc(h.byName[n], func(other *laneState) bool { return other == l })
	if len(h.byName[n]) == 0 {
		delete(h.byName, n)
	}
}
