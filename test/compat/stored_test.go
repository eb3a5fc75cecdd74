package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestStoredData opens the committed data of every release.
func TestStoredData(t *testing.T) { testData(t, loadFixture) }

// TestFreshData has each release write its data again, so it also keeps the recorder working.
func TestFreshData(t *testing.T) {
	if !*recording {
		testscale.OnlyFull(t, "it builds every release")
	}
	testData(t, writeFixture)
}

func testData(t *testing.T, source func(t *testing.T, r release, form string) *fixture) {
	forEach(t, releases, func(t *testing.T, r release) {
		for _, form := range r.forms() {
			t.Run(form, func(t *testing.T) {
				// make test upgrades the killed directory and the backup of the last release, and make check those of all.
				leaveOlderToCheck(t, r)
				if form == stopped || form == archived {
					raiseOneLevel(t, r)
				}
				t.Parallel()
				current := currentBinary(t)
				cli := cmp.Or(preparedReleases[r].binary, current)
				f := source(t, r, form)
				if f.backup {
					checkRestoreCommand(t, f, current)
				}
				t.Run("held", func(t *testing.T) {
					raiseOneLevel(t, r)
					checkOpens(t, f, rules.Floor, cli, current)
				})
				t.Run("upgraded", func(t *testing.T) { checkOpens(t, f, rules.Newest, cli, current) })
			})
		}
	})
}

// checkRestoreCommand restores a backup as an operator does. The result is not opened, because it has today's date.
func checkRestoreCommand(t *testing.T, f *fixture, current program) {
	dir := t.TempDir()
	current.run(t, "backup", "verify", f.path("data"))
	current.run(t, "backup", "restore", f.path("data"), "--data-dir", dir, "--node-id", nodeID)
	current.verify(t, dir)
}

// checkOpens requires this build to find in the data what the release found, and to finish its work at an apply version.
// cli is the release's binary where that is built, and otherwise the current one.
func checkOpens(t *testing.T, f *fixture, version rules.Version, cli, current program) {
	s := session{fixture: f, t: t, program: cli, receiver: newReceiver(t)}
	s.receiver.heal()
	machine := s.prepareNode()
	cfg := &machine.Config
	cfg.HoldUpgrade = version < rules.Newest
	if unchecked := current.verify(t, cfg.DataDir).Unchecked; len(unchecked) > 0 {
		t.Errorf("verify has not checked %q", unchecked)
	}
	node := machine.Start()
	s = s.at(node.GRPCAddr())
	s.awaitState("unanswered", "UNCERTAIN")
	if f.version == rules.Version(rules.EventVersions) && version == rules.Newest { // its catalog has versions
		current.call(t, node.GRPCAddr(), "cluster", "upgrade", "--reason", "test")
	}
	testwait.NoError(t, "the apply version", func() error { return checkVersionAt(node.HTTPAddr(), f.shards(), version) })

	contents := s.contents()
	for name, want := range f.Contents {
		got := contents[name]
		joinSignatures(got, want)
		if !f.version.Has(rules.HeldLifetimes) {
			reword(got, wordsOf13)
			rewordPace(got, want)
			undoNewDefaults(got, want)
		}
		if !f.version.Has(rules.Pauses) {
			reword(got, wordsOf12)
		}
		if !f.version.Has(rules.History) {
			reword(got, wordsOf11)
		}
		if cli == current {
			dropNewFields(got, want)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%.40s is\n%v\nand with the released binary\n%v", name, got, want)
		}
	}
	if len(contents) != len(f.Contents) {
		t.Errorf("the test reads %d things and the fixture has %d: record it again", len(contents), len(f.Contents))
	}

	s.finishWork()
	if f.version.Has(rules.Pauses) {
		s.checkInferredForms()
	}
	s.applyWhatWasRead()
	must(t, checkVersionAt(node.HTTPAddr(), f.shards(), version))
	machine.Stop()
	if version == f.version {
		cli.verify(t, cfg.DataDir)
	} else {
		current.verify(t, cfg.DataDir)
	}
	if f.version.Has(rules.Streams) {
		s.checkAPIKeys(machine)
	}
}

