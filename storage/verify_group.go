package storage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
)

// checkGroups checks the state and the log of every group. log or state is nil if that instance could not be opened.
func (v *verifier) checkGroups(log, state *pebble.DB) error {
	if log == nil && state == nil {
		return nil
	}

	var groups []uint32
	listed := v.try("groups", func() (err error) {
		groups, err = listGroups(cmp.Or(log, state), cmp.Or(state, log))
		return err
	})
	if !listed {
		return v.ctx.Err()
	}
	for i, group := range groups {
		r := GroupReport{Group: group}
		stateKnown := false
		if state != nil {
			at := Progress{Stage: stateName, Done: i, Total: len(groups)}
			v.progress(at)
			before := len(v.report.Problems)
			v.try(stateName, func() error { return v.checkState(state, &r, at) })
			stateKnown = r.DurableApplied != 0 || len(v.report.Problems) == before
		}
		if log != nil {
			v.inLog = Progress{Stage: logName, Done: i, Total: len(groups)}
			v.progress(v.inLog)
			v.try(logName, func() error { return v.checkLog(log, stateKnown, &r) })
		}
		if err := v.ctx.Err(); err != nil {
			return err
		}
		v.report.Groups = append(v.report.Groups, r)
	}
	return nil
}

// readApplied returns the durable applied index of a group, 0 if it has no state.
func readApplied(state pebble.Reader, group uint32) (uint64, error) {
	value, found, err := getCopy(state, groupKey(kindGroup, group))
	if err != nil || !found {
		return 0, err
	}
	return decodeApplied(group, value)
}

// checkState reads a group's applied index. At depthAll it also reads the whole state, and runs the GroupChecks that
// were passed to Verify.
func (v *verifier) checkState(db *pebble.DB, r *GroupReport, at Progress) (err error) {
	if v.depth != depthAll {
		r.DurableApplied, err = readApplied(db, r.Group)
		return err
	}
	state := &State{store: new(Store), group: r.Group, keys: stateKeys(r.Group)}
	watch := &scanWatch{ctx: v.ctx, progress: v.progress, at: at}
	watch.cursors = cursors{db: db, state: state, idle: map[cursorUse]*pebble.Iterator{}}
	var problems []error
	failure := catchPanic(func() error {
		for _, check := range v.checks {
			snap := &Snapshot{state: state, snap: db.NewSnapshot(), watch: watch}
			problems = append(problems, check(v.ctx, r.Group, snap)...)
			if err := errors.Join(watch.cursors.close(), snap.Close()); err != nil {
				return err
			}
		}
		return nil
	})
	if watch.keys > 0 {
		r.DurableApplied, _ = readApplied(db, r.Group) // readState reports an index that is missing or damaged
	}
	if r.DurableApplied != 0 {
		r.StateKeys = watch.keys
		r.StateBytes = watch.bytes
	} else if readable, err := v.readState(db, r); !readable {
		return err
	}
	for _, err := range problems {
		v.report.inGroup(stateName, r.Group, err)
	}
	return failure
}

// readState reads and counts a state that no GroupCheck has read to its end, and names any damage.
func (v *verifier) readState(db *pebble.DB, r *GroupReport) (readable bool, err error) {
	it, err := db.NewIter(groupBounds(kindGroup, r.Group))
	if err != nil {
		v.report.inGroup(stateName, r.Group, err)
		return false, nil
	}
	hasApplied := false
	for ok := it.First(); ok; ok = it.Next() {
		if r.StateKeys%4096 == 0 && v.ctx.Err() != nil {
			return false, errors.Join(v.ctx.Err(), it.Close())
		}
		value, err := it.ValueAndErr()
		if err != nil {
			v.report.inGroup(stateName, r.Group, fmt.Errorf("%w: key %x: %w", ErrCorrupt, it.Key(), err))
			// Report the damage once. Close, the block's other keys and the GroupChecks would all repeat the same
			// error.
			_ = it.Close()
			return false, nil
		}
		if len(it.Key()) > prefixBytes {
			r.StateKeys++
			r.StateBytes += uint64(len(it.Key()) - prefixBytes + len(value))
			continue
		}
		hasApplied = true
		r.DurableApplied, err = decodeApplied(r.Group, value)
		v.report.inGroup(stateName, r.Group, err)
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		v.report.inGroup(stateName, r.Group, fmt.Errorf("%w: %w", ErrCorrupt, err))
	}
	if r.StateKeys > 0 && !hasApplied {
		v.report.inGroup(stateName, r.Group, fmt.Errorf("%w: %d keys and no applied index", ErrCorrupt, r.StateKeys))
	}
	return true, nil
}

