package check

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/internal/txn"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Check recounts a shard's state from its records and compares the result with every counter and index. It returns the
// mismatches in a fixed order; an empty list means that the state is consistent. Memory grows with the number of lanes
// and partitions, and with the messages only up to maxExpected.
func Check(r record.Reader) ([]string, error) { return Within(r, maxExpected) }

// Within is Check with another value for maxExpected.
func Within(r record.Reader, limit int) ([]string, error) {
	x := &expectations{limit: limit, doubted: map[uint64]bool{}}
	problems, err := run(r, x)
	if len(x.doubted) == 0 {
		return problems, err
	}
	return run(r, &expectations{doubted: x.doubted, secondRun: true})
}

func run(r record.Reader, x *expectations) ([]string, error) {
	meta, err := record.ReadMeta(r)
	if err != nil {
		return nil, err
	}
	c := &checker{
		r:       r,
		now:     record.LatestTime(&meta, meta.Clock), // what has expired once may be gone
		version: record.VersionOf(&meta),
		lanes:   map[record.LaneID]*record.LaneCounts{},
		tallies: map[record.LaneID]*record.Tally{},
		uses:    map[laneTarget]uint64{},
		stored:  map[record.LaneID]*record.LaneRecord{},

		attemptBytes: map[record.LaneID]uint64{},

		expected: x,
		freed:    map[uint32]uint64{},
	}
	// compareLanes comes last, because the steps before it add up the recount.
	steps := []func(){
		c.noteFreed, c.generations, c.messages, c.leaseRecords, c.openLeases, c.dueIndex, c.deadlineIndex, c.openIndex,
		c.uncertainIndex, c.terminalIndex, c.deadLetters, c.exports, c.orderIndex, c.dedup, c.keyIndex, c.leftovers,
		c.replayQueues, c.streams, c.health, c.history, c.pauses, c.compareLanes,
	}
	for _, step := range steps {
		step()
	}
	c.fail(c.tickOff()) // the mismatches before a malformed record are still worth a report
	return c.problems, c.err
}

// pauses compares the stored pauses with their count. With a count of 0, admissions would ignore them.
func (c *checker) pauses() {
	count := c.read(record.ReadMeta(c.r)).Pauses.Count
	all := c.read(record.AllPauses(c.r))
	if count != uint64(len(all)) {
		c.report("the shard counts %d pauses, and stores %d", count, len(all))
	}
}

// maxProblems bounds the report; more would not help with a state this damaged.
const maxProblems = 1000

// checker is one run of Check. Its methods report a mismatch and go on. The first record that cannot be read or
// decoded ends the run: the checker keeps that error, and from then on neither scans nor reports. So a step may treat
// what it could not read as missing.
type checker struct {
	r        record.Reader
	now      policy.Time
	version  rules.Version
	problems []string
	err      error
	lanes    map[record.LaneID]*record.LaneCounts // the recount of each lane
	tallies  map[record.LaneID]*record.Tally      // the recount of the messages that each lane's tally covers

	attemptBytes map[record.LaneID]uint64 // the recount of each lane's Tally.AttemptBytes

	stored   map[record.LaneID]*record.LaneRecord // see lane
	uses     map[laneTarget]uint64                // pending generations and open attempts of each target
	pinned   txn.DestinationName                  // the last pinned version that was looked up
	freed    map[uint32]uint64                    // by partition ID, the offset through which entries are freed
	expected *expectations

	separatePayloads uint64 // entries whose payload has a record of its own
}

type laneTarget struct {
	lane   record.LaneID
	target record.TargetID
}

func (c *checker) report(format string, args ...any) {
	if c.err == nil && len(c.problems) < maxProblems {
		c.problems = append(c.problems, fmt.Sprintf(format, args...))
	}
}

// fail ends the run if err is not nil, and reports whether the run has ended.
func (c *checker) fail(err error) bool {
	c.err = cmp.Or(c.err, err)
	return c.err != nil
}

// read returns the result of a read. If that has failed, it ends the run and returns the zero value.
func (c *checker) read[T any](v T, err error) (result T) {
	if c.fail(err) {
		return result
	}
	return v
}