// applyWhatWasRead requires that a destination gets a new version only if it changes, because waiting messages may
// follow a new version.
func (s session) applyWhatWasRead() {
	destinations := s.client.Destinations()
	list, err := destinations.ListDestinations(step(s.t), &sealanev1.ListDestinationsRequest{})
	must(s.t, err)
	if len(list.GetDestinations()) == 0 {
		s.t.Fatal("the fixture has no destinations")
	}
	for _, was := range list.GetDestinations() {
		out, err := destinations.ApplyDestination(step(s.t), &sealanev1.ApplyDestinationRequest{Name: was.Name, Destination: was})
		must(s.t, err)
		if out.GetUnchanged() {
			continue
		}
		got, err := destinations.GetDestination(step(s.t), &sealanev1.GetDestinationRequest{Name: was.Name})
		must(s.t, err)
		is := got.GetDestination()
		was.Version, was.CreatedAt, was.CreatedBy = is.Version, is.CreatedAt, is.CreatedBy
		if proto.Equal(is, was) {
			s.t.Errorf("version %d of %s is the same as the one before", is.Version, is.Name)
		}
	}
}

const (
	restored     = "The whole cluster is paused since it was restored from a backup."
	restoredIn13 = "The cluster was restored from a backup, and sends nothing until `sealane cluster resume --reason TEXT`."
	disabled     = "The destination was disabled after it kept failing: at the last try, the receiver answered 401."
)

// wordsOf13 maps the explanations of waiting messages to those of 0.13, which named only one stop.
var wordsOf13 = strings.NewReplacer(
	restored+" Delivery is paused.", restoredIn13,
	restored+" "+disabled, restoredIn13,
	restored, restoredIn13,
	"Delivery is paused.", "Delivery was paused by local. Nothing is sent until it is resumed.",
	disabled, "The destination was disabled after it kept failing. It is sent once the destination is recovered or resumed. "+
		"In its last finished attempt, the receiver answered 401.",
)

// wordsOf12 maps those of 0.13 to those of 0.12, which named error classes.
var wordsOf12 = strings.NewReplacer(
	"so its messages wait until one trial request succeeds", "so the circuit breaker holds its messages until a trial succeeds",
	"In its last finished attempt, the receiver answered 401", "The last attempt failed with HTTP_401",
	"It waits for its next attempt. In its last finished attempt, a consumer gave it back.",
	"Its last attempt failed with NACK, and it waits for the next one.",
	" In its last finished attempt, the connection was lost before an answer came.", "",
	"until `sealane cluster resume --reason TEXT`", "until it is resumed",
)

// wordsOf11 maps those of 0.12 to those of 0.11, which named the lane and no error.
var wordsOf11 = strings.NewReplacer(
	"The destination keeps failing, so", "Too many attempts have failed, so",
	" The last attempt failed with HTTP_401.", "",
	"holds its messages", "holds the lane's messages",
	"Delivery was paused by", "Its lane was paused by",
	". Nothing is sent until it is resumed.", ", and sends nothing until it is resumed.",
)

// reword gives a decoded message the explanation that a release gave for the same wait.
func reword(got any, words *strings.Replacer) {
	message, _ := got.(map[string]any)
	waiting, _ := message["waiting"].(map[string]any)
	if text, ok := waiting["explanation"].(string); ok {
		waiting["explanation"] = words.Replace(text)
	}
}

// rewordPace gives each decoded destination of a list the release's text on its retries, if both begin with the same
// sentence. That sentence has the attempts and the waits. The others explain fields that are compared themselves.
func rewordPace(got, released any) {
	list, _ := got.([]any)
	old, _ := released.([]any)
	for i := range min(len(list), len(old)) {
		is, _ := list[i].(map[string]any)
		was, _ := old[i].(map[string]any)
		text, _ := was["retry_pace"].(string)
		if schedule, _, found := strings.Cut(text, ". "); found && strings.HasPrefix(fmt.Sprint(is["retry_pace"]), schedule+". ") {
			is["retry_pace"] = text
		}
	}
}

