package shard_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// busy is a shard with messages of every kind that an operation may select.
func busy(t *testing.T) *shardtest.Script {
	t.Helper()
	s := shardtest.NewScript()
	do(t, s, "install d max_attempts=3 uncertain_retries=1 dedup_window=1h")
	for i := range 12 {
		name := fmt.Sprint("m", i)
		order := []string{"", " order=k", " order=l"}[i%3]
		do(t, s, "submit "+name+order)
		if verdict(t, s, "admit "+name)[:2] != "ok" {
			continue // waits behind another of its key
		}
		do(t, s, "outcome "+name+" is="+[]string{"permanent", "unknown", "retriable", "permanent"}[i%4])
	}
	do(t, s, "submit e1 expire=1s", "submit e2 expire=1s", "wait for=1s", "expire e1", "expire e2", "install d max_attempts=4 target=http://new dedup_window=1h uncertain_retries=1")
	return s
}

// TestPagesRepeat runs every bulk operation in pages of any size, restarting the machine before each page. Each page is
// proposed twice, and some again later. The result must equal that of a single page.
func TestPagesRepeat(t *testing.T) {
	for _, line := range []string{
		"control d do=replay allow_duplicate", "control d do=replay expired", "control all do=replay", "control m0 do=replay and=(m3,m0,e1,m1)", "control d do=purge",
		"control d do=close", "control d do=repin version=2", "control d do=dead_letter", "control d do=published", "control d do=retry", "control d do=replay dry",
	} {
		start := busy(t)
		whole, once := carryOut(t, start.Clone(), line, 0)
		if whole.Matched < 2 {
			t.Errorf("%q found %d things; it proves little", line, whole.Matched)
		}
		for _, size := range []int{1, 2, 5} {
			paged, again := carryOut(t, start.Clone(), line, size)
			if paged.Matched != whole.Matched || paged.Applied != whole.Applied || paged.Skipped != whole.Skipped || paged.Failed != whole.Failed ||
				paged.Outstanding != whole.Outstanding || !slices.Equal(paged.Reasons, whole.Reasons) || !slices.Equal(paged.Refusals, whole.Refusals) {
				t.Errorf("%q by pages of %d: %+v, in one page %+v", line, size, paged, whole)
			}
			if x, y := states(t, once), states(t, again); !slices.Equal(x, y) {
				t.Errorf("%q by pages of %d:\n%q\nin one page\n%q", line, size, y, x)
			}
		}
	}
}

func carryOut(t *testing.T, s *shardtest.Script, line string, size int) (record.OperationRecord, *shardtest.Script) {
	t.Helper()
	for step := 1; step < 100; step++ {
		s.Machine.Reset()
		page := fmt.Sprintf("%s max=%d step=%d", line, size, step)
		do(t, s, page)
		before := s.State.Clone()
		do(t, s, page, fmt.Sprintf("%s max=%d step=%d", line, size, 1+step/2))
		if !s.State.Equal(before) {
			t.Fatalf("%q again changed the state", page)
		}
		o, ok, err := query.GetOperation(s.State, "default", "op-1")
		if err != nil || !ok || o.Steps != uint32(step) {
			t.Fatalf("%q: %+v %v %v", page, o, ok, err)
		}
		if o.Done {
			return o, s
		}
	}
	t.Fatalf("%q does not end", line)
	return record.OperationRecord{}, nil
}

// states says where every generation stands.
func states(t *testing.T, s *shardtest.Script) []string {
	t.Helper()
	var out []string
	for i := range 14 {
		name := fmt.Sprint("m", i)
		if i >= 12 {
			name = fmt.Sprint("e", i-11)
		}
		v, err := query.GetMessage(s.State, s.ID(name), false)
		if err != nil {
			t.Fatal(err)
		}
		if v == nil {
			out = append(out, name+" is gone")
			continue
		}
		for _, g := range v.Generations {
			g := g.Generation
			out = append(out, fmt.Sprintf("%s-%d %s %s version %d work %d duplicate=%v head=%v", name, g.Number, g.State, g.TerminalReason, g.DestinationVersion, g.Work, g.PossibleDuplicate, g.OrderHead))
		}
	}
	return out
}
