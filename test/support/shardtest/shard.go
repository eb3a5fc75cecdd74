package shardtest

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// Incarnation and ShardNumber are the cluster incarnation and the shard number of every Shard.
const (
	Incarnation = 0x5ea1
	ShardNumber = 3
)

// Start is the stamp of a Shard's first entry: a round time, so that scripts read well.
const Start = policy.Time(1_000_000_000_000_000_000)

// Shard applies log entries to a state in memory, with a clock the test moves.
type Shard struct {
	State   *Mem
	Machine *shard.Machine
	Now     policy.Time
	Index   uint64
	Owner   record.Epoch
	serial  uint64
}

// NewShard returns an empty shard.
func NewShard() *Shard {
	return &Shard{
		State: NewMem(), Machine: shard.NewMachine(ShardNumber, Incarnation), Now: Start,
		Owner: record.Epoch{Node: "n1", Boot: 1, Term: 1},
	}
}

// Clone copies the shard. The copy's machine has empty caches, as after a restart.
func (s *Shard) Clone() *Shard {
	c := *s
	c.State = s.State.Clone()
	c.Machine = shard.NewMachine(ShardNumber, Incarnation)
	return &c
}

// Apply applies one entry that holds the commands, and then runs check.Check. Any problem that Check finds is returned
// as an error.
func (s *Shard) Apply(cmds ...command.Command) ([]command.Result, []command.Effect, error) {
	s.Index++
	results, effects, err := s.Machine.ApplyEntry(s.State, &command.Entry{
		Index:    s.Index,
		Stamp:    s.Now,
		Owner:    s.Owner,
		Commands: cmds,
	})
	if err != nil {
		return nil, nil, err
	}
	problems, err := check.Check(s.State)
	if err != nil {
		return nil, nil, fmt.Errorf("check: %w", err)
	}
	if len(problems) > 0 {
		return nil, nil, fmt.Errorf("recount after index %d: %q", s.Index, problems)
	}
	return results, effects, nil
}

// Advance moves the clock that stamps entries.
func (s *Shard) Advance(d time.Duration) { s.Now = s.Now.Add(d) }

// Idle is Advance under a leader that sends nothing, but proposes an Expire at each deadline.
func (s *Shard) Idle(d time.Duration) error {
	until := s.Now.Add(d)
	for {
		due, err := query.ScanDeadlines(s.State, until, 1)
		if err != nil || len(due) == 0 {
			s.Now = until
			return err
		}
		s.Now = max(s.Now, due[0].At)
		if _, _, err := s.Apply(&command.Expire{ID: due[0].Ref.ID, Generation: due[0].Ref.Generation}); err != nil {
			return err
		}
	}
}

// NextID returns a new message ID. The IDs are distinct, ascending, and the same in every run of a test.
func (s *Shard) NextID() record.MessageID {
	s.serial++
	var random [10]byte
	binary.BigEndian.PutUint64(random[2:], s.serial)
	return record.NewMessageID(Incarnation, ShardNumber, int64(s.Now)/1_000_000, random)
}

// Submit makes a submit of a payload to a destination of the namespace "default".
func (s *Shard) Submit(destination, payload string) *command.Submit {
	return &command.Submit{
		ID:          s.NextID(),
		Namespace:   "default",
		Destination: destination,
		Payload:     []byte(payload),
		PayloadHash: sha256.Sum256([]byte(payload)),
	}
}

// Destination is a definition with the default policies.
func Destination(name string) record.Destination {
	return record.Destination{
		Namespace:           "default",
		Name:                name,
		Version:             1,
		Adapter:             "http",
		Target:              []byte(`{}`),
		TargetKey:           "http://" + name,
		Timeout:             15 * time.Second,
		Retry:               policy.DefaultRetry(),
		Spread:              1,
		Limits:              record.LaneLimits{MaxInFlight: 32},
		Circuit:             policy.DefaultCircuit(),
		Retention:           7 * 24 * time.Hour,
		DeadLetterRetention: 30 * 24 * time.Hour,
		IdempotencyWindow:   24 * time.Hour,
	}
}
