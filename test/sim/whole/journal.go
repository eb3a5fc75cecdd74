package whole

import (
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sealane/sealane/test/support/audit"
)

// journal is what the clients of a run were told.
type journal struct {
	mu sync.Mutex
	// byKey has one entry for all submits of a key, from the beginning of the first to the end of the last.
	byKey    map[string]*audit.Submitted
	accepted []*audit.Submitted // in order, without the registers
	changes  []audit.Change
	pauses   []audit.Pause
}

func newJournal() *journal { return &journal{byKey: map[string]*audit.Submitted{}} }

// begin records that a key is about to be submitted, possibly not for the first time. The key is also the payload.
func (j *journal) begin(s audit.Submitted) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.byKey[s.Key] == nil {
		s.Payload = sha256.Sum256([]byte(s.Key))
		s.Began, s.Verdict = time.Now(), audit.MaybeAccepted
		j.byKey[s.Key] = &s
	}
}

// end records the verdict of one submit. An acknowledgement of a key is final.
func (j *journal) end(r *Run, told audit.Submitted) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.byKey[told.Key]
	s.Ended = time.Now()
	switch {
	case s.Verdict == audit.WasAccepted && told.Verdict == audit.WasAccepted:
		if s.MessageID != told.MessageID || s.Position != told.Position {
			r.problem("key %s was acknowledged as %s at %s and as %s at %s",
				s.Key, s.MessageID, s.Position, told.MessageID, told.Position)
		}
	case s.Verdict == audit.WasAccepted && told.Verdict == audit.WasNotAccepted:
		r.problem("key %s was acknowledged as %s and then refused: %s", s.Key, s.MessageID, told.Why)
	case told.Verdict == audit.WasAccepted:
		if s.Verdict == audit.WasNotAccepted {
			r.t.Note("journal", "key %s was refused (%s) before it was accepted", s.Key, s.Why)
		}
		s.Verdict, s.MessageID, s.Position = told.Verdict, told.MessageID, told.Position
		if s.Destination != spare {
			j.accepted = append(j.accepted, s)
		}
	case s.Verdict == audit.MaybeAccepted:
		s.Verdict, s.Why = told.Verdict, told.Why
	}
}

// recent picks one of the newest acknowledged submits.
func (j *journal) recent(random *rand.Rand) (s audit.Submitted, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	n := len(j.accepted)
	if n == 0 {
		return s, false
	}
	return *j.accepted[n-1-random.IntN(min(n, 40))], true
}

func (j *journal) changed(c audit.Change) {
	j.mu.Lock()
	defer j.mu.Unlock()
	c.At = time.Now()
	j.changes = append(j.changes, c)
}

// record returns the clients' part of the audit's evidence.
func (j *journal) record() audit.Record {
	j.mu.Lock()
	defer j.mu.Unlock()
	record := audit.Record{Changes: slices.Clone(j.changes), Pauses: slices.Clone(j.pauses)}
	for _, s := range j.byKey {
		record.Submitted = append(record.Submitted, *s)
	}
	return record
}