// joinSignatures puts the actor and the reason of a decoded message's history where releases up to 0.14 had them, at the
// end of the detail. The CLI of such a release does not show the field reason.
func joinSignatures(got, released any) {
	message, _ := got.(map[string]any)
	old, _ := released.(map[string]any)
	history, _ := message["history"].([]any)
	before, _ := old["history"].([]any)
	for i := range min(len(history), len(before)) {
		is, was := history[i].(map[string]any), before[i].(map[string]any)
		rest, moved := strings.CutPrefix(fmt.Sprint(was["detail"]), fmt.Sprint(is["detail"], ": "))
		if !moved {
			continue
		}
		if actor, reason, _ := strings.Cut(rest, ": "); was["actor"] == "" && is["actor"] == actor {
			is["actor"], rest = "", reason
		}
		if reason, shown := is["reason"]; !shown || reason == rest {
			is["detail"] = was["detail"]
		}
	}
}

// undoNewDefaults takes back the two differences that version 14 makes in decoded JSON: a pause or a restore lifts or
// moves the deadline of a pending generation, and a destination that keeps its dead letters shows no retention for them.
func undoNewDefaults(got, released any) {
	switch got := got.(type) {
	case map[string]any:
		was, _ := released.(map[string]any)
		if was["deadline_reason"] == "LIFETIME" && was["deadline"] != nil && was["ended_at"] == nil {
			is, _ := time.Parse(time.RFC3339, fmt.Sprint(got["deadline"]))
			before, _ := time.Parse(time.RFC3339, fmt.Sprint(was["deadline"]))
			moved := is.Sub(before)
			if moved >= 27*24*time.Hour { // a customer's own hold ends after 30 days instead of 3
				moved -= 27 * 24 * time.Hour
			}
			if got["deadline"] == nil || moved >= 0 && moved < time.Hour {
				got["deadline"] = was["deadline"]
				got["deadline_reason"] = was["deadline_reason"]
			}
		}
		if old, _ := was["dead_letter"].(map[string]any); old["retention"] == "2592000s" && got["namespace"] == "default" {
			policy, _ := got["dead_letter"].(map[string]any)
			restored := map[string]any{"retention": old["retention"]}
			maps.Copy(restored, policy)
			got["dead_letter"] = restored
		}
		for name, value := range got {
			undoNewDefaults(value, was[name])
		}
	case []any:
		items, _ := released.([]any)
		for i := range min(len(got), len(items)) {
			undoNewDefaults(got[i], items[i])
		}
	}
}

// dropNewFields removes from decoded JSON the fields that the release did not print.
func dropNewFields(got, released any) {
	switch got := got.(type) {
	case map[string]any:
		fields, _ := released.(map[string]any)
		for name, value := range got {
			if was, ok := fields[name]; ok {
				dropNewFields(value, was)
			} else {
				delete(got, name)
			}
		}
	case []any:
		items, _ := released.([]any)
		for i := range min(len(got), len(items)) {
			dropNewFields(got[i], items[i])
		}
	}
}

// contents returns messages, dead letters and definitions as the CLI prints them.
func (s session) contents() map[string]any {
	all := map[string]any{}
	for payload, id := range s.IDs {
		if payload != "unanswered" { // its outcome has the time at which the data was opened
			all["message "+payload] = s.field("message", "message", "get", id, "--consistency", "linearizable")
		}
	}
	all["dead letters"] = s.field("dead_letters", "deadletter", "list")
	all["destinations"] = s.field("destinations", "destination", "list")
	if s.version.Has(rules.Streams) {
		all["namespaces"] = s.field("namespaces", "namespace", "list")
		all["API keys"] = s.field("api_keys", "api-key", "list", "--namespace", "acme")
		all["streams"] = s.field("streams", "stream", "list")
		all["entries"] = s.field("entries", "stream", "read", "events")
		for _, name := range []string{"workers", "projection", "push"} {
			all["subscription "+name] = s.subscription(name)
		}
	}
	if s.version.Has(rules.Endpoints) {
		s.addContentsOfVersion9(all)
	}
	if s.version.Has(rules.LocalEndpoints) {
		s.addContentsOfVersion10(all)
	}
	if s.version.Has(rules.Growth) {
		s.addContentsOfVersion11(all)
	}
	if s.version.Has(rules.History) {
		s.addContentsOfVersion12(all)
	}
	if s.version.Has(rules.Pauses) {
		s.addContentsOfVersion13(all)
	}
	if s.version.Has(rules.StableIDs) {
		s.addContentsOfVersion14(all)
	}
	return all
}

