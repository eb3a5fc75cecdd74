package logcodec

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// streamToLog encodes the commands of streams and subscriptions.
func streamToLog(c command.Command) (*logv1.Command, error) {
	m := &logv1.Command{}
	switch c := c.(type) {
	case *command.Lease:
		m.Kind = &logv1.Command_Lease{Lease: &logv1.Lease{
			Part:      partToLog(c.Part),
			Consumer:  c.Consumer,
			Count:     c.Count,
			MaxBytes:  c.MaxBytes,
			Token:     c.Token[:],
			Recall:    c.Recall,
			HeldSince: int64(c.HeldSince),
		}}
	case *command.Own:
		m.Kind = &logv1.Command_Own{Own: &logv1.Own{
			Part:     partToLog(c.Part),
			Token:    c.Token[:],
			Claim:    c.Claim,
			Consumer: c.Consumer,
			Fence:    c.Fence,
			Offset:   c.Offset,
			Release:  c.Release,
		}}
	case *command.Relay:
		m.Kind = &logv1.Command_Relay{Relay: relayToLog(c)}
	case *command.ForgetFates:
		v := &logv1.ForgetFates{Part: partToLog(c.Part), Lane: uint32(c.Lane), Through: c.Through}
		m.Kind = &logv1.Command_ForgetFates{ForgetFates: v}
	case *command.SaveRelay:
		v := &logv1.SaveRelay{Part: partToLog(c.Part), Term: c.Term, Through: c.Through, Local: c.Local}
		for _, u := range c.Cursors {
			v.Cursors = append(v.Cursors, &logv1.RelayProgress{
				Key:       u.Key,
				Seeks:     u.Seeks,
				Offset:    u.Offset,
				Following: u.Following,
				Blocked:   u.Blocked,
				Stopped:   u.Stopped,
			})
		}
		m.Kind = &logv1.Command_SaveRelay{SaveRelay: v}
	case *command.TrimEntries:
		m.Kind = &logv1.Command_TrimEntries{TrimEntries: trimToLog(c)}
	case *command.Withdraw:
		m.Kind = &logv1.Command_Withdraw{Withdraw: &logv1.Withdraw{
			Namespace:  c.Namespace,
			Order:      c.Order,
			EventTypes: c.EventTypes,
			After:      int64(c.After),
			Before:     int64(c.Before),
			Began:      int64(c.Began),
			ByCustomer: c.ByCustomer,
			Undo:       c.Undo,
		}}
	case *command.HoldEntries:
		hold := &logv1.HoldEntries{Duration: int64(c.For), Backup: c.Backup}
		m.Kind = &logv1.Command_HoldEntries{HoldEntries: hold}
	case *command.NoteConsumers:
		m.Kind = &logv1.Command_NoteConsumers{NoteConsumers: consumersToLog(c)}
	default:
		return nil, fmt.Errorf("%w: %T", ErrUnknown, c)
	}
	return m, nil
}

func partToLog(p record.Part) *logv1.Part {
	return &logv1.Part{Namespace: p.Namespace, Key: p.Key, Partition: p.Partition}
}

func entryToLog(m *logv1.StreamEntry, e *record.StreamEntry) *logv1.StreamEntry {
	*m = logv1.StreamEntry{
		Offset:         e.Offset,
		At:             int64(e.At),
		EventType:      e.EventType,
		Origin:         e.Origin,
		OrderingKey:    e.OrderingKey,
		IdempotencyKey: e.IdempotencyKey,
		ContentType:    e.ContentType,
		TraceParent:    e.TraceParent,
		TraceState:     e.TraceState,
		Attributes:     pairsToLog(record.CastAttributes[record.Attribute](e.Attributes)),
		Payload:        e.Payload,
		PayloadHash:    e.PayloadHash[:],
		ExpireAt:       int64(e.ExpireAt),
		Versions:       e.Versions,
		Repeated:       e.Repeated,
		Whole:          e.Whole,
		Parts:          record.PackParts(e.Parts),
		Originals:      []byte(e.Originals),
		OriginalAt:     int64(e.OriginalAt),
	}
	if !e.Given.IsZero() {
		m.Given = e.Given[:]
	}
	return m
}

