package group

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// countingReader counts the records that are read.
type countingReader struct {
	record.Reader
	reads int
}

func (r *countingReader) Get(key []byte) ([]byte, bool, error) {
	r.reads++
	return r.Reader.Get(key)
}

func (r *countingReader) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	return r.Reader.Scan(lower, upper, reverse, func(k, v []byte) (bool, error) {
		r.reads++
		return fn(k, v)
	})
}

// A census that is kept up to date equals one that is taken anew, and reads only the lane that changed.
func TestCensusFollowsChanges(t *testing.T) {
	s, random := shardtest.NewShard(), rand.New(rand.NewPCG(1, 2))
	var kept censusCache
	apply := func(c command.Command) {
		if _, _, err := s.Apply(c); err != nil {
			t.Fatal(err)
		}
		kept.note(s.Machine.ChangedLanes())
	}
	take := func(k *censusCache) (c Census, reads int) {
		state := &countingReader{Reader: s.State}
		if err := k.read(state, func(now *Census) { c = *now }); err != nil {
			t.Fatal(err)
		}
		return c, state.reads
	}
	const namespaces = 8
	for i := range namespaces {
		d := shardtest.Destination("orders")
		d.Namespace = fmt.Sprint("n", i)
		apply(&command.InstallDestination{Destination: d})
	}
	take(&kept)
	var pending []record.MessageID
	for step := range 100 {
		if len(pending) > 0 && random.IntN(2) == 0 {
			apply(&command.Cancel{ID: pending[0]})
			pending = pending[1:]
		} else {
			c := s.Submit("orders", "payload")
			c.Namespace, pending = fmt.Sprint("n", random.IntN(namespaces)), append(pending, c.ID)
			apply(c)
		}
		got, reads := take(&kept)
		want, _ := take(&censusCache{})
		if !reflect.DeepEqual(got, want) || reads != 1 || got.ByName["orders"].Scheduled != uint64(len(pending)) || len(got.Active) > len(pending) {
			t.Fatalf("step %d, after %d reads, with %d pending:\n got %+v\nwant %+v", step, reads, len(pending), got.ByName["orders"], want.ByName["orders"])
		}
	}
}
