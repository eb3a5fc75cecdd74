package shard_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

// play applies script lines that must succeed and returns the last output. ";" separates entries, and "+" the commands
// of one entry.
func play(t *testing.T, s *shardtest.Script, text string) (out string) {
	t.Helper()
	for line := range strings.SplitSeq(text, ";") {
		var err error
		if line = strings.TrimSpace(line); strings.Contains(line, " + ") {
			out, err = s.Batch(strings.Split(line, " + ")...)
		} else if line != "" {
			out, err = s.Do(line)
		}
		if err != nil || out != "" && !strings.HasPrefix(out, "ok") && out[0] != '{' {
			t.Fatalf("%q: %s%v", line, out, err)
		}
	}
	return out
}

func story(t *testing.T, text string) *shardtest.Script {
	t.Helper()
	s := shardtest.NewScript()
	play(t, s, text)
	return s
}

func newest(t *testing.T, s *shardtest.Script, name string) query.GenerationView {
	t.Helper()
	v, err := query.GetMessage(s.State, s.ID(name), false)
	if err != nil || v == nil {
		t.Fatalf("message %s: %v, %v", name, v, err)
	}
	return v.Generations[len(v.Generations)-1]
}

// keysOfKind counts the keys that begin with a byte.
func keysOfKind(t *testing.T, r record.Reader, kind byte) (n int) {
	t.Helper()
	if err := r.Scan([]byte{kind}, []byte{kind + 1}, false, func(_, _ []byte) (bool, error) { n++; return true, nil }); err != nil {
		t.Fatal(err)
	}
	return n
}

func wantVersion(t *testing.T, r record.Reader, want uint32) {
	t.Helper()
	if got, err := record.ApplyVersion(r); err != nil || got != want {
		t.Errorf("apply version %d (%v), want %d", got, err, want)
	}
}

func TestRaiseVersion(t *testing.T) {
	wantVersion(t, shardtest.NewMem(), 7)
	s := story(t, "raise to=0; raise to=7")
	if !s.State.Equal(story(t, "tick").State) {
		t.Error("a raise to version 7 changed the state")
	}
	raise := &command.Entry{Commands: []command.Command{&command.RaiseVersion{To: 8}}}
	_, after, err := shard.Rehearse(s.State, shardtest.ShardNumber, shardtest.Incarnation, raise)
	if err != nil {
		t.Fatal(err)
	}
	wantVersion(t, after, 8)
	next, _ := restored(t, s.Shard, shardtest.Incarnation, 7, s.Index)
	wantVersion(t, next.State, 7)

	play(t, s, "raise to=8; restart")
	for _, line := range []string{"raise to=8", "raise to=7"} {
		if out := play(t, s, line); !strings.Contains(out, "deduplicated") {
			t.Errorf("%s: %s", line, out)
		}
	}
	next, _ = restored(t, s.Shard, shardtest.Incarnation, 7, s.Index)
	wantVersion(t, next.State, 8)
}

func TestRaiseAppliesToLaterCommandsOfItsEntry(t *testing.T) {
	s, line := story(t, "install d; submit a; admit a"), "outcome a is=published request_id=r"
	if out, _ := s.Clone().Batch(line, "raise"); !strings.Contains(out, "optional record field below") {
		t.Errorf("evidence details before the raise: %s", out)
	}
	play(t, s, "raise + "+line)
}

func TestNewerVersionStopsTheShard(t *testing.T) {
	s, newer := shardtest.NewShard(), uint32(rules.Newest)+1
	_, _, raise := s.Apply(&command.RaiseVersion{To: newer})
	if err := storeVersion(s.State, newer); err != nil {
		t.Fatal(err)
	}
	_, _, apply := s.Machine.ApplyEntry(s.State, &command.Entry{})
	_, read := record.ApplyVersion(s.State)
	_, check := check.Check(s.State)
	_, restore := (&shard.Restore{From: shardtest.Incarnation}).Step(shard.NewMachine(shardtest.ShardNumber, 7), s.State, &command.Entry{})
	for name, err := range map[string]error{"raise": raise, "apply": apply, "read": read, "check": check, "restore": restore} {
		if !errors.Is(err, record.ErrUnsupportedVersion) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
