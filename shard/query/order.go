package query

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// FirstInQueue returns the first generation from an index key on in the queue of m's ordering key, or a zero Ref.
func FirstInQueue(r record.Reader, m *record.Message, start []byte) (record.Ref, error) {
	const leadLen, idLen, numberLen = 8 + 8 + 4, 16, 4 // the parts of a record.OrderPlace
	prefix := record.OrderPrefix(m)
	var first record.Ref
	err := r.Scan(start, record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		k = k[min(len(prefix)+leadLen, len(k)):]
		if len(k) != idLen+numberLen {
			return false, fmt.Errorf("%w: order key of %d bytes", record.ErrCorrupt, len(k))
		}
		id, err := record.IDFromTail(k[:idLen], v)
		first = record.Ref{ID: id, Generation: record.Uint32At(k[idLen:])}
		return false, err
	})
	return first, err
}

// QueuedBehind counts the generations that sort after g in the queue of m's ordering key, up to most.
func QueuedBehind(r record.Reader, m *record.Message, g *record.Generation, most uint32) (uint32, error) {
	after := append(record.OrderKey(m, g), 0)
	count, err := record.CountKeys(r, after, record.PrefixEnd(record.OrderPrefix(m)), int(most))
	return uint32(count), err
}

// Successor returns the generation that waits directly behind the head of an ordering key, or nil.
func Successor(r record.Reader, head record.Ref) (record.Ref, *record.Generation, error) {
	m, err := record.StoredMessage(r, nil, head.ID)
	if err != nil || m == nil {
		return record.Ref{}, nil, err
	}
	g, err := GetGeneration(r, head)
	if err != nil || g == nil || !g.OrderHead {
		return record.Ref{}, nil, err
	}
	next, err := FirstInQueue(r, m, append(record.OrderKey(m, g), 0))
	if err != nil || next.ID.IsZero() {
		return record.Ref{}, nil, err
	}
	g, err = GetGeneration(r, next)
	return next, g, err
}

// heldScan bounds the ordered messages that BehindUncertain examines.
const heldScan = 50_000

// BehindUncertain counts the messages of a lane that wait behind an UNCERTAIN head for which no retry is planned, and
// returns the head that holds up the most. In a very long backlog the count is a lower bound.
func BehindUncertain(r record.Reader, l *record.LaneRecord) (count uint64, head record.Ref, err error) {
	if l.Counts.Uncertain == 0 || l.Counts.Scheduled == 0 {
		return 0, head, nil
	}
	queues, err := suspectQueues(r, l)
	if err != nil {
		return 0, head, err
	}
	var most uint64
	for _, q := range queues {
		if q.behind == 0 {
			continue
		}
		ref, held, err := heldHead(r, l.ID, q.hash)
		if err != nil {
			return 0, head, err
		}
		if !held {
			continue
		}
		count += q.behind
		if q.behind > most {
			most, head = q.behind, ref
		}
	}
	return count, head, nil
}

// keyQueue is an ordering key and how many messages wait behind its head.
type keyQueue struct {
	hash   [16]byte
	behind uint64
}

// suspectQueues returns the ordering-key queues of a lane whose head may be held. It runs for every status of the lane,
// so if the backlog is long and few messages are UNCERTAIN, it starts from those instead of scanning the backlog.
func suspectQueues(r record.Reader, l *record.LaneRecord) ([]keyQueue, error) {
	const shortBacklog = 32
	queues, seen, err := keyQueues(r, l.ID, nil, shortBacklog)
	if err != nil || seen < shortBacklog {
		return queues, err
	}
	if backlog := min(l.Counts.Scheduled, heldScan); l.Counts.Uncertain*entriesPerRead <= backlog {
		s := newPendingSearch(r, l, int(backlog))
		complete, err := s.findUncertain()
		if err != nil {
			return nil, err
		}
		if complete {
			return heldQueues(r, s.newestFirst())
		}
	}
	queues, _, err = keyQueues(r, l.ID, nil, heldScan)
	return queues, err
}

// heldQueues returns the queues of those generations that are held and are the heads of their ordering keys.
func heldQueues(r record.Reader, refs []record.Ref) (queues []keyQueue, err error) {
	for left := heldScan; len(refs) > 0 && left > 0; refs = refs[1:] {
		m, g, err := loadPending(r, refs[0])
		if err != nil {
			return nil, err
		}
		if !g.OrderHead || !isHeld(g) {
			continue
		}
		hash := record.OrderHashOf(m)
		queue, seen, err := keyQueues(r, m.Lane, hash[:], left)
		if err != nil {
			return nil, err
		}
		queues = append(queues, queue...)
		left -= seen
	}
	return queues, nil
}

