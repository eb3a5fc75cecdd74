package calls

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// pause is a time in which a namespace was surely paused or suspended.
type pause struct {
	from, until time.Time
	by          *exchange
}

type pauses []pause

// pausesOf returns the pauses of a namespace. Each lasts from when the driver saw it complete until a call began that
// may have lifted it.
func pausesOf(calls []*exchange, namespace string) (all pauses) {
	for _, x := range calls {
		watched, _ := x.last().(*sealanev1.WatchOperationResponse)
		op := watched.GetOperation()
		lifts := liftsOf(op, namespace)
		if lifts == nil || op.GetState() != sealanev1.OperationState_COMPLETED {
			continue
		}
		p := pause{from: x.ended, until: time.Now(), by: x}
		if grace := op.GetDeleteNamespace().GetGrace(); grace != nil {
			p.until = op.GetRegisteredAt().AsTime().Add(grace.AsDuration())
		}
		for _, other := range calls {
			afterwards := !other.ended.Before(op.GetRegisteredAt().AsTime())
			if afterwards && other.began.Before(p.until) && other.mayHaveActed() && lifts(other) {
				p.until = other.began
			}
		}
		all = append(all, p)
	}
	return all
}

// liftsOf returns the test for calls that can lift what an operation has stopped, or nil if it does not stop the namespace.
func liftsOf(op *sealanev1.Operation, namespace string) func(*exchange) bool {
	switch {
	case op.GetPauseCluster() != nil:
		return func(x *exchange) bool { return x.operation().GetResumeCluster() != nil }
	case op.GetPauseNamespace().GetNamespace() == namespace:
		return func(x *exchange) bool {
			return x.operation().GetResumeNamespace().GetNamespace() == namespace || x.deletes(namespace)
		}
	case op.GetDeleteNamespace().GetNamespace() == namespace && op.GetDeleteNamespace().GetGrace() != nil:
		return func(x *exchange) bool {
			reuses, _ := x.request.(*sealanev1.CreateNamespaceRequest)
			return x.operation().GetRestoreNamespace().GetNamespace() == namespace || reuses.GetName() == namespace
		}
	}
	return nil
}

func (x *exchange) deletes(namespace string) bool {
	call, _ := x.request.(*sealanev1.DeleteNamespaceRequest)
	return call.GetName() == namespace || x.operation().GetDeleteNamespace().GetNamespace() == namespace
}

// admissions describes the attempts and leases of a message that were admitted in a pause.
func (all pauses) admissions(m *sealanev1.Message) (problems []string) {
	for _, g := range m.GetGenerations() {
		for _, a := range g.GetAttempts() {
			problems = append(problems, all.check(a.GetAdmittedAt().AsTime(), 0, "an attempt was admitted")...)
		}
	}
	return problems
}

// arrivals describes the webhooks that were sent in a pause. It also covers the messages that are no longer kept.
func (all pauses) arrivals(webhooks []webhook) (problems []string) {
	for _, w := range webhooks {
		problems = append(problems, all.check(w.At, transit, w.ID+" arrived")...)
	}
	return problems
}

func (all pauses) check(at time.Time, slack time.Duration, what string) (problems []string) {
	for _, p := range all {
		if at.After(p.from.Add(slack)) && at.Before(p.until) {
			problems = append(problems, fmt.Sprintf("%s %s into the pause of %s", what, at.Sub(p.from), p.by))
		}
	}
	return problems
}

// possessions lists what a namespace has, apart from what time and deliveries change.
func (r *run) possessions(namespace string) (all []proto.Message) {
	keys, err := ask[*sealanev1.ListApiKeysResponse](r, "default", `{"namespace": %q}`, namespace)
	r.must(err)
	destinations, err := ask[*sealanev1.ListDestinationsResponse](r, namespace, `{}`)
	r.must(err)
	all = append(all, keys, destinations)
	streams, err := ask[*sealanev1.ListStreamsResponse](r, namespace, `{}`)
	r.must(err)
	for _, s := range streams.GetStreams() {
		all = append(all, &sealanev1.Stream{Name: s.GetName(), Version: s.GetVersion(), CreatedAt: s.GetCreatedAt()})
	}
	subscriptions, err := ask[*sealanev1.ListSubscriptionsResponse](r, namespace, `{}`)
	r.must(err)
	for _, s := range subscriptions.GetSubscriptions() {
		all = append(all, &sealanev1.Subscription{Name: s.GetName(), Version: s.GetVersion()})
	}
	return all
}

// undelivered returns the IDs of a namespace's messages that wait or have failed.
func (r *run) undelivered(namespace string) (ids []string) {
	page, err := ask[*sealanev1.ListMessagesResponse](r, namespace, `{"page_size": 1000, "consistency": "linearizable"}`)
	r.must(err)
	for _, m := range page.GetMessages() {
		switch m.GetState() {
		case sealanev1.GenerationState_DELIVERED, sealanev1.GenerationState_CANCELLED:
		default:
			ids = append(ids, m.GetId())
		}
	}
	return ids
}

// checkRestore deletes a namespace as the rounds have left it, waits for longer than any of its retentions, and restores
// it. It must lack nothing. An operator's pause keeps the restored namespace from changing before it is compared.
func (r *run) checkRestore(namespace string) {
	operate := func(kind string) {
		_, err := r.operate("default", kind, `{"namespace": %q}`, namespace)
		r.must(err)
	}
	r.must(r.playStep("default", storyStep{call: "ApplyPlatform", request: `{"platform": {"deletion_grace": "3600s"}}`}))
	operate("pause_namespace")
	operate("delete_namespace")
	r.t.Pause(2 * time.Second) // the attempts that were under way end
	had, messages := r.possessions(namespace), r.undelivered(namespace)
	r.t.Pause(70 * time.Second)
	operate("restore_namespace")
	r.t.Pause(time.Second)
	if has := r.possessions(namespace); !slices.EqualFunc(had, has, proto.Equal) {
		r.t.Errorf("%s had %v, and has %v after its restore", namespace, had, has)
	}
	for _, id := range messages {
		if _, err := ask[*sealanev1.GetMessageResponse](r, namespace, `{"id": %q}`, id); err != nil {
			r.t.Errorf("%s lacks %s after its restore: %v", namespace, id, err)
		}
	}
	operate("resume_namespace")
}
