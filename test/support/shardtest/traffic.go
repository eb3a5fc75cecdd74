package shardtest

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Source supplies random numbers from 0 to n-1. The same numbers give the same traffic. *math/rand/v2.Rand is a Source.
type Source interface{ IntN(n int) int }

// Traffic generates log entries as a leader in trouble would write them: mostly valid, often late, repeated or
// contradictory, and sometimes nonsense. It uses few destinations, keys and messages on purpose, so that commands often
// concern the same message.
type Traffic struct {
	// MaxMessages bounds the messages that Traffic creates. Further submits repeat earlier submits.
	MaxMessages int
	// RaiseAt is the index of the entry that raises the shard to the newest apply version. With 0 the whole history is
	// at version 7, and with 1 at the newest.
	RaiseAt uint64
	// Cleanup adds the cleanup commands, and commands that give them something to remove, once the version is raised.
	Cleanup bool
	// Recovers adds pages of recover operations once the version is raised.
	Recovers bool

	src        Source
	now        policy.Time
	index      uint64
	serial     uint64
	ops        int
	operations []*command.ControlStep // the step that was last proposed for each operation
	made       []*command.Submit
	versions   map[string]uint64
	owners     []record.Epoch
	plans      []*command.RemoveVersions // removals of old versions that are held back, so that they arrive late
}

// NewTraffic begins a history.
func NewTraffic(src Source) *Traffic {
	return &Traffic{
		MaxMessages: 12, src: src, now: Start, versions: map[string]uint64{},
		owners: []record.Epoch{
			{Node: "n1", Boot: 11, Term: 1}, {Node: "n2", Boot: 22, Term: 2}, {Node: "n3", Boot: 33, Term: 5},
		},
	}
}

// Next generates the next entry. It looks at the state to find what is due, open or uncertain.
func (t *Traffic) Next(r record.Reader) (*command.Entry, error) {
	t.index++
	e := &command.Entry{Index: t.index, Owner: t.owners[t.pick(len(t.owners))]}
	if t.index == 1 {
		e.Stamp = t.now
		for _, d := range Destinations() {
			t.versions[d.Name] = 1
			e.Commands = append(e.Commands, &command.InstallDestination{Destination: d})
		}
		return t.withRaise(e), nil
	}
	t.moveClock()
	e.Stamp = t.now
	if t.oneIn(20) {
		e.Stamp = t.now.Add(-time.Duration(1+t.pick(3600)) * time.Second) // a leader whose clock is behind
	}
	if t.Cleanup && t.raised() && t.oneIn(3) {
		c, err := t.cleanup(r)
		e.Commands = []command.Command{c} // alone, because the model sees what cleanup removed only after the entry
		return e, err
	}
	for range 1 + t.pick(4) {
		c, err := t.command(r)
		if err != nil {
			return nil, err
		}
		e.Commands = append(e.Commands, c)
		if s, ok := c.(*command.Submit); ok && t.oneIn(6) { // a leader may admit a message in the entry that submits it
			e.Commands = append(e.Commands, &command.Admit{
				ID:          s.ID,
				Generation:  1,
				Attempt:     uint32(1 + t.pick(8)/7),
				RequestHash: hashOf("request"),
			})
		}
		if _, ok := c.(*command.Trim); ok {
			break // the model sees what a Trim removed only after the entry, so the Trim comes last
		}
	}
	if t.raised() {
		t.withOutageRules(e)
	}
	return t.withRaise(e), nil
}

// withRaise inserts the RaiseVersion before a random command of the entry at index RaiseAt.
func (t *Traffic) withRaise(e *command.Entry) *command.Entry {
	if e.Index == t.RaiseAt {
		var raise command.Command = &command.RaiseVersion{To: uint32(rules.Newest)}
		e.Commands = slices.Insert(e.Commands, t.pick(len(e.Commands)), raise)
	}
	return e
}

// raised reports whether an earlier entry has raised the apply version. Until then, the same random numbers must give
// the same traffic as in the first release.
func (t *Traffic) raised() bool { return t.RaiseAt != 0 && t.index > t.RaiseAt }

// Destinations returns the destinations that Traffic sends to, one for each kind of policy.
func Destinations() []record.Destination {
	hold := Destination("hold")
	hold.Retry.MaxAttempts = 2
	hold.Retry.Jitter = policy.JitterNone
	hold.Circuit.FailureThreshold = 3
	dedup := Destination("dedup")
	dedup.Retry.MaxAttempts = 5
	dedup.Uncertainty = policy.Uncertainty{
		OnUncertain:         policy.UncertainRetry,
		MaxRetries:          3,
		ReceiverDedupWindow: time.Minute,
		WhenExhausted:       policy.ExhaustedDeadLetter,
	}
	dedup.IdempotencyWindow = 10 * time.Second
	twice := Destination("twice")
	twice.Retry = policy.Retry{
		MaxAttempts: 4,
		Schedule:    []time.Duration{0, 5 * time.Second},
		MaxBackoff:  time.Minute,
		Multiplier:  1,
		Lifetime:    10 * time.Minute,
	}
	twice.Uncertainty = policy.Uncertainty{OnUncertain: policy.UncertainRetry, MaxRetries: 2, AcceptDuplicates: true}
	twice.Limits.MaxPending = 2
	twice.Limits.MaxPendingBytes = 64
	twice.Circuit = policy.Circuit{
		FailureThreshold:  2,
		OpenFor:           time.Second,
		MaxOpenFor:        4 * time.Second,
		HalfOpenSuccesses: 1,
		TrialTimeout:      5 * time.Second,
	}
	brief := Destination("brief")
	brief.Retry.Lifetime = 30 * time.Second
	brief.Retry.MaxAttempts = 6
	brief.Uncertainty.WhenExhausted = policy.ExhaustedDeadLetter
	hold.ExportTo = "archive"
	hold.ExportAttempts = 1
	dedup.ExportTo = "archive"
	twice.ExportTo = "archive"
	return []record.Destination{hold, dedup, twice, brief, Destination("archive")}
}

