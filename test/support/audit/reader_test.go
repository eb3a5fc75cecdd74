package audit

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Each case reads a message, changes it, and reads it again.
func TestReaderFindsWrongReads(t *testing.T) {
	for _, c := range []struct {
		want, position string
		change         func(*story)
	}{
		{"", "", func(*story) {}},
		{"", "0:20", func(*story) {}},
		{"was answered at 0:20", "0:21", func(*story) {}},
		{"not found", "", func(s *story) { s.unreadable = "msg_1" }},
		{"counts 3 attempts", "", func(s *story) { s.generation().AttemptsAdmitted = 3 }},
		{"taken back", "", func(s *story) { s.message().PossibleDuplicate = false }},
		{"then was gone", "", func(s *story) { s.message().Generations = nil }},
		{"2 attempts were read, and then 1", "", func(s *story) { s.attempts(published) }},
		{"had ended as DELIVERED", "", func(s *story) { s.setState(sealanev1.GenerationState_EXPIRED) }},
		{"was NOT_PUBLISHED and is UNKNOWN", "", func(s *story) { s.attempts(unknown, published) }},
	} {
		s, got := newStory(), ""
		s.attempts(notPublished, published)
		s.message().PossibleDuplicate = true
		r := &Reader{Timeout: time.Minute}
		r.Problem = func(format string, args ...any) { got += fmt.Sprintf(format+"\n", args...) }
		r.Saw(proto.CloneOf(s.message()))
		c.change(s)
		r.read(t.Context(), Node{Query: s}, "msg_1", c.position)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("want a problem with %q, got:\n%s", c.want, got)
		}
	}
}

// TestRegisterModel checks the register model against histories with known verdicts.
func TestRegisterModel(t *testing.T) {
	write := func(token int64, generation uint32, from, to int64) porcupine.Operation {
		made := registerState{generation: generation}
		return porcupine.Operation{Input: registerInput{true, token}, Output: made, Call: from, Return: to}
	}
	read := func(token int64, generation uint32, from, to int64) porcupine.Operation {
		return porcupine.Operation{Input: registerInput{}, Output: registerState{generation, token}, Call: from, Return: to}
	}
	cases := []struct {
		name string
		ops  []porcupine.Operation
		want bool
	}{
		{"written, then read", []porcupine.Operation{write(7, 2, 0, 1), read(7, 2, 2, 3)}, true},
		{"old read after a write", []porcupine.Operation{write(7, 2, 0, 1), read(0, 1, 2, 3)}, false},
		{"old read beside a write", []porcupine.Operation{write(7, 2, 0, 5), read(0, 1, 2, 3)}, true},
		{"back and forth", []porcupine.Operation{write(7, 2, 0, 9), read(7, 2, 1, 2), read(0, 1, 3, 4)}, false},
		{"an open write that took effect", []porcupine.Operation{write(7, 0, 0, never), read(0, 1, 1, 2), read(7, 2, 3, 4)}, true},
		{"an open write that did not", []porcupine.Operation{write(7, 0, 0, never), write(8, 2, 1, 2), read(8, 2, 3, 4)}, true},
		{"one generation for two writes", []porcupine.Operation{write(7, 2, 0, 1), write(8, 2, 2, 3)}, false},
	}
	for _, c := range cases {
		if got := porcupine.CheckOperations(registerModel, c.ops); got != c.want {
			t.Errorf("%s: linearizable %v, want %v", c.name, got, c.want)
		}
	}
}