// field returns one field of what a command prints.
func (s session) field(name string, args ...string) any {
	var response map[string]any
	must(s.t, json.Unmarshal([]byte(s.cli(args...)), &response))
	if response[name] == nil {
		s.t.Fatalf("%v: no %s in %v", args, name, response)
	}
	return response[name]
}

// subscription omits the fields that depend on when the node is asked.
func (s session) subscription(name string) map[string]any {
	var subscription map[string]any
	must(s.t, json.Unmarshal([]byte(s.cli("subscription", "get", name)), &subscription))
	for _, field := range []string{
		"lag_seconds", "waiting", "status", "blocked", "consumer_count", "oldest_unsettled_seconds", "consumers", "status_reason",
	} {
		delete(subscription, field)
	}
	// Releases up to 0.13 showed the start of a push subscription even if it was the default.
	sources, ok := subscription["sources"].(map[string]any)
	if ok && subscription["start"] == "" && !s.version.Has(rules.StableIDs) {
		subscription["start"] = "beginning"
		sources["start"] = "built-in"
	}
	return subscription
}

// finishWork removes what holds the fixture's work back. Exactly the pending messages must arrive, each once.
func (s session) finishWork() {
	if s.backup {
		s.operate("cluster", "resume", "--wait")
	}
	s.awaitOpenCircuits("down", "archive")
	s.awaitExport("PENDING", true)
	s.checkKeyIsKnown()
	s.operate("lane", "reset", "down")
	s.operate("lane", "reset", "archive")
	s.operate("lane", "resume", "paused")
	s.operate("lane", "resume", "full")
	s.operate("uncertain", "resolve", "--all", "--verdict", "retry", "--wait")
	if s.backup {
		// A restore cancels open operations, because the old cluster may have finished them.
		s.awaitReplay("CANCELLED", 2)
		s.operate("deadletter", "replay", "--destination", "full", "--allow-duplicate", "--wait")
	} else {
		s.awaitReplay("COMPLETED", 4)
	}
	s.awaitExport("PUBLISHED", false)
	want := []string{"export"}
	if s.version.Has(rules.Streams) {
		s.finishVersion8()
		want = append(want, entries...)
	}
	if s.version.Has(rules.Endpoints) {
		want = append(want, s.finishVersion9()...)
	}
	if s.version.Has(rules.LocalEndpoints) {
		want = append(want, s.finishVersion10()...)
	}
	if s.version.Has(rules.Growth) {
		want = append(want, s.finishVersion11()...)
	}
	if s.version.Has(rules.History) {
		want = append(want, s.finishVersion12()...)
	}
	if s.version.Has(rules.Pauses) {
		want = append(want, s.finishVersion13()...)
	}
	if s.version.Has(rules.StableIDs) {
		want = append(want, s.finishVersion14()...)
	}
	for payload := range s.IDs {
		forReceiver := !strings.HasPrefix(payload, "broker ") && !strings.HasPrefix(payload, "group ")
		ended := slices.Contains([]string{"delivered", "rejected", "cancelled", "brief"}, payload)
		if forReceiver && !ended && !strings.HasPrefix(payload, "expired") {
			s.awaitState(payload, "DELIVERED")
			want = append(want, payload)
		}
	}
	slices.Sort(want)
	got := s.receiver.payloads()
	if !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		s.t.Errorf("the receiver got %.20q, want %.20q", got, want)
	}
	ordered := slices.DeleteFunc(got, func(p string) bool { return !strings.HasPrefix(p, "ordered") })
	if !slices.IsSorted(ordered) {
		s.t.Errorf("one ordering key arrived as %.20q", ordered)
	}
}

// checkKeyIsKnown submits a waiting message again. It sets no submit_by, which the CLI would take from today's date.
func (s session) checkKeyIsKnown() {
	const payload = "ordered 1"
	r, err := s.client.Delivery().Submit(step(s.t), &sealanev1.SubmitRequest{
		Destination: "paused", Payload: []byte(payload), IdempotencyKey: payload, OrderingKey: "k",
	})
	must(s.t, err)
	if r.GetMessageId() != s.IDs[payload] {
		s.t.Fatalf("%q was accepted as %s and again as %s", payload, s.IDs[payload], r.GetMessageId())
	}
	s.awaitState(payload, "SCHEDULED")
}
