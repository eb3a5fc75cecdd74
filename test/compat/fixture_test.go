package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testwait"
)

// largePayload is too large to be stored inside its message's record.
var largePayload = "ordered 3 " + strings.Repeat("x", 8<<10)

// fixture is data that a released binary has written, with what a test must know to go on with it. The exported fields
// are kept in fixture.json.
type fixture struct {
	Written  time.Time         // the clock of a node that opens the data begins here
	Receiver string            // the address that the webhooks name
	Kafka    string            // the address that the Kafka destination names
	IDs      map[string]string // of the messages, by payload
	Contents map[string]any    // what the release itself found when it opened the data

	Receipt    string // of the open lease on the third entry of "events"
	OwnerToken string // of the projection
	Disabled   string // the ID of the message that waits for the disabled destination

	WebhookIDs map[string]string // of the first attempts of some messages, by payload

	DelayedUntil time.Time // the deliver_at of the delayed publishes
	FirstOwner   time.Time // when a namespace's name still had the owner that was then deleted

	version rules.Version
	backup  bool   // the data must be restored; otherwise it is a data directory
	archive bool   // the backup is a location with a log archive
	dir     string // has fixture.json, the data, the keys, and the state of the Kafka broker
}

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

// session is a test that works on a fixture through one node.
type session struct {
	*fixture
	t         *testing.T
	program   program // the CLI
	address   string
	client    *client.Client
	namespace string // empty for the default
	receiver  *receiver
	kafka     *kfake.Cluster // nil at version 7
}

// at returns the session with another node.
func (s session) at(address string) session {
	c, err := client.Dial(address, client.Options{Static: true})
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, c.Close()) })
	s.address = address
	s.client = c
	return s
}

// in returns the session in another namespace.
func (s session) in(namespace string) session {
	s.namespace = namespace
	s.client = s.client.In(namespace)
	return s
}

// write gives a released node a message in every state, an open circuit, a held export, a half-done replay and an
// encrypted secret, and what later versions add. Nothing in it moves until an operator acts.
func (s session) write() {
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
	if s.version.Has(rules.Streams) {
		s.defineVersion8()
	}
	if s.version.Has(rules.Endpoints) {
		s.defineVersion9()
	}
	if s.version.Has(rules.LocalEndpoints) {
		s.defineVersion10()
	}
	if s.version.Has(rules.Growth) {
		s.defineVersion11()
	}
	if s.version.Has(rules.History) {
		s.defineVersion12()
	}
	if s.version.Has(rules.Pauses) {
		s.defineVersion13()
	}
	if s.version.Has(rules.StableIDs) {
		s.defineVersion14()
	}
	s.operate("cluster", "snapshot", "--wait") // what follows is only in the log when the node is killed

	if s.version.Has(rules.Streams) {
		s.useStream()
	}
	if s.version.Has(rules.Endpoints) {
		s.useVersion9()
	}
	if s.version.Has(rules.LocalEndpoints) {
		s.useVersion10()
	}
	if s.version.Has(rules.Growth) {
		s.useVersion11()
	}
	if s.version.Has(rules.History) {
		s.useVersion12()
	}
	if s.version.Has(rules.Pauses) {
		s.useVersion13()
	}
	if s.version.Has(rules.StableIDs) {
		s.useVersion14()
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
	s.awaitRequest("unanswered")
}

// applyDestinations applies a file after replacing $URL, $KAFKA and $SECRET in it.
func (s session) applyDestinations(file string) {
	encrypt := []string{"secret", "encrypt", "--cluster-key", s.path("cluster.keys")}
	if s.namespace != "" {
		encrypt = append(encrypt, "--namespace", s.namespace)
	}
	secret, err := s.program.output(step(s.t), signingSecret, encrypt...)
	must(s.t, err)
	s.applyWithSecret(file, secret)
}

func (s session) applyWithSecret(file, secret string) {
	template, err := os.ReadFile(file)
	must(s.t, err)
	filled := filepath.Join(s.t.TempDir(), "destinations.yaml")
	replacer := strings.NewReplacer("$URL", "http://"+s.Receiver, "$KAFKA", s.Kafka, "$SECRET", secret)
	must(s.t, os.WriteFile(filled, []byte(replacer.Replace(string(template))), 0o600))
	s.cli("destination", "apply", "-f", filled)
}

func (s session) cli(args ...string) string {
	s.t.Helper()
	if s.namespace != "" {
		args = append(args, "--namespace", s.namespace)
	}
	// From release 0.15 on, a script must confirm an erasure or a shorter retention.
	if s.version >= 15 && slices.ContainsFunc(args, mayRemove) {
		args = append(args, "--yes")
	}
	return s.program.call(s.t, s.address, append(args, "--output", "json")...)
}

func mayRemove(verb string) bool { return verb == "apply" || verb == "update" || verb == "erase" }

func (s session) operate(args ...string) {
	s.t.Helper()
	s.cli(append(args, "--reason", "test")...)
}

// submit submits a message, waits until it is in the state, and returns its ID.
func (s session) submit(destination, payload, state string, flags ...string) string {
	s.t.Helper()
	args := []string{"message", "submit", destination, "--payload", payload, "--idempotency-key", fmt.Sprintf("%.20s", payload)}
	var response struct {
		ID string `json:"message_id"`
	}
	must(s.t, json.Unmarshal([]byte(s.cli(append(args, flags...)...)), &response))
	s.IDs[payload] = response.ID
	s.awaitState(payload, state)
	return response.ID
}

func (s session) await(what string, want any, get func() (any, error)) {
	s.t.Helper()
	testwait.NoError(s.t, fmt.Sprintf("%.40s", what), func() error {
		got, err := get()
		if err == nil && got != want {
			err = fmt.Errorf("%v, want %v", got, want)
		}
		return err
	})
}

func (s session) awaitState(payload, state string) {
	s.t.Helper()
	s.await("message "+payload, state, func() (any, error) {
		r, err := s.client.Query().GetMessage(s.t.Context(), &sealanev1.GetMessageRequest{Id: s.IDs[payload]})
		return r.GetMessage().GetState().String(), err
	})
}

func (s session) awaitReplay(state string, applied int) {
	s.t.Helper()
	s.await("the replay", fmt.Sprint(state, " applied=", applied), func() (any, error) {
		r, err := s.client.Control().GetOperation(s.t.Context(), &sealanev1.GetOperationRequest{Id: "replay"})
		return fmt.Sprint(r.GetOperation().GetState(), " applied=", r.GetOperation().GetProgress().GetApplied()), err
	})
}

func (s session) awaitExport(state string, held bool) {
	s.t.Helper()
	s.await("the export", fmt.Sprint(state, " held=", held), func() (any, error) {
		r, err := s.client.Query().GetDeadLetter(s.t.Context(), &sealanev1.GetDeadLetterRequest{MessageId: s.IDs["rejected"]})
		return fmt.Sprint(r.GetDeadLetter().GetExport().GetState(), " held=", r.GetDeadLetter().GetHeld()), err
	})
}

func (s session) awaitOpenCircuits(destinations ...string) {
	s.t.Helper()
	for _, name := range destinations {
		s.await("an open circuit of "+name, true, func() (any, error) {
			r, err := s.client.Query().ListLanes(s.t.Context(), &sealanev1.ListLanesRequest{Destination: name})
			return slices.ContainsFunc(r.GetLanes(), func(l *sealanev1.Lane) bool {
				return len(l.GetTargets()) > 0 && l.GetTargets()[0].GetCircuit().GetPhase() == sealanev1.CircuitPhase_OPEN
			}), err
		})
	}
}
