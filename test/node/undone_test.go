package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func (s *streamer) undoneChanges() (all []*sealanev1.UndoneChange) {
	s.t.Helper()
	for token := ""; ; {
		page := rest(s, &sealanev1.ListUndoneChangesResponse{}, "GET cluster/undone-changes?page_token="+token, "")
		all = append(all, page.Changes...)
		if token = page.NextPageToken; token == "" {
			return all
		}
	}
}

func (s *streamer) changeStates() (states []sealanev1.UndoneState_Value) {
	for _, c := range s.undoneChanges() {
		states = append(states, c.State)
	}
	return states
}

// incident is a cluster in which a mistake is made after a point, to which it is then restored.
type incident struct {
	*operator
	cluster *archived
	key     func(*server.Config)
	point   time.Time
}

const customerEndpoint = `{"profile":"customer","http":{"url":"https://example.test/right"},"subscribe":{"stream":"events"}}`

// newIncident starts a cluster with the customer acme, which has the stream events and the endpoint hook.
func newIncident(t *testnode.T) *incident {
	key := t.WithClusterKey()
	c := startArchived(t, 1, key)
	i := &incident{operator: &operator{c.through("n1")}, cluster: c, key: key}
	i.customer("acme", "")
	i.change("PUT destinations/hook", customerEndpoint)
	return i
}

// change makes a call for acme that must succeed.
func (o *operator) change(call, body string) {
	o.t.Helper()
	if !o.try("acme", call, body) {
		method, path, _ := strings.Cut(call, " ")
		_, answer := o.node().raw(o.t, method, "/v1/"+path, strings.NewReader(body), inNamespace("acme")...)
		o.t.Fatalf("%s %s: %s", call, body, answer)
	}
}

func (o *operator) endpoint(name string) *sealanev1.Destination {
	o.t.Helper()
	return rest(o.streamer, &sealanev1.Destination{}, "GET destinations/"+name, "", inNamespace("acme")...)
}

func (i *incident) markPoint() {
	i.cluster.awaitArchive("n1")
	i.t.Pause(10 * time.Second)
	i.point = time.Now()
	i.t.Pause(time.Second)
}

func (i *incident) restore() *operator {
	i.t.Helper()
	i.cluster.awaitArchive("n1")
	s, _ := i.cluster.restore(backup.Goal{Until: i.point}, i.key)
	return &operator{s}
}

// without restores the point, and repeats all changes but some.
func (i *incident) without(numbers string) *operator {
	i.t.Helper()
	restored := i.restore()
	op := restored.outcome(fmt.Sprintf(`"repeat_changes":{"leave_out":%q}`, numbers))
	if op.State != sealanev1.OperationState_COMPLETED {
		i.t.Fatal(op, restored.undoneChanges())
	}
	return restored
}