func (t *Traffic) pick(n int) int { return t.src.IntN(n) }

// oneIn reports true with a probability of 1/in.
func (t *Traffic) oneIn(in int) bool { return t.src.IntN(in) == 0 }

func (t *Traffic) moveClock() {
	switch t.pick(10) {
	case 0:
		t.now = t.now.Add(time.Duration(t.pick(48)) * time.Hour)
	case 1, 2:
		t.now = t.now.Add(time.Duration(t.pick(120)) * time.Second)
	case 3:
	default:
		t.now = t.now.Add(time.Duration(t.pick(3000)) * time.Millisecond)
	}
}

// command generates one command. The weights keep enough of every kind in a history of a few dozen entries.
func (t *Traffic) command(r record.Reader) (command.Command, error) {
	if t.Recovers && t.raised() && t.oneIn(8) {
		return t.recover(), nil
	}
	switch n := t.pick(100); {
	case n < 18:
		return t.submit(), nil
	case n < 42:
		return t.admit(r)
	case n < 62:
		return t.outcome(r)
	case n < 70:
		return t.resolution(r)
	case n < 76:
		return t.expire(r)
	case n < 81:
		return t.clientCommand(), nil
	case n < 87:
		return t.laneEvent(r)
	case n < 90:
		return t.laneControl(), nil
	case n < 94:
		return t.bulk(), nil
	case n < 96:
		return t.trim(), nil
	case n < 97:
		return t.install(), nil
	case n < 98:
		if t.oneIn(2) {
			return &command.Tick{}, nil
		}
		return t.exportOutcome(r)
	}
	return t.Garbage(), nil
}

func (t *Traffic) submit() *command.Submit {
	if len(t.made) >= t.MaxMessages || len(t.made) > 0 && t.oneIn(6) {
		return t.repeat()
	}
	t.serial++
	var random [10]byte
	binary.BigEndian.PutUint64(random[2:], t.serial)
	c := &command.Submit{
		ID: record.NewMessageID(Incarnation, ShardNumber, int64(t.now)/1_000_000, random), Namespace: "default",
		Destination: []string{"hold", "dedup", "twice", "brief"}[t.pick(4)], Slot: uint32(t.pick(2)),
		OrderingKey: []string{"", "", "k1", "k2"}[t.pick(4)], IdempotencyKey: []string{"", "", "i1", "i2"}[t.pick(4)],
	}
	if t.raised() && t.oneIn(2) {
		// Many messages with one ordering key make long queues, which test the rules about order.
		c.Destination = "brief"
		c.Slot = 0
		c.OrderingKey = "k1"
	}
	t.content(c)
	if t.oneIn(4) {
		c.DeliverAt = t.now.Add(time.Duration(t.pick(20)-5) * time.Second)
	}
	if t.oneIn(4) {
		c.ExpireAt = t.now.Add(time.Duration(t.pick(60)) * time.Second)
	}
	if t.oneIn(8) {
		c.SubmitBy = t.now.Add(time.Duration(t.pick(10)-2) * time.Second)
	}
	if t.oneIn(40) {
		c.DeliverAt = t.now.Add(2 * record.MaxHorizon)
	}
	t.made = append(t.made, c)
	return c
}

func (t *Traffic) content(c *command.Submit) {
	c.Payload = []byte(fmt.Sprint("payload ", t.pick(2)))
	if bytes.HasSuffix(c.Payload, []byte("1")) {
		c.Payload = bytes.Repeat(c.Payload, 100) // too large for the message's own record
	}
	c.PayloadHash = sha256.Sum256(c.Payload)
	c.ContentType = []string{"", "text/plain"}[t.pick(2)]
}

// repeat generates a client's retry of an earlier submit: unchanged, with a new ID, or with other content.
func (t *Traffic) repeat() *command.Submit {
	c := *t.made[t.pick(len(t.made))]
	switch t.pick(3) {
	case 0:
		t.serial++
		var random [10]byte
		binary.BigEndian.PutUint64(random[2:], t.serial)
		c.ID = record.NewMessageID(Incarnation, ShardNumber, int64(t.now)/1_000_000, random)
		if c.IdempotencyKey == "" {
			c.IdempotencyKey = "i1"
		}
		t.made = append(t.made, &c)
	case 1:
		t.content(&c)
	}
	return &c
}

// someID returns the ID of a random message that was submitted, whether or not the message still exists.
func (t *Traffic) someID() record.MessageID {
	if len(t.made) == 0 {
		return record.NewMessageID(Incarnation, ShardNumber, 1, [10]byte{9})
	}
	return t.made[t.pick(len(t.made))].ID
}

func (t *Traffic) clientCommand() command.Command {
	generation := uint32(0)
	if t.oneIn(4) {
		generation = uint32(t.pick(3))
	}
	if t.oneIn(2) {
		return &command.Cancel{ID: t.someID(), Generation: generation, Reason: "not wanted"}
	}
	c := &command.Reschedule{
		ID:         t.someID(),
		Generation: generation,
		DeliverAt:  t.now.Add(time.Duration(t.pick(20)-5) * time.Second),
	}
	if t.oneIn(3) {
		c.ExpireAt = c.DeliverAt.Add(time.Duration(t.pick(60)) * time.Second)
	}
	if t.oneIn(2) {
		c.RequestID = fmt.Sprint("r", t.pick(3))
	}
	return c
}