// keyQueues reads up to limit ordered messages of a lane: those with the hash of one ordering key, or all for nil.
func keyQueues(r record.Reader, l record.LaneID, only []byte, limit int) (queues []keyQueue, seen int, err error) {
	prefix := record.NewKey(record.KeyOrder).Lane(l)
	lower := slices.Concat(prefix, only)
	err = r.Scan(lower, record.PrefixEnd(lower), false, func(k, _ []byte) (bool, error) {
		if len(k) < len(prefix)+16 {
			return false, fmt.Errorf("%w: order key of %d bytes", record.ErrCorrupt, len(k))
		}
		if hash, n := [16]byte(k[len(prefix):]), len(queues); n > 0 && queues[n-1].hash == hash {
			queues[n-1].behind++
		} else {
			queues = append(queues, keyQueue{hash: hash})
		}
		seen++
		return seen < limit, nil
	})
	return queues, seen, err
}

// heldHead returns the head of an ordering key, and whether it is held.
func heldHead(r record.Reader, l record.LaneID, hash [16]byte) (record.Ref, bool, error) {
	key := append(record.NewKey(record.KeyOrderHead).Lane(l), hash[:]...)
	h, err := record.GetRecord(r, key, record.DecodeOrderHead)
	if err != nil || h == nil {
		return record.Ref{}, false, err
	}
	g, err := GetGeneration(r, h.Ref)
	return h.Ref, g != nil && isHeld(g), err
}

// isHeld reports whether a generation is UNCERTAIN with no retry planned or in flight.
func isHeld(g *record.Generation) bool {
	return g.State == record.StateUncertain && g.Work == record.WorkNone && g.OpenInFlight == 0
}

// LongestQueue returns the ordering key behind which most of a lane's messages wait, as far as a bounded scan can tell,
// and the first message of that key. The key is "" if nothing waits behind one.
func LongestQueue(r record.Reader, l record.LaneID) (key string, head *record.Generation, err error) {
	queues, err := sampleQueues(r, l)
	if err != nil || len(queues) == 0 {
		return "", nil, err
	}
	longest := slices.MaxFunc(queues, func(a, b queueSample) int {
		return cmp.Or(cmp.Compare(a.length, b.length), cmp.Compare(b.nextSince, a.nextSince))
	})
	m, head, err := loadPending(r, longest.head)
	if err != nil {
		return "", nil, err
	}
	return m.OrderingKey, head, nil
}

// queueSample is the beginning of the queue of one ordering key.
type queueSample struct {
	head, next record.Ref
	nextSince  policy.Time
	length     int
}

// sampleQueues returns the queues in which a message waits, from a bounded scan. Of a long queue it reads only the
// beginning.
func sampleQueues(r record.Reader, l record.LaneID) (queues []queueSample, err error) {
	const hashLen, placeLen = 16, record.OrderPlaceLen
	const long = maxStatusScan / 8 // the scan skips the rest of a queue of this length
	all, left := record.NewKey(record.KeyOrder).Lane(l), maxStatusScan
	for lower := []byte(all); lower != nil && left > 0; {
		var prefix string
		var q queueSample
		start := lower
		lower = nil
		err = r.Scan(start, record.PrefixEnd(all), false, func(k, v []byte) (bool, error) {
			if len(k) != len(all)+hashLen+placeLen {
				return false, fmt.Errorf("%w: order key of %d bytes", record.ErrCorrupt, len(k))
			}
			key, place := k[:len(k)-placeLen], k[len(k)-placeLen:]
			ref, err := record.RefFromIndex(place[placeLen-20:], v)
			if string(key) != prefix {
				prefix = string(key)
				q = queueSample{head: ref}
			}
			q.length++
			if q.length == 2 {
				q.next = ref
				q.nextSince = record.TimeFromOrdered(record.Uint64At(place))
				queues = append(queues, q)
			} else if q.length > 2 {
				queues[len(queues)-1].length = q.length
			}
			left--
			if q.length == long {
				lower = record.PrefixEnd(key)
			}
			return left > 0 && lower == nil, err
		})
		if err != nil {
			return nil, err
		}
	}
	return queues, nil
}

// HeadOfKey returns the generation that holds the ordering key of a message, or a zero Ref.
func HeadOfKey(r record.Reader, m *record.Message) (record.Ref, error) {
	head, err := record.GetRecord(r, record.OrderHeadKey(m), record.DecodeOrderHead)
	if err != nil || head == nil {
		return record.Ref{}, err
	}
	return head.Ref, nil
}