func TestLaterChangesDoNotBringAMistakeBack(t *testing.T) {
	t.Parallel()
	const defaults = `{"endpoint_defaults":{"http":{"timeout":"%ds"}},"deletion_grace":"%ds"}`
	for name, test := range map[string]func(*incident){
		"a wrong URL": func(i *incident) {
			i.markPoint()
			i.change("PATCH destinations/hook", `{"http":{"url":"https://example.test/wrong"}}`)
			i.change("POST destinations/hook:rotateSecret", `{"reason":"it has leaked"}`)
			i.change("PATCH destinations/hook", `{"labels":{"tier":"gold"},"subscribe":{"event_types":["paid"]}}`)
			i.change("PATCH destinations/hook", `{"switched_off":true}`)
			got, want := i.without("1").endpoint("hook"), i.endpoint("hook")
			want.GetHttp().Url = "https://example.test/right"
			i.equal("the target", got.GetHttp(), want.GetHttp())
			i.equal("the rest", []any{got.Labels, got.Subscribe, got.GetSwitchedOff(), got.SetByProfile},
				[]any{want.Labels, want.Subscribe, true, want.SetByProfile})
		},
		"a wrong secret": func(i *incident) {
			right := i.endpoint("hook").GetHttp().Signing
			i.markPoint()
			i.change("POST destinations/hook:rotateSecret", `{"reason":"by accident"}`)
			i.change("PATCH destinations/hook", `{"http":{"url":"https://example.test/new"}}`)
			got := i.without("1").endpoint("hook").GetHttp()
			i.equal("the URL and the secret", []any{got.Url, got.Signing}, []any{"https://example.test/new", right})
		},
		"a wrong secret before a right one": func(i *incident) {
			secrets := func(o *operator) *sealanev1.StandardWebhooks {
				return o.endpoint("hook").GetHttp().Signing.GetStandardWebhooks()
			}
			first := secrets(i.operator).Secret
			i.markPoint()
			i.change("POST destinations/hook:rotateSecret", `{"reason":"by accident"}`)
			i.t.Pause(time.Minute)
			i.change("POST destinations/hook:rotateSecret", `{"reason":"routine","force":true}`)
			got := secrets(i.without("1"))
			i.equal("the secrets", []any{got.Secret, got.PreviousSecret}, []any{secrets(i.operator).Secret, first})
		},
		"a short retention": func(i *incident) {
			i.markPoint()
			i.change("PUT streams/events?force=true", `{"retention_max_age":"60s"}`)
			i.change("PUT streams/events?force=true", `{"retention_max_age":"60s","max_bytes":1000000000}`)
			restored := i.without("1")
			listed := restored.undoneChanges()
			i.equal("the list", listed[0].Description+"; "+listed[1].Description,
				"stream events: retention_max_age; stream events: max_bytes")
			got := rest(restored.streamer, &sealanev1.Stream{}, "GET streams/events", "", inNamespace("acme")...)
			i.equal("the limits", []any{got.RetentionMaxAge.AsDuration(), got.MaxBytes}, []any{30 * 24 * time.Hour, 1000000000})
		},
		"few retries": func(i *incident) {
			const group = `{"stream":"events","type":"stream","max_retries":%d,"rate_per_second":%d}`
			i.change("PUT subscriptions/workers", fmt.Sprintf(group, 9, 5))
			i.markPoint()
			i.change("PUT subscriptions/workers", fmt.Sprintf(group, 1, 5))
			i.change("PUT subscriptions/workers", fmt.Sprintf(group, 1, 7))
			got := rest(i.without("1").streamer, &sealanev1.Subscription{}, "GET subscriptions/workers", "", inNamespace("acme")...)
			i.equal("the options", []any{got.GetMaxRetries(), got.GetRatePerSecond()}, "[9 7]")
		},
		"wrong defaults": func(i *incident) {
			i.put("platform", fmt.Sprintf(defaults, 20, 3600))
			i.markPoint()
			i.put("platform", fmt.Sprintf(defaults, 1, 3600))
			i.change("PUT destinations/second", customerEndpoint)
			i.put("platform", fmt.Sprintf(defaults, 1, 7200))
			i.operate(`"apply_endpoint_defaults":{"all_namespaces":true}`)
			restored := i.without("1")
			for _, name := range []string{"hook", "second"} {
				got := restored.endpoint(name).GetHttp()
				i.equal(name, []any{got.Timeout.AsDuration(), got.Signing}, []any{"20s", i.endpoint(name).GetHttp().Signing})
			}
			i.equal("the grace", rest(restored.streamer, &sealanev1.Platform{}, "GET platform", "").DeletionGrace.AsDuration(), "2h0m0s")
		},
		"a rollout": func(i *incident) {
			i.put("platform", fmt.Sprintf(defaults, 1, 3600))
			i.markPoint()
			i.operate(`"apply_endpoint_defaults":{"all_namespaces":true}`)
			restored := i.without("1")
			i.equal("the states", restored.changeStates(), "[LEFT_OUT LEFT_OUT]")
			i.equal("the timeout", restored.endpoint("hook").GetHttp().Timeout.AsDuration(), "15s")
		},
		"a stream that was deleted and made again": func(i *incident) {
			i.publish("events", "kept", inNamespace("acme")...)
			i.markPoint()
			i.run("acme", `"delete_stream":{"stream":"events","force":true}`)
			i.change("PUT streams/events", `{}`)
			i.change("PUT subscriptions/workers", `{"stream":"events","type":"stream"}`)
			i.change("PUT destinations/second", customerEndpoint)
			i.run("acme", `"seek":{"subscription":"workers","to":"beginning"}`)
			restored := i.without("1")
			i.equal("the states", restored.changeStates(), "[LEFT_OUT REPEATED REPEATED REPEATED REPEATED]")
			i.equal("the entry is stored", restored.stores("kept"), true)
			i.equal("the secret", restored.endpoint("second").GetHttp().Signing, i.endpoint("second").GetHttp().Signing)
		},
		"a deletion whose grace has ended": func(i *incident) {
			i.put("platform", `{"deletion_grace":"120s"}`)
			i.markPoint()
			i.deleteNamespace("acme", "")
			i.t.Pause(5 * time.Minute)
			restored := i.without("1")
			i.equal("the states", restored.changeStates(), "[LEFT_OUT LEFT_OUT]")
			i.equal("the URL", restored.endpoint("hook").GetHttp().Url, "https://example.test/right")
		},
		"a deletion before the name's next owner": func(i *incident) {
			i.markPoint()
			i.t.Pause(3 * time.Minute) // a deletion waits for the first backup
			i.operate(`"delete_namespace":{"namespace":"acme","now":true}`)
			i.customer("acme", "")
			i.applyURL("acme", "hook", "https://example.test/stranger")
			i.newKey("acme", "stranger", "admin")
			restored := i.restore()
			stopped := restored.outcome(`"repeat_changes":{"leave_out":"1"}`)
			i.equal("the state", stopped.State, sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING)
			i.contains("the reason", stopped.Error.GetMessage(), `change 2 cannot be repeated`)
			restored.refused("POST operations", operationBody(`"resume_cluster":{}`), "CHANGES_UNDONE", "4 of the 5")
			restored.operate(`"repeat_changes":{"leave_out":"2"}`)
			i.equal("the states", restored.changeStates(), "["+strings.Repeat("LEFT_OUT ", 4)+"LEFT_OUT]")
			i.equal("the URL", restored.endpoint("hook").GetHttp().Url, "https://example.test/right")
			restored.operate(`"resume_cluster":{}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnode.Simulate(t, func(t *testnode.T) { test(newIncident(t)) })
		})
	}
}

func TestRepeatedChangesActOnTheRestoredMessagesOnly(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		i, r := newIncident(t), newReceiver(t)
		for _, name := range []string{"reminders", "bulk", "gone"} {
			i.put("destinations/"+name, fmt.Sprintf(`{"http":{"url":"%s/%s"}}`, r.URL, name))
		}
		i.put("streams/later", `{}`)
		i.push("later", r.URL, "", `"stream":"later"`)
		in := func(d time.Duration) string { return time.Now().Add(d).UTC().Format(time.RFC3339) }
		soon := []string{"Sealane-Deliver-At", in(time.Minute)}
		cancelled, moved := i.submitTo("reminders", "cancelled", soon...), i.submitTo("reminders", "moved", soon...)
		i.submitTo("reminders", "kept", soon...)
		i.submitTo("bulk", "cancelled", soon...)
		i.submitTo("gone", "purged", soon...)
		event := i.publish("later", "cancelled", soon...)
		i.publish("later", "kept", soon...)
		i.markPoint()

		lost := i.submitTo("reminders", "lost", soon...)
		for _, id := range []string{cancelled.MessageId, event.EventId, lost.MessageId} {
			rest(i.streamer, &sealanev1.CancelResponse{}, "POST messages/"+id+":cancel", `{}`)
		}
		rest(i.streamer, &sealanev1.RescheduleResponse{}, "POST messages/"+moved.MessageId+":reschedule",
			fmt.Sprintf(`{"request_id":"a","deliver_at":%q}`, in(6*time.Minute)))
		i.operate(`"cancel_messages":{"destination":"bulk"}`)
		i.deleteDestination("", "gone")
		i.operate(`"purge":{"filter":{"destination":"gone"}}`)
		t.Pause(2 * time.Minute)
		i.cluster.awaitArchive("n1")
		sent := len(r.requests())

		restored := i.restore()
		i.cluster.destroy()
		restored.submitTo("bulk", "new")
		restored.operate(`"repeat_changes":{}`)
		i.equal("the purged content is stored", restored.stores("purged"), false)
		restored.operate(`"resume_cluster":{}`)
		t.Pause(time.Minute)
		var arrived []string
		for _, request := range r.requests()[sent:] {
			arrived = append(arrived, string(request.body))
		}
		slices.Sort(arrived)
		i.equal("what has arrived", arrived, "[kept kept new]")
		t.Pause(4 * time.Minute)
		i.equal("the last reminder", r.bodies("/reminders"), "[kept kept moved]")
	})
}

func TestACancelledOperationIsNotRepeated(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		i := newIncident(t)
		ids := i.cluster.send("n1", 200)
		i.markPoint()
		const slow = `{"operation_id":"oops","reason":"test","cancel_messages":{"destination":"d","rate_per_second":4}}`
		rest(i.streamer, &sealanev1.Operation{}, "POST operations", slow)
		i.operate(`"cancel_operation":{"operation_id":"oops"}`)
		restored := i.restore()
		restored.operate(`"resume_cluster":{}`)
		i.equal("the messages", restored.states("d"), map[string]int{"SCHEDULED": len(ids)})
	})
}

func TestTheNewestPointFinishesWhatWasUnderWay(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		i := newIncident(t)
		ids := i.cluster.send("n1", 200)
		const slow = `{"operation_id":"stop","reason":"test","cancel_messages":{"destination":"d","rate_per_second":4}}`
		rest(i.streamer, &sealanev1.Operation{}, "POST operations", slow)
		t.Pause(10 * time.Second)
		i.cluster.destroy()
		restored, report := i.cluster.restore(backup.Goal{}, i.key)
		i.equal("the undone changes", []any{report.Later.Summary(), report.Later.Automatic}, "[1 cancellation true]")
		t.Pause(time.Minute)
		restored.operate(`"resume_cluster":{}`)
		i.equal("the messages", restored.states("d"), map[string]int{"CANCELLED": len(ids)})
		listed := rest(restored, &sealanev1.ListOperationsResponse{}, "GET operations?kind=cancel_messages", "").Operations
		i.equal("the repeat", restored.awaitEnd(listed[0].OperationId).State, sealanev1.OperationState_COMPLETED)
	})
}

func TestRepeatingSurvivesAKillAndASecondRestore(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		i := newIncident(t)
		ids := i.cluster.send("n1", 120)
		i.markPoint()
		i.change("PATCH destinations/hook", `{"http":{"url":"https://example.test/wrong"}}`)
		i.change("POST destinations/hook:rotateSecret", `{"reason":"test"}`)
		i.operate(`"cancel_messages":{"destination":"d","rate_per_second":4}`)
		i.operate(`"pause_cluster":{}`)
		i.change("PATCH destinations/hook", `{"description":"last"}`)
		i.cluster.awaitArchive("n1")

		m, _ := t.RestoreTo(i.cluster.Path, backup.Goal{Until: i.point}, "new", i.key)
		first := newStreamer(t, m.Start())
		const repeat = `{"operation_id":"repeat","reason":"test","repeat_changes":{"leave_out":"%d"}}`
		rest(first, &sealanev1.Operation{}, "POST operations", fmt.Sprintf(repeat, 1))
		first.refused("POST operations", fmt.Sprintf(repeat, 5), "OPERATION_CONFLICT", "")
		t.Pause(5 * time.Second)
		m.Sever()
		m.Stop()
		first = newStreamer(t, m.Start())
		t.Pause(5 * time.Second)
		first.equal("halfway", first.changeStates(), "[LEFT_OUT REPEATED WAITING WAITING WAITING]")
		first.refused("POST operations", operationBody(`"repeat_changes":{"leave_out":"2"}`), "INVALID_REQUEST", "has been repeated")
		first.refused("POST operations", operationBody(`"repeat_changes":{"leave_out":"5-6"}`), "INVALID_REQUEST", "names 6")
		m, report := t.Restore(t.Backup(first.node().cluster), "newer", i.key)
		i.contains("the warning", report.Later.Unknown[0], "without a log archive")
		second := newStreamer(t, m.Start())
		second.refused("POST operations", operationBody(`"resume_cluster":{}`), "CHANGES_UNDONE", "3 of the 5")
		second.operate(`"repeat_changes":{}`)

		for _, s := range []*streamer{first, second} {
			s.equal("the states", s.changeStates(), "[LEFT_OUT REPEATED REPEATED REPEATED REPEATED]")
			s.equal("the messages", s.states("d"), map[string]int{"CANCELLED": len(ids)})
			got := (&operator{s}).endpoint("hook")
			s.equal("the endpoint", []any{got.GetHttp().Url, got.GetDescription(), got.GetHttp().Signing},
				[]any{"https://example.test/right", "last", i.endpoint("hook").GetHttp().Signing})
			s.operate(`"resume_cluster":{}`)
			s.equal("the operator's pause", rest(s, &sealanev1.Cluster{}, "GET cluster", "").PausedByOperator, true)
			s.refused("POST operations", operationBody(`"repeat_changes":{}`), "CLUSTER_NOT_PAUSED", "before its resume")
		}
	})
}

func TestUndoneChangesAreForgotten(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		i := newIncident(t)
		i.markPoint()
		i.change("POST destinations/hook:rotateSecret", `{"reason":"test"}`)
		i.cluster.awaitArchive("n1")
		i.cluster.destroy()
		m, _ := t.RestoreTo(i.cluster.Path, backup.Goal{Until: i.point}, "new", i.key)
		s := newStreamer(t, m.Start())
		s.operate(`"repeat_changes":{}`)
		s.operate(`"resume_cluster":{}`)
		for _, step := range []struct {
			after time.Duration
			want  int
		}{{catalog.UndoneKept - 3*time.Hour, 1}, {2 * time.Hour, 0}} {
			m.Stop()
			t.Pause(step.after)
			s = newStreamer(t, m.Start())
			t.Pause(61 * time.Minute)
			s.equal("the changes", len(s.undoneChanges()), step.want)
		}
	})
}

func TestWhatWasTriedInAPracticeIsNoLaterChange(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		i := newIncident(t)
		i.markPoint()
		practice, _ := i.cluster.restore(backup.Goal{}, i.key, i.cluster.Continuous)
		practice.operate(`"resume_cluster":{}`)
		t.Pause(time.Minute)
		practice.deleteNamespace("acme", "")
		t.Pause(time.Minute)
		i.change("POST destinations/hook:rotateSecret", `{"reason":"test"}`)
		i.cluster.awaitArchive("n1")
		live := rest(i.streamer, &sealanev1.Cluster{}, "GET cluster", "").Incarnation
		_, report := i.cluster.restore(backup.Goal{Cluster: live, Until: i.point}, i.key)
		i.equal("the changes", rowsOf(report.Later), "[change acme destination hook: new secret]")
	})
}
