package applylog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// Replica applies the entries of one log to a state in memory.
type Replica struct {
	state   summedState
	machine *shard.Machine // nil in the control group
}

// NewReplica returns a replica in the log's initial state.
func NewReplica(l *Log) (*Replica, error) {
	r := &Replica{state: summedState{Mem: shardtest.NewMem()}}
	if !l.Control {
		r.machine = shard.NewMachine(l.Shard, l.Incarnation)
	}
	for _, p := range l.Initial {
		if err := r.state.Set(p.Key, p.Value); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Version returns the apply version of the replica's state.
func (r *Replica) Version() (uint32, error) {
	if r.machine != nil {
		return record.ApplyVersion(&r.state)
	}
	c, _, err := catalog.GetCluster(&r.state)
	return uint32(rules.Stored(c.ApplyVersion)), err
}

// Holds reports whether the replica's state equals another.
func (r *Replica) Holds(other *shardtest.Mem) bool { return r.state.Equal(other) }

// Apply applies an entry. It also returns the verdicts as text, one command a line. They name their fields one by one
// and omit explanations, so that a new field or better wording is no difference.
func (r *Replica) Apply(e *Entry) (d Digest, verdicts string, err error) {
	if r.machine == nil {
		verdicts, err = r.applyControl(e)
	} else {
		verdicts, err = r.applyShard(e)
	}
	return Digest{State: r.state.sum, Verdicts: crc32.ChecksumIEEE([]byte(verdicts))}, verdicts, err
}

func (r *Replica) applyShard(e *Entry) (string, error) {
	commands, err := decode(e.Commands, logcodec.Decode, logcodec.Append)
	if err != nil {
		return "", err
	}
	results, _, err := r.machine.ApplyEntry(&r.state, &command.Entry{
		Index: e.Index, Stamp: policy.Time(e.Stamp), Commands: commands,
		Owner: record.Epoch{Node: e.Node, Boot: e.Boot, Term: e.Term},
	})
	var b strings.Builder
	for i, v := range results {
		// The recordings name each type as the package exports it, wherever it is declared.
		b.WriteString("*shard." + reflect.TypeOf(commands[i]).Elem().Name())
		if v.Rejected != nil {
			fmt.Fprintf(&b, " rejected=%s(%s)", v.Rejected.Reason, v.Rejected.Field)
		}
		fmt.Fprintf(&b, " %s-%d attempt=%d state=%d index=%d deduplicated=%t removed=%d more=%x held=%d",
			v.Ref.ID, v.Ref.Generation, v.Attempt, v.State, v.Index, v.Deduplicated, v.Removed, v.More, v.Pinned)
		for _, p := range v.Page {
			fmt.Fprintf(&b, " [%s-%d attempt=%d lane=%d state=%d %s]",
				p.Ref.ID, p.Ref.Generation, p.Attempt, p.Lane, p.State, p.Refused)
		}
		if v.Stream != nil {
			writeStreamVerdict(&b, v.Stream)
		}
		b.WriteByte('\n')
	}
	return b.String(), err
}

// writeStreamVerdict adds what a leader forwards to the node that proposed a stream command.
func writeStreamVerdict(b *strings.Builder, v *command.StreamResult) {
	fmt.Fprintf(b, " number=%d leases=%x", v.Value(), v.Leases)
	if v.FirstPublishedAt != 0 { // so the digests of releases that lack the time stay as they are
		fmt.Fprintf(b, " first_published=%d", v.FirstPublishedAt)
	}
}

func (r *Replica) applyControl(e *Entry) (string, error) {
	commands, err := decode(e.Commands, logcodec.DecodeCatalog, logcodec.AppendCatalog)
	if err != nil {
		return "", err
	}
	results, err := catalog.Apply(&r.state, &catalog.Entry{Index: e.Index, Stamp: policy.Time(e.Stamp), Commands: commands})
	// Releases up to 0.10 passed these two rejections on without a name, so their recorded results have none.
	unnamed := []string{"catalog: the subscription belongs to its destination", "catalog: the token is not valid"}
	known := slices.DeleteFunc(slices.Clone(catalog.Rejections), func(k catalog.Rejection) bool {
		return slices.Contains(unnamed, k.Name)
	})
	var b strings.Builder
	for i, v := range results {
		fmt.Fprintf(&b, "%T changed=%t version=%d rejected=%t", commands[i], v.Changed, v.Version.Version, v.Err != nil)
		if at := slices.IndexFunc(known, func(k catalog.Rejection) bool { return errors.Is(v.Err, k.Err) }); at >= 0 {
			fmt.Fprintf(&b, " (%v)", known[at].Name) // nodes pass a rejection to each other by this name
		}
		b.WriteByte('\n')
	}
	return b.String(), err
}

// decode also encodes each command again: a released replica must be able to read what this build would propose.
func decode[C any](encoded [][]byte, read func([]byte) (C, error), write func([]byte, C) ([]byte, error)) ([]C, error) {
	commands := make([]C, len(encoded))
	for i, b := range encoded {
		c, err := read(b)
		if err != nil {
			return nil, fmt.Errorf("decode command %d: %w", i, err)
		}
		again, err := write(nil, c)
		if err != nil {
			return nil, fmt.Errorf("encode command %d: %w", i, err)
		}
		if !bytes.Equal(again, b) {
			return nil, fmt.Errorf("command %d (%T) is encoded as %.256x, recorded as %.256x", i, c, again, b)
		}
		commands[i] = c
	}
	return commands, nil
}
