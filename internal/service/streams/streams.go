package streams

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/read"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Streams is the StreamService, apart from publishing.
type Streams struct {
	sealanev1.UnimplementedStreamServiceServer
	*service
}

// ApplyStream creates or changes a stream, and returns once its partitions take entries.
func (s *Streams) ApplyStream(
	ctx context.Context, m *sealanev1.ApplyStreamRequest,
) (*sealanev1.ApplyStreamResponse, error) {
	return AgainIfStale(ctx, s.groups.Control, func() (*sealanev1.ApplyStreamResponse, error) {
		return s.apply(ctx, m)
	})
}

func (s *Streams) apply(ctx context.Context, m *sealanev1.ApplyStreamRequest) (*sealanev1.ApplyStreamResponse, error) {
	given := cmp.Or(m.GetStream(), &sealanev1.Stream{})
	namespace := auth.NamespaceOf(ctx)
	t, err := s.targetOf(ctx, catalog.Streams, m.GetName(), given.GetName())
	if err != nil {
		return nil, err
	}
	spec, err := s.streamSpec(given, t.last, namespace, t.named.NextKey("", t.name))
	if err != nil {
		return nil, err
	}
	if err := mayReceiveNotifications(ctx, given); err != nil {
		return nil, err
	}
	accepted, lost, err := s.exposure(ctx, t, &spec, m.GetForce())
	if err == nil && !m.GetForce() {
		err = s.refuseUnread(ctx, t, &spec)
	}
	if err != nil {
		return nil, err
	}
	sooner, coded := s.shorterEntries(ctx, t.last, &spec).Split()
	cmd := &catalog.ApplyDestination{Namespace: namespace, Spec: spec, Accepted: accepted}
	v, changed, err := store(ctx, s.service, cmd, showStream)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ApplyStreamResponse{Name: t.name, Version: uint32(v.Version), Unchanged: !changed}
	out.CodedWarnings = coded
	if lost != "" {
		out.Warnings = []string{"force was given, so " + lost}
	}
	const all = sealanev1.Notifications_cluster
	if t.last != nil && showNotifications(t.last.Stream) != all && given.GetNotifications() == all {
		out.Warnings = append(out.Warnings, "notifications: whoever already reads this stream, such as a customer's "+
			"endpoint, now gets the notifications of all namespaces, with their private labels")
	}
	out.Warnings = slices.Concat(out.Warnings, sooner, droppedSettings(t.last, given, &spec),
		s.retentionWarnings(ctx, t.name, ""))
	return out, nil
}

// droppedSettings warns about the settings that an ApplyStream request removes by omitting them. That is easy to do for
// streams that were created with their namespace from the platform's defaults. last is nil for a new stream.
func droppedSettings(
	last *definitions.Definition, given *sealanev1.Stream, next *catalog.Destination,
) (warnings []string) {
	if last == nil {
		return nil
	}
	const leftOut = " was left out, and an apply replaces the whole definition: "
	if was := last.Stream.MaxAge; was > 0 && given.GetRetentionMaxAge() == nil &&
		!last.Stream.HasDefaultAge(last.Namespace) {
		warnings = append(warnings, "retention_max_age"+leftOut+"entries are no longer removed after "+was.String())
	}
	if was := last.Stream.Maxlen; was != nil && given.RetentionMaxlen == nil {
		warnings = append(warnings,
			fmt.Sprintf("retention_maxlen%sthe subscriptions decide, in place of %d", leftOut, *was))
	}
	if was := last.Stream.MaxBytes; was > 0 && given.GetMaxBytes() == 0 {
		warnings = append(warnings, fmt.Sprintf("max_bytes%sa partition is no longer full at %d bytes", leftOut, was))
	}
	if last.Stream.TrimSettled && given.GetWhenFull() == 0 {
		warnings = append(warnings, "when_full"+leftOut+"it is refuse, in place of trim_settled")
	}
	was, is := last.Spec.IdempotencyWindow, next.IdempotencyWindow
	if was != is && given.GetIdempotencyWindow() == nil {
		warnings = append(warnings, fmt.Sprintf("idempotency_window%sit is %s, in place of %s", leftOut, is, was))
	}
	if was := len(last.Stream.EventTypes); was > 0 && len(given.GetEventTypes()) == 0 {
		warnings = append(warnings, fmt.Sprintf("event_types%sthe %d that were declared are gone", leftOut, was))
	}
	if last.Stream.Notifications != "" && given.GetNotifications() == 0 {
		warnings = append(warnings, "notifications"+leftOut+"the stream no longer receives them")
	}
	return warnings
}

// exposure checks whether the next definition of a stream or subscription would remove unread entries, and refuses it
// if so. With force it accepts the definition, and lost describes the entries. It checks nothing for a new definition.
func (s *service) exposure(
	ctx context.Context, t target, next *catalog.Destination, force bool,
) (e catalog.Exposure, lost string, err error) {
	if t.last == nil {
		return e, "", nil
	}
	if e, err = catalog.ExposureOfApply(s.groups.ControlState(), t.last.Namespace, next); err != nil {
		return e, "", err
	}
	lost, err = Losses(ctx, s.reader, t.last, e)
	switch {
	case force:
		return e, lost, nil // with force, an unreadable shard only leaves the warning out
	case err == nil && lost != "":
		field := "retention_maxlen"
		if e.Group == "" {
			field = "retention_max_age"
		}
		err = apierr.FieldError(field,
			fmt.Errorf("%w: %s; force applies it all the same", catalog.ErrStreamInUse, lost))
	}
	return e, "", err
}

// GetStream returns a stream with its status.
func (s *Streams) GetStream(ctx context.Context, m *sealanev1.GetStreamRequest) (*sealanev1.GetStreamResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	d, err := s.find(ctx, catalog.Streams, m.GetName())
	if err != nil {
		return nil, err
	}
	return &sealanev1.GetStreamResponse{Stream: Describe(ctx, s.reader, (*Survey).Stream, d)[0]}, nil
}

// ListStreams lists streams by name.
func (s *Streams) ListStreams(
	ctx context.Context, m *sealanev1.ListStreamsRequest,
) (*sealanev1.ListStreamsResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	page, next, err := s.page(ctx, catalog.Streams, request.ListStreams, m, nil)
	if err != nil {
		return nil, err
	}
	return &sealanev1.ListStreamsResponse{
		Streams:       Describe(ctx, s.reader, (*Survey).Stream, page...),
		NextPageToken: next,
	}, nil
}

// DeleteStream deletes a stream by a control operation.
func (s *Streams) DeleteStream(
	ctx context.Context, m *sealanev1.DeleteStreamRequest,
) (*sealanev1.DeleteStreamResponse, error) {
	op, err := s.delete(ctx, m,
		&sealanev1.CreateOperationRequest{Parameters: &sealanev1.CreateOperationRequest_DeleteStream{
			DeleteStream: &sealanev1.DeleteStream{Stream: m.GetName(), Force: m.GetForce()},
		}})
	return &sealanev1.DeleteStreamResponse{Operation: op}, err
}
