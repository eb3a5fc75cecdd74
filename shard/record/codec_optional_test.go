package record

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/stream"
)

// extendedCodecs are samples with every optional field of version 8. They join the golden, damage and fuzz tests of all
// records.
func extendedCodecs() []recordCodec {
	details := func(v string) Details { return NewDetails(Attribute{"id", v}) }
	m, g, l, x, o := fullMessage(), fullGeneration(), fullLane(), fullExport(), fullOperation()
	m.Place, m.TraceState, m.Headers = "place", "a=b", []Attribute{{"ce-id", "1"}}
	g.Newest.Outcome.Evidence.Body, g.Newest.Outcome.Evidence.DurationMicros = "body", 300
	g.Newest.Resolutions[0].Evidence.Details = details("second evidence only")
	l.LastDropped, l.Targets[1].Counted, l.Targets[1].Uses = 3, true, 4
	x.Last.Outcome.Evidence.Details, x.Late.Outcome.Evidence.Details = details("last"), details("late")
	o.Queued, o.Selected = 300, true
	a, d, target := fullAttempt(), fullDestination(), &l.Targets[0]
	a.CredentialsVersion, a.FailedAlone, a.Checkpoint = 300, true, "3 1042"
	d.Retry.Preset, d.Circuit.OnServerErrors, d.Circuit.Adaptive = 1, true, true
	g.Refused, g.LifetimeFromHead, g.MayArriveAgain = true, true, true
	target.Circuit.OutageSince, target.Circuit.SlowOpenings, target.Circuit.Indefinite = 5, 6, true
	target.LastPublished, target.WakeIndex, target.WakeCursor = 7, 8, "cursor"
	m.Source, a.Lease, g.AckedLate = fullSource(), &LeaseInfo{
		Consumer: "ada", Term: 9,
	}, true
	samples := map[string]any{
		"message": m, "generation": g, "lane": l, "export": x, "operation": o, "attempt": a, "destination": d,
		"meta": &ShardMeta{
			Clock: -1, NextLane: 2, Submitted: 300, Contradictions: 4,
			Version: 8, Partitions: 5,
		},
	}
	head := &OrderHead{Ref: Ref{goldenID, 2}, AfterUnknown: true, CauseState: CauseOpen, Cause: Ref{goldenID, 1}}
	codecs := []recordCodec{
		codecOf("order head", head, func(h *OrderHead) { *h = *head }, EncodeOrderHead, DecodeOrderHead),
	}
	for _, c := range plainCodecs {
		if c.full = samples[c.name]; c.full != nil {
			c.name = "extended " + c.name
			codecs = append(codecs, c)
		}
	}
	return codecs
}

func TestOptionalFieldsRoundTrip(t *testing.T) {
	for _, c := range slices.Concat(extendedCodecs(), version9Codecs(), version10Codecs()) {
		b := c.encode(c.full)
		if got, err := c.decode(b); err != nil || !reflect.DeepEqual(got, c.full) {
			t.Errorf("%s: %v\ngot  %+v\nwant %+v", c.name, err, got, c.full)
		}
	}
}

