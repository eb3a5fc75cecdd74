package shard_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
	"github.com/sealane/sealane/test/support/testscale"
)

// expiredBackwards leaves a, b, c and e of one key, which expired in the opposite order.
const expiredBackwards = `install d;
	submit a order=k expire=4m + submit b order=k expire=3m + submit c order=k expire=2m + submit e order=k expire=1m;
	wait for=1m; expire e; wait for=1m; expire c; wait for=1m; expire b; wait for=1m; expire a;`

// deliverDue delivers all that is due, as a leader may between two pages, and returns the payloads in that order.
func deliverDue(t *testing.T, s *shardtest.Script) (sent string) {
	t.Helper()
	for {
		due, err := query.ScanDue(s.State, 1, 1, nil, 1)
		if err != nil {
			t.Fatal(err)
		}
		if len(due) == 0 {
			return sent
		}
		name, err := query.Payload(s.State, due[0].Ref.ID)
		if err != nil {
			t.Fatal(err)
		}
		play(t, s, fmt.Sprintf("admit %s gen=%d + outcome %[1]s gen=%[2]d is=published", name, due[0].Ref.Generation))
		sent += string(name)
	}
}

// finishReplay runs an operation to its end in pages of at most most, and delivers after each page.
func finishReplay(t *testing.T, s *shardtest.Script, selection string, most int) (sent string) {
	t.Helper()
	for step := 1; step < 50; step++ {
		out := play(t, s, fmt.Sprintf("control %s do=replay step=%d max=%d", selection, step, most))
		if n := strings.Count(out, ": SCHEDULED"); n > most {
			t.Fatalf("a page of at most %d replayed %d", most, n)
		}
		if sent += deliverDue(t, s); strings.Contains(out, " done") {
			return sent
		}
	}
	t.Fatal("the replay does not end")
	return ""
}

func TestReplayKeepsKeyOrder(t *testing.T) {
	const named = "c and=(a,e,c,b)"
	const again = "control b op=x do=replay; admit b gen=2; outcome b gen=2 is=published;"
	for name, test := range map[string]struct{ before, selection, at7, at8 string }{
		"by ID":           {"", named, "caeb", "abce"},
		"by filter":       {"", "d expired why=EXPIRE_AT", "ecba", "abce"},
		"full lane":       {"install d max_pending=1", named, "caeb", "abce"},
		"replayed before": {again, named + " allow_duplicate", "caeb", "abce"},
		"original is gone": {
			"control c and=(a,e,b) op=x do=replay; cancel a; cancel b; cancel c; cancel e; trim d state=EXPIRED",
			named, "caeb", "abce",
		},
		"rescheduled": {
			"submit x order=k; submit y order=k; reschedule x; wait for=100h; expire x gen=2; expire y", "x and=y", "xy", "yx",
		},
	} {
		for most := 1; most <= 5; most++ {
			for text, want := range map[string]string{
				expiredBackwards + test.before:            test.at7,
				"raise;" + expiredBackwards + test.before: test.at8,
				expiredBackwards + test.before + ";raise": test.at8,
			} {
				if got := finishReplay(t, story(t, text), test.selection, most); got != want {
					t.Errorf("%s in pages of %d: sent %s, want %s after %s", name, most, got, want, text)
				}
			}
		}
	}
}

func TestReplayRemembersPlaceBeyondRetention(t *testing.T) {
	s := story(t, `raise; install d; submit x order=k; submit y order=k; reschedule x; wait for=100h; expire x gen=2;
		expire y; control x op=x do=replay; cancel x; control y op=y do=replay; cancel y; trim d state=EXPIRED`)
	if got := finishReplay(t, s, "x and=y", 1); got != "yx" {
		t.Errorf("sent %s, want yx", got)
	}
}

func TestReplayRaisedHalfway(t *testing.T) {
	for selection, want := range map[string]string{"c and=(e,b,c,a)": "cabe", "d expired why=EXPIRE_AT": "eabc"} {
		s := story(t, expiredBackwards+"control "+selection+" do=replay max=1; raise")
		if got := finishReplay(t, s, selection, 1); got != want {
			t.Errorf("%s: sent %s, want %s", selection, got, want)
		}
	}
}