// streamReader decodes the commands of streams and subscriptions. It keeps the first error in err, so that its methods
// can return plain values.
type streamReader struct{ err error }

func (r *streamReader) check(errs ...error) { r.err = cmp.Or(r.err, cmp.Or(errs...)) }

func streamFromLog(m *logv1.Command) (command.Command, error) {
	var r streamReader
	c := r.command(m)
	return c, r.err
}

func (r *streamReader) command(m *logv1.Command) command.Command {
	switch k := m.Kind.(type) {
	case *logv1.Command_Publish:
		return r.publish(&command.Publish{}, k.Publish)
	case *logv1.Command_Lease:
		v := k.Lease
		return &command.Lease{
			Part:      r.part(v, v.Part),
			Consumer:  v.Consumer,
			Count:     v.Count,
			MaxBytes:  v.MaxBytes,
			Token:     r.token(v.Token),
			Recall:    v.Recall,
			HeldSince: timeOf(v.HeldSince),
		}
	case *logv1.Command_Settle:
		return r.settle(&command.Settle{}, k.Settle)
	case *logv1.Command_Own:
		v := k.Own
		return &command.Own{
			Part:     r.part(v, v.Part),
			Token:    r.token(v.Token),
			Claim:    v.Claim,
			Consumer: v.Consumer,
			Fence:    v.Fence,
			Offset:   v.Offset,
			Release:  v.Release,
		}
	case *logv1.Command_Relay:
		return r.relay(k.Relay)
	case *logv1.Command_ForgetFates:
		v := k.ForgetFates
		return &command.ForgetFates{Part: r.part(v, v.Part), Lane: record.LaneID(v.Lane), Through: v.Through}
	case *logv1.Command_SaveRelay:
		v := k.SaveRelay
		c := &command.SaveRelay{Part: r.part(v, v.Part), Term: v.Term, Through: v.Through, Local: v.Local}
		for _, u := range v.Cursors {
			r.check(known(u))
			c.Cursors = append(c.Cursors, command.RelayProgress{
				Key:       u.Key,
				Seeks:     u.Seeks,
				Offset:    u.Offset,
				Following: u.Following,
				Blocked:   u.Blocked,
				Stopped:   u.Stopped,
			})
		}
		return c
	case *logv1.Command_TrimEntries:
		return r.trim(k.TrimEntries)
	case *logv1.Command_Withdraw:
		v := k.Withdraw
		r.check(known(v))
		return &command.Withdraw{
			Namespace:  v.Namespace,
			Order:      v.Order,
			EventTypes: v.EventTypes,
			After:      timeOf(v.After),
			Before:     timeOf(v.Before),
			Began:      timeOf(v.Began),
			ByCustomer: v.ByCustomer,
			Undo:       v.Undo,
		}
	case *logv1.Command_HoldEntries:
		r.check(known(k.HoldEntries))
		return &command.HoldEntries{For: duration(k.HoldEntries.Duration), Backup: k.HoldEntries.Backup}
	case *logv1.Command_NoteConsumers:
		return r.consumers(k.NoteConsumers)
	}
	r.check(fmt.Errorf("%w: %T", ErrUnknown, m.Kind))
	return nil
}

// part decodes a Part, and also checks the enclosing command for unknown fields.
func (r *streamReader) part(command proto.Message, m *logv1.Part) record.Part {
	r.check(known(command), known(m))
	return record.Part{Namespace: m.GetNamespace(), Key: m.GetKey(), Partition: m.GetPartition()}
}

func (r *streamReader) token(b []byte) (token record.Token) {
	copy(token[:], b)
	if len(b) != len(token) {
		r.check(fmt.Errorf("%w: token of %d bytes", ErrMalformed, len(b)))
	}
	return token
}

