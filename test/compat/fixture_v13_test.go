package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testreceiver"
)

const (
	// pausedCustomer is the namespace that an operator has paused.
	pausedCustomer = "Hooli"
	// deletedCustomer is the namespace that waits for the end of its deletion grace.
	deletedCustomer = "Soylent"
)

func (s session) defineVersion13() {
	s.applyDestinations("testdata/destinations_v13.yaml")
	s.applyPlatformWithGrace("10s")
	for _, name := range []string{pausedCustomer, deletedCustomer} {
		s.operate("namespace", "create", name)
		s.in(name).cli("stream", "apply", "events")
		s.in(name).applyDestinations("testdata/destinations_v13_customer.yaml")
	}
	s.in(pausedCustomer).cli("subscription", "apply", "workers", "--stream", "events", "--lifetime", "24h")
}

// applyPlatformWithGrace applies the definition of version 10 with a deletion grace and a default timeout.
func (s session) applyPlatformWithGrace(timeout string) {
	text, err := os.ReadFile("testdata/platform_v10.yaml")
	must(s.t, err)
	definition := strings.Replace(string(text), "timeout: 10s", "timeout: "+timeout, 1) + "deletion_grace: 7d\n"
	if s.version.Has(rules.EventVersions) {
		definition = strings.Replace(definition, "endpoint_defaults:", eventVersions+"endpoint_defaults:", 1)
	}
	file := filepath.Join(s.t.TempDir(), "platform.yaml")
	must(s.t, os.WriteFile(file, []byte(definition), 0o600))
	s.cli("platform", "apply", "-f", file)
}

// useVersion13 leaves messages that depend on the release's defaults, a paused customer and a deleted one.
func (s session) useVersion13() {
	s.submit("plain", "rejected plain", "DEAD_LETTERED")
	s.submit("slow-retry", "retried slowly", "RETRY_WAIT")
	for _, name := range []string{"moved", "weekly", "sqs"} {
		s.operate("lane", "pause", name, "--wait")
	}
	s.submit("weekly", "weekly", "SCHEDULED")
	s.submit("sqs", "broker sqs", "SCHEDULED")
	s.submit("moved", "pinned", "SCHEDULED")
	s.cli("destination", "update", "moved", "http.url=http://"+s.Receiver+"/moved")
	for _, payload := range []string{"rejected plain", "retried slowly"} {
		s.WebhookIDs[payload] = s.awaitRequest(payload).Header.Get("webhook-id")
	}

	s.in(pausedCustomer).leavePaused()
	s.in(deletedCustomer).leaveDeleted()
}

// leavePaused leaves the namespace paused, with a waiting event, a sweep that has cancelled another, a sweep that has
// recovered a dead letter, and a group that a seek has moved past both events.
func (s session) leavePaused() {
	s.cli("message", "submit", "recovered", "--payload", "rejected swept")
	s.awaitShared("recovered", "DEAD_LETTERED", "rejected swept")
	s.in("").operate("namespace", "pause", s.namespace)
	s.publishAs("notice", "while paused")
	s.publishAs("mistake", "withdrawn")
	s.awaitShared("own", "SCHEDULED", "while paused")
	s.awaitShared("inheriting", "SCHEDULED", "withdrawn")
	s.operate("subscription", "seek", "workers", "--to", "end", "--operation-id", "seek")
	s.operate("message", "cancel", "--all-destinations", "--event-type", "mistake", "--operation-id", "withdrawal",
		"--yes", "--wait")
	s.awaitShared("inheriting", "CANCELLED", "withdrawn")
	s.operate("recover", "--all-destinations", "--all", "--operation-id", "sweep", "--wait")
	s.awaitShared("recovered", "SCHEDULED", "rejected swept")
}

// leaveDeleted leaves the namespace in its deletion grace, with a waiting event.
func (s session) leaveDeleted() {
	s.operate("lane", "pause", "own", "--wait")
	s.publishAs("notice", "before deletion")
	s.awaitShared("own", "SCHEDULED", "before deletion")
	s.in("").operate("namespace", "delete", s.namespace, "--yes")
}

func (s session) addContentsOfVersion13(all map[string]any) {
	all["platform's deletion grace"] = s.field("deletion_grace", "platform", "get")
	s = s.in(pausedCustomer)
	all["paused customer's destinations"] = s.field("destinations", "destination", "list")
	all["paused customer's messages"] = s.field("messages", "message", "list")
	all["paused customer's group"] = s.subscription("workers")
	for _, id := range []string{"seek", "withdrawal", "sweep"} {
		all["progress of "+id] = s.field("progress", "operation", "get", id)
	}
}

// finishVersion13 requires the messages to go on as the release would have sent them. It returns the payloads that are
// delivered beside those of the fixture's own messages.
func (s session) finishVersion13() []string {
	s.operate("lane", "resume", "weekly")
	s.operate("lane", "resume", "moved")
	wantPath := "/former"
	if s.version.Has(rules.FollowTarget) {
		wantPath = "/moved"
	}
	if path := s.awaitRequest("pinned").Path; path != wantPath {
		s.t.Errorf("the message that waited while its URL changed went to %s, want %s", path, wantPath)
	}

	s.operate("recover", "slow-retry", "--message", s.IDs["retried slowly"], "--wait")
	if got, want := s.awaitRequest("retried slowly").Header.Get("webhook-id"), s.WebhookIDs["retried slowly"]; got != want {
		s.t.Errorf("the retry has the webhook-id %q, and the first attempt had %q", got, want)
	}
	// After a restore, the old cluster may have replayed the dead letter.
	s.operate("deadletter", "replay", "--destination", "plain", fmt.Sprint("--allow-duplicate=", s.backup), "--wait")

	s.in(pausedCustomer).resumePaused()
	s.in(pausedCustomer).checkOwnSetting()
	s.operate("namespace", "restore", deletedCustomer)
	s.in(deletedCustomer).operate("lane", "resume", "own")

	payloads := []string{"while paused", "rejected swept", "after the pause", "before deletion"}
	for _, payload := range payloads {
		s.awaitRequest(payload)
	}
	return payloads
}

// resumePaused lifts the pause, and reads the group from where the seek has left it.
func (s session) resumePaused() {
	s.awaitShared("own", "SCHEDULED", "while paused")
	s.in("").operate("namespace", "resume", s.namespace)
	s.publishAs("notice", "after the pause")
	s.read(&sealanev1.ReadRequest{Name: "workers", Count: 10}, "after the pause")
}

// checkOwnSetting requires a new default to reach only the endpoint that has not set the value itself.
func (s session) checkOwnSetting() {
	s.in("").applyPlatformWithGrace("20s")
	s.operate("platform", "apply-defaults", "--wait")
	for name, want := range map[string]time.Duration{"own": 10 * time.Second, "inheriting": 20 * time.Second} {
		r, err := s.client.Destinations().GetDestination(step(s.t), &sealanev1.GetDestinationRequest{Name: name})
		must(s.t, err)
		if got := r.GetDestination().GetHttp().GetTimeout().AsDuration(); got != want {
			s.t.Errorf("the endpoint %s has the timeout %v, want %v", name, got, want)
		}
	}
}

// awaitRequest returns the first request with a payload.
func (s session) awaitRequest(payload string) testreceiver.Request {
	s.t.Helper()
	s.await(fmt.Sprintf("a request with %q", payload), true, func() (any, error) {
		return slices.Contains(s.receiver.payloads(), payload), nil
	})
	return s.receiver.Requests()[s.receiver.forgotten+slices.Index(s.receiver.payloads(), payload)]
}
