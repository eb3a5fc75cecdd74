package host

import (
	"bytes"
	"testing"
	"time"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// tombstoneCounter counts the deleted keys that scans step over before their first key.
type tombstoneCounter struct {
	record.Reader
	original record.Reader // the state before the deletions
	steps    int
}

func (c *tombstoneCounter) Scan(lower, upper []byte, reverse bool, fn func(k, v []byte) (bool, error)) error {
	err := c.original.Scan(lower, upper, reverse, func(k, _ []byte) (bool, error) {
		_, live, err := c.Get(bytes.Clone(k))
		if !live {
			c.steps++
		}
		return !live, err
	})
	if err != nil {
		return err
	}
	return c.Reader.Scan(lower, upper, reverse, fn)
}

func TestExpiryStepsOverEachDeletedKeyOnce(t *testing.T) {
	const messages = 5 * expiryPage
	s := shardtest.NewShard()
	apply := func(commands ...command.Command) {
		t.Helper()
		if _, _, err := s.Apply(commands...); err != nil {
			t.Fatal(err)
		}
	}
	apply(&command.InstallDestination{Destination: shardtest.Destination("d")})
	deadline := s.Now.Add(time.Minute)
	for range messages / expiryPage {
		var submits []command.Command
		for range expiryPage {
			c := s.Submit("d", "payload")
			c.ExpireAt = deadline
			submits = append(submits, c)
		}
		apply(submits...)
	}
	s.Advance(2 * time.Minute)

	var scan deadlineScan
	counter := &tombstoneCounter{original: s.State.Clone()}
	for page := range messages / expiryPage {
		counter.Reader = s.State
		items, err := scan.due(counter, s.Now)
		if err != nil || len(items) != expiryPage {
			t.Fatalf("page %d has %d items: %v", page, len(items), err)
		}
		var expiries []command.Command
		for _, item := range items {
			expiries = append(expiries, &command.Expire{ID: item.Ref.ID, Generation: item.Ref.Generation})
		}
		apply(expiries...)
	}
	if counter.steps > messages {
		t.Errorf("%d steps over deleted keys for %d expiries", counter.steps, messages)
	}

	// A message that was in flight returns to the index behind the scan, as the original state shows it here.
	scan.note(deadline)
	got, _ := scan.due(counter.original, s.Now)
	want, err := query.ScanDeadlines(counter.original, s.Now, 1)
	if err != nil || got[0] != want[0] {
		t.Errorf("after a deadline behind it the scan begins at %v, want %v: %v", got[0], want[0], err)
	}
}
