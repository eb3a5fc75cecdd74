package shard_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// seekCounter counts the look-ups that go backwards within their kind of key. In a large state each costs a block.
type seekCounter struct {
	record.Reader
	last  [256][]byte
	seeks int
}

func (c *seekCounter) Get(key []byte) ([]byte, bool, error) {
	value, ok, err := c.Reader.Get(key)
	if ok && key[0] != record.KeyLane && bytes.Compare(key, c.last[key[0]]) < 0 {
		c.seeks++
	}
	c.last[key[0]] = bytes.Clone(key)
	return value, ok, err
}

func TestCheckReadsInOrder(t *testing.T) {
	s := shardtest.NewShard()
	commands := []command.Command{&command.InstallDestination{Destination: shardtest.Destination("d")}}
	for i := range 200 {
		c := s.Submit("d", "payload")
		c.IdempotencyKey = fmt.Sprint(999 - i)
		commands = append(commands, c)
	}
	if _, _, err := s.Apply(commands...); err != nil {
		t.Fatal(err)
	}
	damaged := s.State.Clone()
	if err := damaged.Delete(record.MessageKey(nil, commands[100].(*command.Submit).ID.Local())); err != nil {
		t.Fatal(err)
	}
	for _, limit := range []int{50, 5000} {
		r := &seekCounter{Reader: s.State}
		if problems, err := check.Within(r, limit); err != nil || len(problems) > 0 || r.seeks > 10 {
			t.Errorf("limit %d: %d seeks; %q, %v", limit, r.seeks, problems, err)
		}
		problems, err := check.Within(damaged, limit)
		if n := bytes.Count(fmt.Append(nil, problems), []byte("of a dedup record")); err != nil || n != 1 {
			t.Errorf("limit %d, without a message: %q, %v", limit, problems, err)
		}
	}
}

func TestCheckLooksUpPayloadsOnlyAfterDamage(t *testing.T) {
	s := everyStreamKey(t)
	r := &seekCounter{Reader: s.State}
	if problems, err := check.Check(r); err != nil || len(problems) > 0 || r.last[record.KeyEntryPayload] != nil {
		t.Errorf("looked up %x; %q, %v", r.last[record.KeyEntryPayload], problems, err)
	}

	var key []byte
	noError(t, s.State.Scan(record.NewKey(record.KeyEntryPayload), nil, false, func(k, _ []byte) (bool, error) {
		key = k
		return false, nil
	}))
	changed, missing := s.State.Clone(), s.State.Clone()
	noError(t, changed.Set(key, bytes.Repeat([]byte("y"), 513)))
	noError(t, missing.Delete(key))
	for name, damaged := range map[string]record.Reader{"changed": changed, "missing": missing} {
		problems, err := check.Check(damaged)
		if err != nil || !bytes.Contains(fmt.Append(nil, problems), []byte("the payload of entry 3 is missing or not")) {
			t.Errorf("%s: %q, %v", name, problems, err)
		}
	}
}