// unreadable reports whether a read has failed. Unless a damaged record is the reason, that ends the run.
func (c *checker) unreadable(err error) bool {
	return errors.Is(err, record.ErrCorrupt) || c.fail(err)
}

// counts returns a lane's recount so far.
func (c *checker) counts(l record.LaneID) *record.LaneCounts {
	if c.lanes[l] == nil {
		c.lanes[l] = &record.LaneCounts{}
	}
	return c.lanes[l]
}

// lane returns a lane's record, which is empty if there is none. It keeps the record for the lane's other messages.
func (c *checker) lane(id record.LaneID) *record.LaneRecord {
	if c.stored[id] == nil {
		c.stored[id] = cmp.Or(c.findLane(id), &record.LaneRecord{})
	}
	return c.stored[id]
}

// findLane returns a lane's record, or nil if there is none.
func (c *checker) findLane(id record.LaneID) *record.LaneRecord {
	return c.read(record.GetRecord(c.r, record.LaneKey(nil, id), record.DecodeLane))
}

// exists reports whether a key is stored.
func (c *checker) exists(key []byte) bool {
	_, ok, err := c.r.Get(key)
	return !c.fail(err) && ok
}

// scan calls fn for every record whose key has a prefix.
func (c *checker) scan(prefix []byte, fn func(k, v []byte)) {
	if c.err != nil {
		return
	}
	c.fail(c.r.Scan(prefix, record.PrefixEnd(prefix), false, func(k, v []byte) (bool, error) {
		fn(k, v)
		return true, c.err
	}))
}

// count counts the keys that have a prefix.
func (c *checker) count(prefix []byte) (n uint64) {
	c.scan(prefix, func(_, _ []byte) { n++ })
	return n
}

// each calls fn for every record of one kind, and reports records whose format the shard's apply version does not
// allow.
func (c *checker) each(kind byte, fn func(k, v []byte)) {
	c.scan(record.NewKey(kind), func(k, v []byte) {
		if err := txn.CheckFormat(c.version, k, v); err != nil {
			c.report("%v", err)
		}
		fn(k, v)
	})
}

// eachRecord is like each, and decodes the records.
func (c *checker) eachRecord[T any](kind byte, decode func([]byte) (*T, error), fn func(k []byte, rec *T)) {
	c.each(kind, func(k, v []byte) {
		if rec := c.read(decode(v)); rec != nil {
			fn(k, rec)
		}
	})
}

// countKeys counts the records of one kind.
func (c *checker) countKeys(kind byte) (n uint64) {
	c.each(kind, func(_, _ []byte) { n++ })
	return n
}

// has reports a mismatch unless the presence of a key is as wanted. what and ref describe the key in the report.
func (c *checker) has(what string, ref record.Ref, key []byte, want bool) {
	if ok := c.exists(key); ok != want {
		c.report("%s-%d: %s entry present=%v, want %v", ref.ID, ref.Generation, what, ok, want)
	}
}

// indexed reports a mismatch unless an index has a key. The index is sorted differently from the caller's scan, so the
// look-up is deferred; see expect.go.
func (c *checker) indexed(what string, ref record.Ref, key []byte) {
	c.expect(keyExists(key), func() { c.has(what, ref, key, true) })
}

// explained reports an index entry unless the generation that it names exists and fits the entry.
func (c *checker) explained(what string, ref record.Ref, fits func(g *record.Generation) bool) {
	g := c.read(query.GetGeneration(c.r, ref))
	if g == nil || !fits(g) {
		c.report("%s-%d: %s entry without a record that explains it", ref.ID, ref.Generation, what)
	}
}

// Digest hashes the whole state in key order. Two replicas at the same applied index have the same digest.
func Digest(r record.Reader) ([32]byte, error) {
	h := sha256.New()
	var n [8]byte
	err := r.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
		binary.BigEndian.PutUint32(n[:4], uint32(len(k)))
		binary.BigEndian.PutUint32(n[4:], uint32(len(v)))
		h.Write(n[:])
		h.Write(k)
		h.Write(v)
		return true, nil
	})
	var d [32]byte
	h.Sum(d[:0])
	return d, err
}