func TestUnknownTagIsRefused(t *testing.T) {
	for _, c := range plainCodecs {
		e := Encoder{B: c.encode(c.full)}
		e.Optional(999, []byte("new"))
		if _, err := c.decode(e.B); !errors.Is(err, ErrCorrupt) ||
			!strings.Contains(err.Error(), "optional field 999") {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// The first byte is how a transaction tells that version 7 cannot read a record.
func TestOptionalFieldsAreFlagged(t *testing.T) {
	for _, c := range extendedCodecs() {
		if first := c.encode(c.full)[0]; first != RecordVersion|HasOptional {
			t.Errorf("%s begins with %#x", c.name, first)
		}
	}
}

// FuzzOptionalFields checks that the reader accepts only the bytes that the writer makes.
func FuzzOptionalFields(f *testing.F) {
	for _, list := range [][]byte{
		{1, 0, 1, 8, 2, 0, 1, 'a', 2, 1, 1, 'b'},
		{},                         // empty list
		{2, 0, 0},                  // empty value
		{1, 0, 1, 0},               // zero
		{1, 0, 2, 0x88, 0},         // padded number
		{0x81, 0, 0, 1, 8},         // padded tag
		{1, 0, 1, 8, 1, 0, 1, 8},   // repeated
		{2, 0, 1, 'a', 1, 0, 1, 8}, // out of order
		{2, 5, 1, 'a'},             // offset beyond the record
		{2, 0, 0xff, 0x7f},         // length beyond the record
	} {
		f.Add(slices.Concat([]byte{RecordVersion | HasOptional}, list, []byte{0, 'x'}))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		d, e := OpenRecord("sample", b), NewRecord(0)
		e.optionalUint(1, d.optionalUint(1, 1000))
		e.Optional(2, d.Optional(2))
		e.byte(d.byte())
		e.Optional(2, d.Optional(2))
		if d.Finish() == nil && !bytes.Equal(e.B, b) {
			t.Fatalf("accepted %x, which is written as %x", b, e.B)
		}
	})
}

// version9Codecs add the optional fields of version 9 to the extended samples.
func version9Codecs() (codecs []recordCodec) {
	for _, c := range extendedCodecs() {
		switch v := c.full.(type) {
		case *Message:
			v.PayloadRemovedAt, v.SharedIn, v.ErasedAt, v.KeyHash = 300, 303, 309, [16]byte{31}
		case *OperationRecord:
			v.LeftInStreams = 310
			v.Recovered = RecoverCounts{
				DeadLettered: 320, Expired: 321, Waiting: 322, Uncertain: 323, Delivered: 324, Erased: 325, Enabled: 326, Paused: 327,
			}
		case *Destination:
			v.PayloadRetention, v.FollowNewest = 301, true
			v.Circuit.DisableAfter, v.Circuit.DisableAfterGone, v.Circuit.NotifyAfter, v.Limits.RatePerMinute = 320, 321, 322, 323
		case *LaneRecord:
			v.PayloadsThrough, v.Targets[0].FollowCursor = "place", "due"
			v.Targets[0].Mark, v.Targets[0].Limitations = "mark", "one\ntwo"
			c := &v.Targets[0].Circuit
			c.Run, c.TrialSize, c.TrialLeft, c.ThrottledSince = 303, 304, 305, 324
			addHealthSample(v)
		case *Generation:
			v.Failures = GroupFailures{Run: 306, SharedEnds: 2, Excused: 307, Omitted: 308}
			v.RepinnedFrom, v.RepinnedAt, v.UnknownElsewhere = 340, 341, true
			v.Erased = true
			v.Place = "place"
		case *Attempt:
			v.Lease.Solitary, v.Lease.Outlasted, v.Lease.Excused = true, true, true
		case *ShardMeta:
			v.Version, v.Epoch, v.ErasureMarks = 9, 302, 311
		default:
			continue
		}
		c.name = strings.Replace(c.name, "extended", "version 9", 1)
		codecs = append(codecs, c)
	}
	return codecs
}

// version10Codecs add the optional fields of version 10.
func version10Codecs() (codecs []recordCodec) {
	for _, c := range version9Codecs() {
		switch v := c.full.(type) {
		case *Destination: // it has no new field yet
		case *Generation:
			v.RequestedAt = 400
			v.Lifetime = 406
		case *ShardMeta:
			v.Version = 10
			v.Reset = ClockReset{Order: 401, Index: 402, From: 404, To: 403, Highest: 405, Fenced: true, Cursor: "at"}
		default:
			continue
		}
		c.name = strings.Replace(c.name, "version 9", "version 10", 1)
		codecs = append(codecs, c)
	}
	return codecs
}

// version11Codecs add the optional fields of version 11.
func version11Codecs() (codecs []recordCodec) {
	for _, c := range version10Codecs() {
		if v, ok := c.full.(*Destination); ok {
			v.SwitchedOff = true
			c.name = "version 11 destination"
			codecs = append(codecs, c)
		}
	}
	cursor := &Cursor{
		Part: goldenPart, Type: "stream", Offset: 2, Seeks: 3, SeekID: "op", Repeats: 4, Maxlen: 5, Lane: 6, Totals: GroupTotals{Acked: 7},
		Owner: "ada", OwnedUntil: 8, Following: true, Blocked: "why", Stopped: true,
		Spacing: 500, NextLease: 501, Off: true, Turn: 250, Redefined: 506,
	}
	SetSkips(cursor, Skips{{Through: 502, EventType: "order.*", After: 503, Before: 504}, {Through: 505}})
	return append(codecs, codecOf("version 11 cursor", cursor, nil, own(EncodeCursor), DecodeCursor))
}

// version12Codecs add the optional fields of version 12.
func version12Codecs() (codecs []recordCodec) {
	for _, c := range version11Codecs() {
		if v, ok := c.full.(*Destination); ok {
			v.ExportExpired = true
			c.name = "version 12 destination"
			codecs = append(codecs, c)
		}
	}
	mark := &RelayMark{Offset: 1, Highest: 2, Seeks: 3, Restores: 4, Skips: RelaySkips{
		{Through: 9, EventType: "promo.*", After: 503, Before: 504, From: 5, Seeks: 6, Operation: 7},
	}}
	storable := func(m *RelayMark) {
		m.Skips = append(RelaySkips(nil), m.Skips...)
		for i := range m.Skips {
			m.Skips[i].Through %= withdrawsFlag // no offset is that high
			m.Skips[i].ByCustomer, m.Skips[i].OperationID = false, ""
		}
	}
	codecs = append(codecs, codecOf("version 12 relay mark", mark, storable, own(EncodeRelayMark), DecodeRelayMark))
	for _, c := range version9Codecs() {
		if v, ok := c.full.(*OperationRecord); ok {
			v.CutOff = 520
			v.Limit = 521
			v.Unread = "ranges"
			c.name = "version 12 operation"
			codecs = append(codecs, c)
		}
	}
	for _, c := range version10Codecs() {
		if v, ok := c.full.(*Generation); ok {
			v.Throttled = 500
			v.Withdrawn = true
			v.LaneError = LaneError{Class: "TLS", Detail: "expired"}
			c.name = "version 12 generation"
			codecs = append(codecs, c)
		}
	}
	for _, c := range version9Codecs() {
		if v, ok := c.full.(*Message); ok {
			v.DeliveredAt = 510
			c.name = "version 12 message"
			codecs = append(codecs, c)
		}
	}
	return codecs
}

// version13Codecs add the optional fields of version 13.
func version13Codecs() (codecs []recordCodec) {
	for _, c := range version11Codecs() {
		if v, ok := c.full.(*Cursor); ok {
			v.ReadableSince = 530
			v.KeyReleased = 531
			v.ReleasedKey = "a hash"
			c.name = "version 13 cursor"
			codecs = append(codecs, c)
		}
	}
	for _, c := range slices.Concat(version9Codecs(), version12Codecs()) {
		switch v := c.full.(type) {
		case *Attempt:
			v.Extra = "WAKE"
			c.name = "version 13 attempt"
		case *LaneRecord:
			v.Tally.AttemptBytes = 532
			target := &v.Targets[0]
			*target = TargetRecord{
				ID: target.ID, Key: target.Key, Circuit: target.Circuit, LastError: target.LastError, LastDetail: target.LastDetail,
				ChangedAt: target.ChangedAt, Identity: target.Identity, Mark: target.Mark, Limitations: target.Limitations,
				FailingSince: 533, RetriesUntil: 534, RecoveryIndex: 535, WakeAsked: true, RecoveredAt: 536, Stalled: 2,
			}
			c.name = "version 13 lane"
		case *Generation:
			if c.name != "version 12 generation" {
				continue
			}
			v.AttemptBytes = 537
			v.Test = true
			v.PacedByAge = true
			v.ScheduledAt = 538
			v.KeyExtras = 539
			c.name = "version 13 generation"
		default:
			continue
		}
		codecs = append(codecs, c)
	}
	return codecs
}

// version14Codecs add the optional fields of version 14.
func version14Codecs() (codecs []recordCodec) {
	for _, c := range slices.Concat(version12Codecs(), version13Codecs()) {
		switch v := c.full.(type) {
		case *Destination:
			v.Written = WrittenKnown | WrittenWebhookID
			c.name = "version 14 destination"
		case *Message:
			v.HadReceiverError = true
			v.Delayed = &stream.Labels{EventType: "b", Origin: "shop", Versions: []string{"a", "b"}}
			c.name = "version 14 message"
		case *Cursor:
			v.OptIn = []string{"b"}
			v.Earlier = stream.EarlierChoice{OptIn: []string{"a"}, Before: 622}
			c.name = "version 14 cursor"
		case *Attempt:
			v.ReceiverError = true
			c.name = "version 14 attempt"
		case *Generation:
			if c.name != "version 13 generation" {
				continue
			}
			v.HadReceiverError = true
			v.Holds = GenerationHolds{Credited: 610, Platform: 611, FirstAttempt: 612, ByDefault: true}
			v.CancelledIn = "shop/cancel-1"
			c.name = "version 14 generation"
		default:
			continue
		}
		codecs = append(codecs, c)
	}
	meta := &ShardMeta{Clock: 1, NextLane: 2, Submitted: 3, Contradictions: 4}
	meta.StableIDsAfter = 613
	meta.Holds = ShardHolds{From: 614, Skew: 615, Cluster: HoldTime{616, 617}, Restored: true, Namespaces: true}
	key := Published{1, 2, 3, [...]uint64{4, 5, 6, 7, 8}, 9, NewMessageID(1, 2, 3, [10]byte{4}), stream.EventID{}, 0}
	for _, c := range streamCodecs() {
		if v, ok := c.full.(*StreamEntry); ok && c.name == "entry" {
			v.ExpireAt, v.Repeated, v.Versions = 621, true, []string{"a", "b"}
			c.name = "version 14 entry"
			codecs = append(codecs, c)
		}
	}
	covered := DeadLetter{
		ID: goldenID, Generation: 2, State: StateExpired, Reason: ReasonLifetime, Lane: 3, DestinationVersion: 4,
		FailedAt: 5, FailedIndex: 6, Attempts: 7, RetryCount: 8, FirstErrorClass: "FIRST", LastErrorClass: "LAST",
		OpenUnknown: 9, PossibleDuplicate: true, ExportTo: "archive", ReplayedAs: 10, CoveredBy: goldenID,
	}
	return append(codecs,
		codecOf("version 14 dead letter", &covered, nil, EncodeDeadLetter, DecodeDeadLetter),
		codecOf("version 14 entry dedup", &key, func(v *Published) { *v = key },
			func(v *Published) []byte { return v.Encode(nil) }, DecodePublished),
		codecOf("version 14 meta", meta, nil, own(EncodeMeta), decodeMetaRecord),
		codecOf("held time", &HoldTime{618, 619}, nil, EncodeHoldTime, DecodeHoldTime))
}
