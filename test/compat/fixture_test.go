package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
)

// largePayload is too large to be stored inside its message's record.
var largePayload = "ordered 3 " + strings.Repeat("x", 8<<10)

// fixture is data that the released binary has written. It is written anew in each run: stored files would name a
// fixed port, and their messages would expire after at most 366 days.
type fixture struct {
	version  rules.Version
	released program
	receiver *receiver
	flags    []string          // of every node that opens the data
	secret   string            // the signing secret, encrypted
	ids      map[string]string // of the messages, by payload
	v8       *version8         // nil at version 7
}

// session is a test that works on a fixture through one node, always with the released CLI.
type session struct {
	*fixture
	t       *testing.T
	cluster *robustness.Cluster
	node    *robustness.Member
}

func (f *fixture) session(t *testing.T, p program, flags ...string) session {
	c, node := newSingleNode(t, p, slices.Concat(f.flags, flags)...)
	return session{f, t, c, node}
}

// writeFixture returns a running released node with a message in every state, an open circuit, a held export, a
// half-done replay and an encrypted secret. From version 8 on it also holds a [version8].
// Nothing in it moves until an operator acts.
func writeFixture(t *testing.T, r release) session {
	released := r.binary(t)
	keys := filepath.Join(t.TempDir(), "cluster.keys")
	released.run(t, "secret", "new-key", keys)
	secret, err := released.output(t.Context(), signingSecret, "secret", "encrypt", "--cluster-key", keys)
	must(t, err)
	f := &fixture{
		version: r.version, released: released, receiver: newReceiver(t), secret: secret, ids: map[string]string{},
		flags: []string{"--cluster-key", keys, "--drain-timeout", "100ms"},
	}
	s := f.session(t, released)
	must(t, s.cluster.Start(step(t)))
	s.applyDestinations("testdata/destinations.yaml")

	s.submit("orders", "delivered", "DELIVERED", "--attribute", "tenant=a", "--content-type", "text/plain")
	s.submit("orders", "dropped", "UNCERTAIN")
	s.submit("orders", "rejected", "DEAD_LETTERED")
	s.submit("down", "blocked", "RETRY_WAIT")
	s.submit("paused", "retried", "RETRY_WAIT")
	s.operate("lane", "pause", "paused")
	s.submit("paused", "ordered 1", "SCHEDULED", "--ordering-key", "k")
	for i := range 4 {
		s.submit("full", fmt.Sprint("rejected ", i), "DEAD_LETTERED")
	}
	if r.version.Has(rules.Streams) {
		s.defineVersion8()
	}
	s.operate("cluster", "snapshot", "--wait") // what follows is only in the log when the node is killed

	if s.v8 != nil {
		s.useStream()
	}
	s.submit("paused", "expired", "EXPIRED", "--expire-at", "3s")
	s.cli("message", "cancel", s.submit("paused", "cancelled", "SCHEDULED"))
	s.cli("message", "reschedule", s.submit("paused", "superseded", "SCHEDULED"), "--deliver-at", "1s")
	s.submit("paused", "ordered 2", "SCHEDULED", "--ordering-key", "k")
	s.submit("paused", largePayload, "SCHEDULED", "--ordering-key", "k")
	s.operate("lane", "pause", "full")
	s.operate("deadletter", "replay", "--destination", "full", "--operation-id", "replay")
	s.awaitReplay("APPLYING", 2)
	s.awaitExport("PENDING", true)
	s.awaitOpenCircuits("down", "archive")
	s.awaitState("retried", "RETRY_WAIT")
	s.submit("orders", "unanswered", "IN_FLIGHT")
	s.await("the unanswered request", true, func() (any, error) {
		return slices.Contains(f.receiver.payloads(), "unanswered"), nil
	})
	return s
}

// applyDestinations applies a file after replacing $URL, $SECRET and the given pairs in it.
func (s session) applyDestinations(file string, pairs ...string) {
	template, err := os.ReadFile(file)
	must(s.t, err)
	definitions := strings.NewReplacer(append(pairs, "$URL", s.receiver.URL, "$SECRET", s.secret)...).Replace(string(template))
	_, err = s.released.output(step(s.t), definitions, "destination", "apply", "-f", "-", "--addr", s.node.Site.GRPC)
	must(s.t, err)
}

func (s session) cli(args ...string) string {
	s.t.Helper()
	return s.released.call(s.t, s.node, append(args, "--output", "json")...)
}

func (s session) operate(args ...string) {
	s.t.Helper()
	s.cli(append(args, "--reason", "test")...)
}

// submit submits a message, waits until it is in the state, and returns its ID. The same payload is the same message.
func (s session) submit(destination, payload, state string, flags ...string) string {
	s.t.Helper()
	args := []string{"message", "submit", destination, "--payload", payload, "--idempotency-key", fmt.Sprintf("%.20s", payload)}
	var response struct {
		ID string `json:"message_id"`
	}
	must(s.t, json.Unmarshal([]byte(s.cli(append(args, flags...)...)), &response))
	id := response.ID
	if first, ok := s.ids[payload]; ok && first != id {
		s.t.Fatalf("%q was accepted as %s and again as %s", payload, first, id)
	}
	s.ids[payload] = id
	s.awaitState(payload, state)
	return id
}

func (s session) await(what string, want any, get func() (any, error)) {
	s.t.Helper()
	eventually(s.t, func() error {
		got, err := get()
		if err == nil && got != want {
			err = fmt.Errorf("%.40s: %v, want %v", what, got, want)
		}
		return err
	})
}

func (s session) awaitState(payload, state string) {
	s.t.Helper()
	s.await("message "+payload, state, func() (any, error) {
		r, err := s.node.Query().GetMessage(s.t.Context(), &sealanev1.GetMessageRequest{Id: s.ids[payload]})
		return r.GetMessage().GetState().String(), err
	})
}

func (s session) awaitReplay(state string, applied int) {
	s.t.Helper()
	s.await("the replay", fmt.Sprint(state, " applied=", applied), func() (any, error) {
		r, err := s.node.Control().GetOperation(s.t.Context(), &sealanev1.GetOperationRequest{Id: "replay"})
		return fmt.Sprint(r.GetOperation().GetState(), " applied=", r.GetOperation().GetProgress().GetApplied()), err
	})
}

func (s session) awaitExport(state string, held bool) {
	s.t.Helper()
	s.await("the export", fmt.Sprint(state, " held=", held), func() (any, error) {
		r, err := s.node.Query().GetDeadLetter(s.t.Context(), &sealanev1.GetDeadLetterRequest{MessageId: s.ids["rejected"]})
		return fmt.Sprint(r.GetDeadLetter().GetExport().GetState(), " held=", r.GetDeadLetter().GetHeld()), err
	})
}

func (s session) awaitOpenCircuits(destinations ...string) {
	s.t.Helper()
	for _, name := range destinations {
		s.await("an open circuit of "+name, true, func() (any, error) {
			r, err := s.node.Query().ListLanes(s.t.Context(), &sealanev1.ListLanesRequest{Destination: name})
			return slices.ContainsFunc(r.GetLanes(), func(l *sealanev1.Lane) bool {
				return len(l.GetTargets()) > 0 && l.GetTargets()[0].GetCircuit().GetPhase() == sealanev1.CircuitPhase_OPEN
			}), err
		})
	}
}
