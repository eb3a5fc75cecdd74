package shardtest

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Model watches a shard from outside, and reports which invariants a log entry broke. It sees the commands, their
// results, and what queries return. It does not repeat the state machine's decisions. It only keeps the facts that are
// needed to check them: when each attempt was admitted, what is known of each attempt, which generations are terminal,
// and which message holds each idempotency key.
type Model struct {
	clock        policy.Time
	destinations map[string][]*record.Destination // by namespace/name, in the order of their versions
	messages     map[record.MessageID]*modelMessage
	order        []record.MessageID // in the order of acceptance
	keys         map[modelKey]record.MessageID
	paused       map[modelLane]bool
	closed       map[modelLane]bool
	operations   map[string]modelOperation
	entry        *command.Entry
	ordinal      uint32        // position of the current command in its entry
	trims        bool          // the current entry holds a Trim
	state        record.Reader // the state after the current entry
	broken       []error

	version   rules.Version
	published map[modelTarget]uint64           // index of the latest admission that was published
	nextRank  map[modelLane]uint32             // the sort position of this log entry's next replay in each lane
	replayed  map[modelReplay]*modelGeneration // the original generation of the message that was replayed last
	recovered map[modelRecover]bool

	payloadsMayGo map[record.LaneID]policy.Time // payloads delivered up to this time may have been dropped
	payloadsGone  map[record.LaneID]policy.Time
}

type modelLane struct {
	namespace, destination string
	slot                   uint32
}

type modelKey struct{ namespace, destination, ordering, idempotency string }

// modelReplay identifies the messages of one ordering key that one replay operation sends again.
type modelReplay struct {
	operation string
	first     uint64 // log index of the operation's first page; tells apart operations that reuse an ID
	lane      modelLane
	key       string
}

// modelOperation holds an operation's hash, and its record after the latest page.
type modelOperation struct {
	hash   [32]byte
	record record.OperationRecord
}

type modelMessage struct {
	submit  *command.Submit
	lane    modelLane
	index   uint64 // log index at which the message was accepted
	until   policy.Time
	gens    []*modelGeneration // gens[n-1] is generation n
	removed bool
	purged  bool // removed by a purge; the idempotency key is still remembered
}

type modelGeneration struct {
	number    uint32
	pinned    *record.Destination
	request   string // request id of the reschedule that made it
	replay    bool   // a replay made this generation, or the generation that it was rescheduled from
	deliverAt policy.Time
	expireAt  policy.Time
	deadline  policy.Time
	index     uint64
	ordinal   uint32
	state     record.GenerationState
	attempts  []*modelAttempt
	charged   uint32 // definite outcomes that count towards the retry budget
	permanent bool   // an outcome said that the receiver refuses permanently
	granted   int    // retries that an operator has ordered and no attempt has used yet
	touched   bool   // changed by the current entry
	removed   bool
	risk      bool               // an earlier generation may have been delivered when this generation was made
	last      *record.Generation // the stored record after the previous entry
	export    *modelExport       // the export of the generation's dead letter; nil if there is none

	fromHead bool // its lifetime runs only while it is the head of its ordering key
	isHead   bool // the generation is the head of its ordering key; maintained only if fromHead is set

	held      bool // its lane was held while it was pending
	byDefault bool // it has been pinned to a version with the default lifetime

	repeats *modelGeneration // the failed or delivered generation that a replay sends again
	place   *modelGeneration // the generation whose place within the ordering key a recover gave to this one
	yielded int              // number of attempts when this generation last gave up its ordering key to a recover
}

type modelAttempt struct {
	at             policy.Time
	settled        bool
	settledIndex   uint64
	index          uint64         // the log index at which the attempt was admitted
	details        record.Details // the evidence details of the attempt's first outcome
	effect         policy.SideEffect
	earlierEffects []policy.SideEffect // side effects of the earlier attempts, as known at admission
	used           uint32              // retry budget used at admission: charged settlements and UNKNOWN attempts
	throttled      bool                // the first outcome was a throttle, and no evidence has followed
	omitted        bool                // the ledger only counts the attempt
	extra          bool                // the attempt was made before its time, and uses no retry unless it is UNKNOWN
}

// NewModel returns the model of an empty shard.
func NewModel() *Model {
	return &Model{
		destinations:  map[string][]*record.Destination{},
		messages:      map[record.MessageID]*modelMessage{},
		keys:          map[modelKey]record.MessageID{},
		paused:        map[modelLane]bool{},
		closed:        map[modelLane]bool{},
		operations:    map[string]modelOperation{},
		published:     map[modelTarget]uint64{},
		version:       rules.Oldest,
		nextRank:      map[modelLane]uint32{},
		replayed:      map[modelReplay]*modelGeneration{},
		recovered:     map[modelRecover]bool{},
		payloadsMayGo: map[record.LaneID]policy.Time{},
		payloadsGone:  map[record.LaneID]policy.Time{},
	}
}