func TestReplayPagesInOneEntry(t *testing.T) {
	const page = "control a and=(b,c,e) do=replay max=2"
	for raise, want := range map[string]string{"": "acbe", "raise;": "abce"} {
		if got := deliverDue(t, story(t, raise+expiredBackwards+page+" + "+page+" step=2")); got != want {
			t.Errorf("%q: sent %s, want %s", raise, got, want)
		}
	}
}

func TestReplaySkipsWhatLeftItsFilter(t *testing.T) {
	s := story(t, "raise;"+expiredBackwards+"control d expired why=EXPIRE_AT allow_duplicate do=replay max=2")
	if o, _, err := query.GetOperation(s.State, "default", "op-1"); err != nil || o.Sorting() != 2 {
		t.Fatalf("sorting %d (%v), want 2", o.Sorting(), err)
	}
	play(t, s, "control e op=x do=replay; control c op=y do=purge")
	if got := finishReplay(t, s, "d expired why=EXPIRE_AT allow_duplicate", 2); got != "eab" {
		t.Errorf("sent %s, want eab", got)
	}
}

func TestCancelledReplayQueueIsTrimmed(t *testing.T) {
	const operations, queue = 0x14, 0x1c
	s := story(t, "raise;"+expiredBackwards+"control d expired why=EXPIRE_AT do=replay max=3; control d expired why=EXPIRE_AT do=replay end")
	for _, want := range [][2]int{{1, 3}, {1, 1}, {0, 0}} {
		if got := [2]int{keysOfKind(t, s.State, operations), keysOfKind(t, s.State, queue)}; got != want {
			t.Fatalf("operations and queued messages: %v, want %v", got, want)
		}
		play(t, s, "forget max=2")
	}
}

func TestRepinAndResolveKeepKeyOrder(t *testing.T) {
	for _, raise := range []string{"", "raise;"} {
		s := story(t, raise+`install d; submit x order=k; admit x; outcome x is=unknown;
			submit a order=k + submit b order=k + submit c order=k; install d;
			control d do=repin version=2 max=2; control c and=(x,a) op=x do=published`)
		if got := deliverDue(t, s); got != "abc" {
			t.Errorf("%q: sent %s, want abc", raise, got)
		}
	}
}

// TestLargeReplay names the most messages that an operation may, with and without keys, in a random order.
func TestLargeReplay(t *testing.T) {
	testscale.Check(t)
	s, rng := story(t, "raise; install d"), rand.New(rand.NewPCG(1, 2))
	step := &command.ControlStep{OperationID: "op", Namespace: "default", Action: record.ActionReplay, Max: 50}
	var submits, expires []command.Command
	for i := range record.MaxControlMessages {
		c := s.Submit("d", "x")
		c.OrderingKey = []string{"", "k", "k"}[i%3]
		submits, expires = append(submits, c), append(expires, &command.Expire{ID: c.ID, Generation: 1})
		step.Selection.Messages = append(step.Selection.Messages, c.ID)
	}
	rng.Shuffle(len(submits), func(i, j int) { submits[i], submits[j] = submits[j], submits[i] })
	run := func(cmds ...command.Command) command.Result {
		results, _, err := s.Apply(cmds...)
		if err != nil {
			t.Fatal(err)
		}
		return results[0]
	}
	run(submits...)
	play(t, s, "wait for=100h")
	run(expires...)
	var got, want []record.MessageID
	for _, c := range submits {
		if c := c.(*command.Submit); c.OrderingKey != "" {
			want = append(want, c.ID)
		}
	}
	for done := false; !done; {
		step.Step++
		r := run(step)
		if done = r.Operation.Done; len(r.Page) != int(step.Max) {
			t.Fatalf("page %d has %d messages, want %d", step.Step, len(r.Page), step.Max)
		}
		for _, it := range r.Page {
			got = append(got, it.Ref.ID)
		}
	}
	if len(got) != len(submits) || !slices.Equal(got[len(got)-len(want):], want) {
		t.Errorf("%d of %d were replayed, or the key is out of order", len(got), len(submits))
	}
}