// checkLog decodes every entry and compares log, sentinel, marker and state. stateKnown is false if there is no applied
// index to compare.
func (v *verifier) checkLog(db *pebble.DB, stateKnown bool, r *GroupReport) error {
	problem := func(err error) { v.report.inGroup(logName, r.Group, err) }
	if _, destroyed, err := getCopy(db, groupKey(kindDestroyed, r.Group)); err != nil || destroyed {
		return err // the next start finishes the removal
	}
	sentinel, err := readSentinel(db, r.Group)
	problem(err)
	r.SentinelIndex = sentinel.index
	marker, hasMarker, err := readMarker(db, r.Group)
	problem(err)
	r.MarkerIndex = marker.Index
	if pending, found, err := readPending(db, r.Group); err != nil {
		problem(err)
	} else if found {
		r.PendingInstall = pending.applied
	}
	known := map[uint64]uint64{} // terms at the marker and the sentinel
	if sentinel.index != 0 {
		known[sentinel.index] = sentinel.term
	}
	if err := v.checkEntries(db, r, sentinel.term, marker.Index, known); err != nil {
		return err
	}
	stable, err := readStable(db, r.Group)
	problem(err)
	if stateKnown {
		problem(logMeetsState(r.Group, r.FirstIndex, sentinel, r.DurableApplied))
		problem(v.checkAhead(db, r, stable))
	}
	if !hasMarker {
		return nil
	}
	if stateKnown && marker.Index > r.DurableApplied {
		problem(fmt.Errorf("%w: snapshot at index %d, state is durable up to %d", ErrLogGap, marker.Index,
			r.DurableApplied))
	}
	// Only Verify reports a log that contradicts its marker, because opening the log repairs it (see reconcile).
	if term, ok := known[marker.Index]; v.depth == depthAll && (!ok || term != marker.Term) {
		problem(fmt.Errorf("%w: log %d to %d contradicts the snapshot at index %d term %d (found %t, term %d)",
			ErrCorrupt, r.FirstIndex, r.LastIndex, marker.Index, marker.Term, ok, term))
	}
	return nil
}

// checkEntries decodes a group's entries, and checks that indexes are consecutive and terms never fall. term is the
// term of the entry before the first. The term of the entry at index note is stored in known.
func (v *verifier) checkEntries(db *pebble.DB, r *GroupReport, term, note uint64, known map[uint64]uint64) error {
	problem := func(err error) { v.report.inGroup(logName, r.Group, err) }
	it, err := db.NewIter(groupBounds(kindEntry, r.Group))
	if err != nil {
		problem(err)
		return nil
	}
	var entry raft.Log
	for ok := it.First(); ok; ok = it.Next() {
		if (r.LogEntries+1)%1024 == 0 {
			v.progress(v.inLog)
			if err := v.ctx.Err(); err != nil {
				return errors.Join(err, it.Close())
			}
		}
		if len(it.Key()) != entryKeyBytes {
			problem(fmt.Errorf("%w: key %x has %d bytes, want %d", ErrCorrupt, it.Key(), len(it.Key()), entryKeyBytes))
			continue
		}
		index := indexOf(it.Key())
		if r.LogEntries == 0 {
			r.FirstIndex = index
		} else if index != r.LastIndex+1 {
			problem(fmt.Errorf("%w: entry %d follows %d", ErrLogGap, index, r.LastIndex))
		}
		r.LastIndex = index
		r.LogEntries++
		value, err := it.ValueAndErr()
		if err == nil {
			err = decodeEntry(r.Group, index, value, &entry)
		} else {
			err = fmt.Errorf("%w: log of group %d, entry %d: %w", ErrCorrupt, r.Group, index, err)
		}
		if err != nil {
			problem(err)
			continue
		}
		if entry.Term < term {
			problem(fmt.Errorf("%w: entry %d has term %d after term %d", ErrCorrupt, index, entry.Term, term))
		}
		term = entry.Term
		if index == note {
			known[index] = term
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		problem(fmt.Errorf("%w: %w", ErrCorrupt, err))
	}
	return nil
}