func (r *streamReader) entry(m *logv1.StreamEntry) record.StreamEntry {
	hash, errHash := hashOf(m.GetPayloadHash())
	attributes, err := pairsFromLog(m.GetAttributes())
	parts, errParts := record.UnpackParts(m.GetParts())
	r.check(known(m), errHash, err)
	var given stream.EventID
	if n := copy(given[:], m.GetGiven()); errParts != nil || n > 0 && len(m.GetGiven()) != len(given) {
		r.check(fmt.Errorf("%w: the versions or the ID of an entry", ErrMalformed))
	}
	return record.StreamEntry{
		Offset:         m.GetOffset(),
		At:             timeOf(m.GetAt()),
		OrderingKey:    m.GetOrderingKey(),
		IdempotencyKey: m.GetIdempotencyKey(),
		Labels: stream.Labels{
			EventType:  m.GetEventType(),
			Origin:     m.GetOrigin(),
			Attributes: record.CastAttributes[stream.Attribute](attributes),
			Versions:   m.GetVersions(),
			Whole:      m.GetWhole(),
			Parts:      parts,
		},
		ContentType:  m.GetContentType(),
		TraceParent:  m.GetTraceParent(),
		TraceState:   m.GetTraceState(),
		Payload:      m.GetPayload(),
		PayloadBytes: uint64(len(m.GetPayload())),
		PayloadHash:  hash,
		ExpireAt:     timeOf(m.GetExpireAt()),
		Repeated:     m.GetRepeated(),
		Given:        given,
		Originals:    stream.Originals(m.GetOriginals()),
		OriginalAt:   policy.Time(m.GetOriginalAt()),
	}
}

func (r *streamReader) settle(c *command.Settle, m *logv1.Settle) *command.Settle {
	r.check(known(m))
	if m.Verdict > uint32(command.VerdictExtend) {
		r.check(fmt.Errorf("%w: verdict %d", ErrUnknown, m.Verdict))
	}
	receipt, err := command.ReceiptFromBytes(m.Receipt)
	if err != nil {
		r.check(fmt.Errorf("%w: %w", ErrMalformed, err))
	}
	*c = command.Settle{
		Namespace: m.Namespace, Subscription: m.Subscription, Receipt: receipt, Verdict: command.Verdict(m.Verdict),
		Error: m.Error, Extension: duration(m.Extension), Delay: duration(m.Delay), HasDelay: m.HasDelay,
		FullError: m.FullError,
	}
	return c
}

func (r *streamReader) publish(c *command.Publish, v *logv1.Publish) *command.Publish {
	*c = command.Publish{
		Part:       r.part(v, v.Part),
		Entry:      r.entry(v.Entry),
		SubmitBy:   timeOf(v.SubmitBy),
		KeepKey:    duration(v.KeepKey),
		EpochLimit: v.EpochLimit,
		DeliverAt:  timeOf(v.DeliverAt),
	}
	return c
}

func trimToLog(c *command.TrimEntries) *logv1.TrimEntries {
	v := &logv1.TrimEntries{
		Part:        partToLog(c.Part),
		Revision:    c.Revision,
		Through:     c.Through,
		Overtake:    c.Overtake,
		OvertakeAll: c.OvertakeAll,
		Unused:      []byte(c.Unused),
		UnusedAfter: c.UnusedAfter,
		Free:        c.Free,
	}
	if !c.Expand.IsZero() {
		v.Expand = c.Expand[:]
	}
	return v
}

func (r *streamReader) trim(v *logv1.TrimEntries) *command.TrimEntries {
	c := &command.TrimEntries{
		Part:        r.part(v, v.Part),
		Revision:    v.Revision,
		Through:     v.Through,
		Overtake:    v.Overtake,
		OvertakeAll: v.OvertakeAll,
	}
	c.Unused = string(v.Unused)
	c.UnusedAfter = v.UnusedAfter
	c.Free = v.Free
	if len(v.Expand) > 0 {
		var err error
		c.Expand, err = record.IDFromBytes(v.Expand)
		r.check(err)
	}
	return c
}
