package storage

import "maps"

// logPin keeps a part of the log from truncation.
type logPin struct {
	index uint64
	until uint64 // the pin stops preventing truncation once RaftLog.written exceeds this many bytes
}

// Pin protects the entry at index and all later entries from truncation, until release is called or more than most
// bytes have been appended to the log. ok is false if the entry is already gone; the sentinel counts as present.
//
// A peer that is being sent a state needs the entries that follow that state. If they were truncated during the
// transfer, the peer would need another state, and a busy group with a large state could never fill a replica.
//
// The removal of conflicting entries and installs ignore pins. Calling release again does nothing.
func (l *RaftLog) Pin(index uint64, most uint64) (release func(), ok bool) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.RLock()
	reachesBack := index >= l.sentinel.index && (l.first == 0 || index+1 >= l.first)
	l.mu.RUnlock()
	if !reachesBack {
		return func() {}, false
	}
	if l.pins == nil {
		l.pins = map[*logPin]struct{}{}
	}
	h := &logPin{index: index, until: l.written + most}
	l.pins[h] = struct{}{}
	return func() {
		l.writeMu.Lock()
		defer l.writeMu.Unlock()
		delete(l.pins, h)
	}, true
}

// DropPins ends the pins that protect any entry up to and including an index.
func (l *RaftLog) DropPins(through uint64) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	maps.DeleteFunc(l.pins, func(h *logPin, _ struct{}) bool { return h.index <= through })
}

// limitToPins lowers the end of a truncation so that it removes no pinned entry, and drops pins that have lapsed. The
// caller holds writeMu.
func (l *RaftLog) limitToPins(to uint64) uint64 {
	for h := range l.pins {
		if l.written > h.until {
			delete(l.pins, h)
			continue
		}
		to = min(to, max(h.index, 1)-1)
	}
	return to
}
