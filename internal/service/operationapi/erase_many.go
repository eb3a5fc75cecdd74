package operationapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"google.golang.org/protobuf/proto"
)

// eraseManyWork reads the parameters of an erasure that has lists of IDs or an attribute.
func (s *Service) eraseManyWork(ctx context.Context, m *sealanev1.CreateOperationRequest, r *workReader) error {
	p := m.GetErase()
	events, messages := len(p.GetEventIds()), len(p.GetMessageIds())
	attribute := r.Attribute(r.field("attribute"), p.GetAttribute())
	switch {
	case p.GetStream()+p.GetEntryId() != "":
		r.Fail(r.field("stream"), "and entry_id exclude event_ids, message_ids and attribute, which cover all streams")
	case r.Err() == nil && attribute.Name != "" && attribute.Value == "": // most likely a variable that was not set
		r.Fail(r.field("attribute"), "has an empty value")
	case p.GetAttribute() != "" && events+messages > 0:
		r.Fail(r.field("attribute"), "excludes event_ids and message_ids")
	case events > command.MaxErasedEntries:
		r.Fail(r.field("event_ids"), "has %d ids, the limit is %d", events, command.MaxErasedEntries)
	case messages > controlops.MaxMessages:
		r.Fail(r.field("message_ids"), "has %d ids, the limit is %d", messages, controlops.MaxMessages)
	}
	if err := r.Err(); err != nil {
		return err
	}
	if err := s.groups.Control.Confirm(ctx); err != nil {
		return err
	}
	if p.GetAttribute() != "" {
		return s.find(ctx, m.GetOperationId(), proto.CloneOf(p), nil, r.w)
	}
	r.messages(p.GetMessageIds())
	if err := r.events(p.GetEventIds()); err != nil {
		return err
	}
	if err := s.replaceDelayed(ctx, r.w); err != nil {
		return err
	}
	streams, began, err := s.copyStreams(ctx, r.w.Namespace)
	if err != nil {
		return err
	}
	return s.findCopies(ctx, m, r.w, streams, began)
}

// warnOfAttribute warns of an erasure by a misspelt attribute, which finds nothing and so looks like a success.
func (s *Service) warnOfAttribute(p *sealanev1.Erase) []string {
	name, _, given := strings.Cut(p.GetAttribute(), "=")
	platform, err := s.definitions.Platform()
	if !given || err != nil {
		return nil
	}
	return platform.AttributeWarning("attribute", name)
}

// events reads the IDs of events, each of which may be of any stream that the namespace has or had.
func (r *workReader) events(ids []string) error {
	var streams []string
	for names, err := range catalog.Names(r.groups.ControlState(), r.w.Namespace, listBatchSize) {
		if err != nil {
			return err
		}
		for _, n := range names {
			if stream.IsStream(n.Name) {
				streams = append(streams, n.Name)
			}
		}
	}
	for i, text := range ids {
		id, ok := stream.ParseEventID(text)
		at := slices.IndexFunc(streams, func(key string) bool { return id.BelongsTo(r.w.Namespace, key) })
		if !ok || at < 0 {
			r.Fail(r.field(fmt.Sprintf("event_ids[%d]", i)), "is %q, which is no event ID of this namespace",
				request.Clipped(text))
			break
		}
		r.w.Entries = append(r.w.Entries, command.EntryToEraseOf(streams[at], id))
	}
	r.w.Entries = command.SortEntries(r.w.Entries)
	return r.Err()
}

// erasureResult says what an erasure covers and what it leaves. w has the operation's entries and messages.
func (s *Service) erasureResult(o *catalog.Operation, w *controlops.Work) (*sealanev1.ErasureResult, error) {
	out := &sealanev1.ErasureResult{Events: 1, Messages: w.Named, NextPageToken: w.NextPage}
	if w.ErasesMany() {
		out.Events = uint32(len(w.Entries))
	}
	// A shard has seen a message go into a stream behind the search, so the search must begin again.
	sawCopy := func(t catalog.OperationTarget) bool { return t.Result().Left().MoreToErase }
	if slices.ContainsFunc(o.Targets, sawCopy) {
		out.NextPageToken = searchPlace{}.token()
	}
	var err error
	out.ExportStreams, err = s.exportStreams(w.Namespace)
	return out, err
}
