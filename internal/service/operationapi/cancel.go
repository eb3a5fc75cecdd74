package operationapi

import (
	"context"
	"slices"
	"strings"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// cancelWork reads and validates the parameters of a cancel_messages operation.
func (s *Service) cancelWork(ctx context.Context, m *sealanev1.CreateOperationRequest, r *workReader) error {
	p, w := m.GetCancelMessages(), r.w
	r.TypePattern(r.field("event_type"), p.GetEventType())
	named := slices.DeleteFunc([]string{p.GetDestination(), p.GetSubscription(), p.GetStream()},
		func(name string) bool { return name == "" })
	switch {
	case sweepOf(m) != nil:
		r.noDestination(strings.Join(named, ""))
	case len(named) != 1:
		r.Fail(r.field("destination"), "or subscription or stream is required, and they exclude each other")
	case p.GetDestination() != "":
		r.Lanes(r.field("destination"), p.GetDestination())
	}
	if err := r.Err(); err != nil {
		return err
	}
	if err := s.findCancelled(ctx, p, w); err != nil {
		return err
	}
	// include_held is ignored for a consumer group, which always skips its unread entries, and for a filter on the
	// delivery time, which no held entry matches.
	w.IncludeHeld = p.GetIncludeHeld() && maySelectUnrelayed(w)
	switch {
	case w.Undo && (sweepOf(m) == nil || !includesGroups(w)):
		r.Fail(r.field("undo"), "needs the parameters of a withdrawal: all_destinations or all_namespaces, "+
			"include_held, and event_type, accepted_after or accepted_before")
	case w.Undo && (w.DryRun || m.GetConfirms() != ""):
		r.Fail(r.field("undo"), "excludes dry_run and confirms, because it changes no message")
	}
	if v := checkWork(*w); v != nil {
		r.Fail(r.field(v.Field), "%s", v.Text)
	}
	return r.Err()
}

// findCancelled sets the destination of a cancellation, which for a consumer group or a stream is
// the name of its lanes.
func (s *Service) findCancelled(ctx context.Context, p *sealanev1.CancelMessages, w *controlops.Work) error {
	if stream.IsKey(w.Destination) {
		return s.checkGroup(ctx, w)
	}
	if p.GetStream() != "" {
		d, err := s.definitions.Definition(ctx, catalog.Streams, w.Namespace, p.GetStream())
		if err == nil {
			w.Destination = d.Spec.Name
		}
		return err
	}
	if p.GetSubscription() == "" {
		return nil
	}
	const field = "cancel_messages.subscription"
	d, err := s.definitions.Definition(ctx, catalog.Subscriptions, w.Namespace, p.GetSubscription())
	switch {
	case err != nil:
		return err
	case d.Subscription.Type == stream.Push:
		return apierr.Invalid(field, "is of type push: its messages are those of destination %q",
			d.Subscription.Destination)
	case d.Subscription.Type != stream.Group:
		return apierr.Invalid(field, "is of type %s, which makes no messages; seek it instead", d.Subscription.Type)
	}
	w.Destination = d.Spec.Name
	return nil
}