// Step checks one applied entry, given its results and the state after it. The error lists every rule that the entry
// broke.
func (m *Model) Step(e *command.Entry, results []command.Result, r record.Reader) error {
	m.broken = nil
	m.trims = false
	m.state = r
	m.entry = e
	clear(m.nextRank)
	m.clock = max(m.clock, e.Stamp)
	if len(results) != len(e.Commands) {
		return fmt.Errorf("%d results for %d commands", len(results), len(e.Commands))
	}
	for i, c := range e.Commands {
		if results[i].At != m.clock {
			m.fail("result %d is of time %d, the shard clock is %d (5)", i, results[i].At, m.clock)
		}
		m.ordinal = uint32(i)
		m.command(e, uint32(i), c, results[i])
		m.startLifetimes()
		_ = m.noteHolds(nil) // only reading the state can fail
	}
	if err := errors.Join(m.noteHolds(r), m.compare(r)); err != nil {
		return err
	}
	return errors.Join(m.broken...)
}

func (m *Model) fail(format string, args ...any) {
	m.broken = append(m.broken, fmt.Errorf(format, args...))
}

func (m *Model) command(e *command.Entry, ordinal uint32, c command.Command, r command.Result) {
	switch c := c.(type) {
	case *command.InstallDestination:
		m.install(&c.Destination, r)
	case *command.Submit:
		m.submit(e, ordinal, c, r)
	case *command.Cancel:
		m.cancel(c, r)
	case *command.Reschedule:
		m.reschedule(e, ordinal, c, r)
	case *command.Admit:
		m.admit(c, r)
	case *command.RecordOutcome:
		m.outcome(c, r)
	case *command.AttachEvidence:
		m.evidence(record.Ref{ID: c.ID, Generation: c.Generation}, c.Attempt, c.SideEffect, policy.MessageRetriable, r)
	case *command.Expire:
		m.expire(c, r)
	case *command.ControlStep:
		m.control(c, r)
	case *command.ExportAdmit:
		m.exportAdmit(c, r)
	case *command.ExportOutcome:
		m.exportOutcome(c, r)
	case *command.RaiseVersion:
		m.version = max(m.version, rules.Version(c.To))
	case *command.LaneEvent:
		m.laneEvent(c)
	case *command.Trim:
		m.trims = true
	case *command.DropPayloads:
		m.dropPayloads(c, r)
	case *command.RemoveVersions:
		m.removeVersions(c)
	case *command.EraseDefinitions:
		m.erase(c, r)
	}
}

func (m *Model) install(d *record.Destination, r command.Result) {
	if r.Rejected != nil {
		return
	}
	name := d.Namespace + "/" + d.Name
	have := m.destinations[name]
	if slices.ContainsFunc(have, func(v *record.Destination) bool { return v.Version == d.Version }) {
		return
	}
	if m.isOld(d.Namespace, d.Name, d.Version) {
		return
	}
	if last := m.newest(d.Namespace, d.Name); last != nil && last.Deleted && !d.Deleted && d.Version > last.Version {
		m.reuseName(d)
	}
	if last := m.newest(d.Namespace, d.Name); last != nil && d.Deleted && d.Version > last.Version {
		m.settlePauses(last)
	}
	c := *d
	have = append(have, &c)
	slices.SortFunc(have, func(a, b *record.Destination) int { return int(int64(a.Version) - int64(b.Version)) })
	m.destinations[name] = have
}

func (m *Model) newest(namespace, name string) *record.Destination {
	v := m.destinations[namespace+"/"+name]
	if len(v) == 0 {
		return nil
	}
	return v[len(v)-1]
}

// find returns the message and the generation that a command names. Generation 0 stands for the current generation.
// Either result is nil if it does not exist.
func (m *Model) find(id record.MessageID, number uint32) (*modelMessage, *modelGeneration) {
	msg := m.messages[id]
	if msg == nil || msg.removed {
		return nil, nil
	}
	if number == 0 {
		number = uint32(len(msg.gens))
	}
	if number > uint32(len(msg.gens)) || msg.gens[number-1].removed {
		return msg, nil
	}
	return msg, msg.gens[number-1]
}

func (msg *modelMessage) current() *modelGeneration { return msg.gens[len(msg.gens)-1] }

func (g *modelGeneration) open() (unknown, inFlight int) {
	for _, a := range g.attempts {
		switch {
		case !a.settled:
			inFlight++
		case a.effect == policy.Unknown:
			unknown++
		}
	}
	return unknown, inFlight
}

// before reports whether g comes before o among the generations of one ordering key.
func (g *modelGeneration) before(o *modelGeneration) bool {
	g, o = g.placed(), o.placed()
	if g.deliverAt != o.deliverAt {
		return g.deliverAt < o.deliverAt
	}
	if g.index != o.index {
		return g.index < o.index
	}
	return g.ordinal < o.ordinal
}

// pending counts the messages of a lane that are not terminal, and their payload bytes.
func (m *Model) pending(l modelLane) (messages int, bytes uint64) {
	for _, id := range m.order {
		msg := m.messages[id]
		if !msg.removed && msg.lane == l && !msg.current().state.Terminal() {
			messages++
			bytes += uint64(len(msg.submit.Payload))
		}
	}
	return messages, bytes
}
