package record

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/policy"
)

// recordCodec is one kind of record, for the tests that hold for all of them.
type recordCodec struct {
	name   string
	full   any // every field set, each to another value
	random func(t *rapid.T) any
	encode func(v any) []byte
	decode func(b []byte) (any, error)
}

// firstConstrained names the field of each record from which on most values cannot be stored. The samples cover them.
var firstConstrained = map[string]string{
	"Labels": "Whole",
	"Cursor": "Added", "LaneRecord": "LastDropped", "LeaseInfo": "Term", "Message": "Place",
	"OperationRecord": "Queued", "Partition": "HiddenUntil", "ShardMeta": "Version", "StreamEntry": "KeyUntil",
	"TargetRecord": "Counted", "Published": "Delayed", "RelayMark": "Listed",
}

// constrainedInGeneration lists such fields of a Generation, where they stand among the others of their subject.
var constrainedInGeneration = strings.Fields(`MayArriveAgain AckedLate Erased Listed Failures Place RequestedAt Lifetime
	Throttled LaneError Withdrawn AttemptBytes Test PacedByAge ScheduledAt KeyExtras HadReceiverError Holds CancelledIn`)

func isConstrained(record reflect.Type, field reflect.StructField) bool {
	if record == reflect.TypeFor[Generation]() {
		return slices.Contains(constrainedInGeneration, field.Name)
	}
	first, ok := record.FieldByName(firstConstrained[record.Name()])
	return ok && field.Index[0] >= first.Index[0]
}

func clearConstrained(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		clearConstrained(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			clearConstrained(v.Index(i))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			switch {
			case !field.IsExported():
			case isConstrained(v.Type(), field):
				value.SetZero()
			default:
				clearConstrained(value)
			}
		}
	}
}

func codecOf[T any](
	name string, full *T, fix func(*T), encode func(*T) []byte, decode func([]byte) (*T, error),
) recordCodec {
	return recordCodec{
		name: name, full: full,
		random: func(t *rapid.T) any {
			v := rapid.Make[T]().Draw(t, name)
			clearConstrained(reflect.ValueOf(&v).Elem())
			if fix != nil {
				fix(&v)
			}
			return &v
		},
		encode: func(v any) []byte { return encode(v.(*T)) },
		decode: func(b []byte) (any, error) {
			v, err := decode(b)
			return v, err
		},
	}
}

// own makes an encoder allocate its own buffer.
func own[T any](encode func([]byte, *T) []byte) func(*T) []byte {
	return func(v *T) []byte { return encode(nil, v) }
}

type dedupRecord struct {
	ID    MessageID
	Until policy.Time
}

// openAttemptAt is a place in the index of open attempts; the key holds what the value leaves out.
var openAttemptAt = OpenExportKey(goldenID.Local(), 2, 3)

var goldenID = NewMessageID(0x0102030405060708, 0x0a0b, 0x0c0d0e0f1011, [10]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10})

func hashFrom(first byte) (h [32]byte) {
	for i := range h {
		h[i] = first + byte(i)
	}
	return h
}

var recordCodecs = slices.Concat(plainCodecs, extendedCodecs(), version9Codecs(), version10Codecs(), version11Codecs(),
	version12Codecs(), version13Codecs(), version14Codecs(), streamCodecs(), historyCodecs(), lossTimeCodecs(), partyCodecs(),
	eventCodecs())

func decodeMetaRecord(b []byte) (*ShardMeta, error) {
	m, err := DecodeMeta(b)
	return &m, err
}

var plainCodecs = []recordCodec{
	codecOf("message", fullMessage(), fixMessage, own(EncodeMessage), DecodeMessage),
	codecOf("generation", fullGeneration(), fixGeneration, own(EncodeGeneration), DecodeGeneration),
	codecOf("attempt", fullAttempt(), fixAttempt, own(EncodeAttempt), DecodeAttempt),
	codecOf("lane", fullLane(), fixLane, own(EncodeLane), DecodeLane),
	codecOf("destination", fullDestination(), fixDestination, EncodeDestination, DecodeDestination),
	codecOf("dead letter", &DeadLetter{
		ID: goldenID, Generation: 2, State: StateExpired, Reason: ReasonLifetime, Lane: 3, DestinationVersion: 4,
		FailedAt: 5, FailedIndex: 6, Attempts: 7,
		RetryCount: 8, FirstErrorClass: "FIRST", LastErrorClass: "LAST", OpenUnknown: 9, PossibleDuplicate: true,
		ExportTo: "archive", ReplayedAs: 10,
	}, nil, EncodeDeadLetter, DecodeDeadLetter),
	codecOf("export", fullExport(), fixExport, EncodeExport, DecodeExport),
	codecOf("meta", &ShardMeta{Clock: -1, NextLane: 2, Submitted: 300, Contradictions: 4}, nil, own(EncodeMeta), decodeMetaRecord),
	codecOf("tombstone", &Tombstone{
		ID: goldenID, Namespace: "ns", Reason: TombstonePurge, Actor: "ada", Note: "asked to", OperationID: "op-1",
		At: 5, KeptSince: 6, UnknownAttempts: 7,
		State: StateExpired, AcceptedIndex: 8, Content: hashFrom(9), Key: []byte{10, 11},
	}, func(s *Tombstone) {
		if len(s.Key) == 0 {
			s.Key = nil
		}
	}, EncodeTombstone, DecodeTombstone),
	codecOf("operation", fullOperation(), fixOperation, EncodeOperation, DecodeOperation),
	codecOf("dedup", &dedupRecord{goldenID, 7}, nil, func(v *dedupRecord) []byte {
		e := NewRecord(48)
		e.Raw(v.ID[:])
		e.Time(v.Until)
		return e.B
	}, func(b []byte) (*dedupRecord, error) {
		id, until, err := DecodeDedup(b)
		return &dedupRecord{id, until}, err
	}),
	codecOf("open attempt", &OpenAttempt{
		Ref: Ref{goldenID, 2}, Export: true, Attempt: 3, Lane: 4, Target: 5,
		Owner: Epoch{Node: "n1", Boot: 0x0102030405060708, Term: 6}, Deadline: 7, Trial: true,
		Cursor: openAttemptAt,
	}, func(o *OpenAttempt) {
		o.Ref, o.Export, o.Attempt, o.Cursor = Ref{goldenID, 2}, true, 3, openAttemptAt
	}, own(EncodeOpenAttempt), func(b []byte) (*OpenAttempt, error) {
		o, err := DecodeOpenAttempt(openAttemptAt, b)
		return &o, err
	}),
}

func fullExport() *Export {
	first, last := &ExportAttempt{Version: 21,
		Attempt: *fullAttempt()}, &ExportAttempt{Version: 22, Attempt: *fullAttempt()}
	last.Number, last.Work = 12, WorkExport
	return &Export{
		ID: goldenID, Generation: 2, State: ExportUncertain, Source: 3, Lane: 4, BeganAt: 5, BeganIndex: 6,
		PayloadBytes: 8, NextAt: 9,
		NextReason: "BACKOFF", Waiting: true, Attempts: 12, Counted: 13, NotPublished: 14, Unknown: 15, First: first,
		Last: last,
		Late: &LateExport{
			Attempt: 16, Outcome: Outcome{
				SideEffect: policy.Published, Disposition: policy.OK, Evidence: fullEvidence("HTTP_H4"),
			}, At: 17, Index: 18,
		},
		SettledAt: 19, SettledIndex: 20, Actor: "ada", Reason: "moved", OperationID: "op",
	}
}

func fixExport(x *Export) {
	x.State = ExportPending + x.State%5
	for _, a := range []*ExportAttempt{x.First, x.Last} {
		if a != nil {
			fixAttempt(&a.Attempt)
		}
	}
}

func fullMessage() *Message {
	return &Message{
		ID: goldenID, Namespace: "ns", Destination: "billing", Slot: 1, Lane: 2, OrderingKey: "order",
		IdempotencyKey: "idem", ContentType: "text/plain",
		TraceParent: "00-trace", Attributes: []Attribute{{"a", "1"}, {"b", "2"}}, PayloadHash: hashFrom(3),
		PayloadBytes: 400, Small: []byte("small"), DeliverAt: 5, ExpireAt: 6,
		AcceptedAt: 7, AcceptedIndex: 8, Current: 9, Kept: 10, TrimmedUnknown: 11, MayBeDelivered: true,
	}
}

func fixMessage(m *Message) {
	if m.Source == nil {
		m.SharedIn, m.ErasedAt = 0, 0
	}
	if len(m.Headers) == 0 {
		m.Headers = nil
	}
	if len(m.Attributes) == 0 {
		m.Attributes = nil
	}
	if len(m.Small) == 0 {
		m.Small = nil
	}
}

func fullOperation() *OperationRecord {
	return &OperationRecord{
		ID: "op-1", Namespace: "ns", Hash: hashFrom(1), Action: ActionReplay, DryRun: true, Actor: "ada",
		Reason: "test", Steps: 2, FirstIndex: 3, FirstAt: 4,
		LastIndex: 5, LastAt: 6, Total: 20, Estimated: true, Matched: 7, Applied: 8, Skipped: 9, Failed: 10,
		Outstanding: 11, Reasons: []ReasonCount{{ReasonPermanent, 12}, {ReasonExhausted, 13}},
		Refusals: []Refusal{{ErrTooLate.Reason, "state", "an attempt is in flight", 14}},
		Sample:   []OperationItem{{Ref{goldenID, 15}, 16, 17, StateDelivered, ErrStale.Reason}},
		Waiting:  ErrBacklogFull.Reason, Done: true, Cancelled: true,
		Cursor: []byte{18, 19},
	}
}

func fixOperation(o *OperationRecord) {
	if len(o.Reasons) == 0 {
		o.Reasons = nil
	}
	if len(o.Refusals) == 0 {
		o.Refusals = nil
	}
	if len(o.Sample) == 0 {
		o.Sample = nil
	}
	if len(o.Cursor) == 0 {
		o.Cursor = nil
	}
}

func fullGeneration() *Generation {
	return &Generation{
		Number: 1, State: StateUncertain, Work: WorkOperatorRetry, Lane: 2, Target: 3, DestinationVersion: 4,
		Origin: OriginReschedule, OriginID: "r1",
		CreatedAt: 5, CreatedIndex: 6, CreatedOrdinal: 7, DeliverAt: 8, ExpireAt: 9, Deadline: 10,
		DeadlineByLifetime: true, DeadlineArmed: true,
		NextAt: 11, NextReason: "OPERATOR", Attempts: 12, Counted: 13, UncertainRetries: 14, Permanent: true,
		OpenUnknown: 15, OpenInFlight: 16, FirstAdmittedAt: 17,
		PossibleDuplicate: true, Reached: true, OrderAfterUnknown: true, Ordered: true, OrderHead: true,
		PayloadBytes: 18, TerminalAt: 19, TerminalIndex: 20,
		TerminalReason: ReasonOperatorGiveUp, FirstErrorClass: "FIRST", LastErrorClass: "LAST", GivenUpBy: "ada",
		Repeats: 21,
		Newest:  fullAttempt(),
	}
}

func fixGeneration(g *Generation) {
	if g.Newest != nil {
		fixAttempt(g.Newest)
	}
	g.State = StateScheduled + g.State%StateSuperseded
	g.Work %= WorkOperatorRetry + 1
	g.TerminalReason %= ReasonErased + 1
}

func fullEvidence(rule string) Evidence {
	return Evidence{
		Rule: rule, Statement: "RECEIVER_STATEMENT", ErrorClass: "HTTP_500", Detail: "détail", Status: 500,
		RemoteAddr: "192.0.2.1:443", BytesWritten: 99, At: -100,
	}
}

func fullAttempt() *Attempt {
	return &Attempt{
		Number: 1, AdmittedAt: 2, AdmittedIndex: 3, Owner: Epoch{Node: "n1", Boot: 0x0102030405060708, Term: 4},
		RequestHash: hashFrom(5), Version: 13, Deadline: 6,
		Work: WorkUncertainRetry, Trial: true, DuplicateSafe: true, Settled: true,
		Outcome: Outcome{
			SideEffect: policy.Unknown, Disposition: policy.LaneThrottled, RetryAfter: 7, HasRetryAfter: true,
			Evidence: fullEvidence("HTTP_H15"),
		},
		OutcomeAt: 8, OutcomeIndex: 9, Decision: "HOLD HOLD_POLICY", NextAt: 10, SideEffect: policy.Published,
		Resolutions: []Resolution{{
			SideEffect: policy.Published, Evidence: fullEvidence("PROBE"), Override: true, Actor: "ada", Reason: "seen",
			OperationID: "op", At: 11, Index: 12, Effect: EffectResolved,
		}},
	}
}

// fixAttempt clears what an attempt in flight does not have.
func fixAttempt(a *Attempt) {
	if a.Lease != nil && a.Lease.Consumer == "" {
		a.Lease = nil
	}
	if !a.Settled {
		a.Outcome, a.OutcomeAt, a.OutcomeIndex, a.Decision, a.NextAt = Outcome{}, 0, 0, "", 0
	}
	if len(a.Resolutions) == 0 {
		a.Resolutions = nil
	}
}

func fullLane() *LaneRecord {
	return &LaneRecord{
		ID: 1, Namespace: "ns", Destination: "billing", Slot: 2, Gate: lane.GatePaused, GateReason: "why",
		GateActor: "ada", ControlVersion: 3, CreatedAt: 4,
		Targets: []TargetRecord{{ID: 1, Key: "https://one", Circuit: lane.CircuitState{
			Phase: lane.CircuitHalfOpen, ConsecutiveFailures: 5, Openings: 6, TrialSuccesses: 7, OpenUntil: 8,
			TrialInFlight: true, TrialDeadline: 9, RampLimit: 10,
			RampSuccesses: 11, Reason: lane.ReasonThrottled,
		}, LastError: "DIAL", LastDetail: "refused", ChangedAt: 12}, {ID: 2, Key: "https://two"}},
		Counts: LaneCounts{Scheduled: 13, InFlight: 14, Uncertain: 15, Terminal: [5]uint64{16, 17, 18, 19, 20},
			OpenAttempts: 21, PendingBytes: 22, Held: 37,
			Failed:   [failures]uint64{23, 24, 25, 26, 27, 28, 29},
			Replayed: [failures]uint64{30, 31, 32, 33, 34, 35, 36}},
	}
}

func fixLane(l *LaneRecord) {
	if len(l.Targets) == 0 {
		l.Targets = nil
	}
}

func fullDestination() *Destination {
	return &Destination{
		Namespace: "ns", Name: "billing", Version: 1, Adapter: "http", Target: []byte(`{"url":"x"}`),
		TargetKey: "https://one", Timeout: 2 * time.Second,
		Retry: policy.Retry{
			MaxAttempts: 3, InitialBackoff: 4, MaxBackoff: 5, Multiplier: 6, Jitter: policy.JitterEqual,
			Schedule: []time.Duration{7, 8}, Lifetime: 9,
		},
		Uncertainty: policy.Uncertainty{
			OnUncertain: policy.UncertainRetry, MaxRetries: 10, ReceiverDedupWindow: 11, AcceptDuplicates: true,
			WhenExhausted: policy.ExhaustedDeadLetter,
		},
		Spread: 12, Limits: LaneLimits{
			MaxInFlight: 13, RatePerSecond: 14, MaxPending: 15, MaxPendingBytes: 16, MaxBytesInFly: 17,
		},
		Circuit: policy.Circuit{
			FailureThreshold: 18, OpenFor: 19, MaxOpenFor: 20, HalfOpenSuccesses: 21, TrialTimeout: 22,
		},
		Retention: 23, DeadLetterRetention: 24, IdempotencyWindow: 25, ExportTo: "archive", ExportAttempts: 26,
		Deleted: true,
	}
}

func fixDestination(d *Destination) {
	if len(d.Target) == 0 {
		d.Target = nil
	}
	if len(d.Retry.Schedule) == 0 {
		d.Retry.Schedule = nil
	}
}

// TestGoldenSamplesAreFull: every field of a sample is set, so that the golden bytes show where each one goes.
func TestGoldenSamplesAreFull(t *testing.T) {
	for _, c := range recordCodecs {
		if slices.ContainsFunc(recordCodecs, func(x recordCodec) bool {
			newest := strings.HasPrefix(x.name, "version 14 ") && !strings.HasPrefix(c.name, "version 15 ") ||
				strings.HasPrefix(x.name, "version 15 ")
			newest = newest && reflect.TypeOf(x.full) == reflect.TypeOf(c.full)
			return newest && x.name != c.name || x.name == "extended "+c.name ||
				x.name == "version 9 "+c.name || x.name == "version 12 "+c.name ||
				x.name == strings.Replace(c.name, "extended", "version 9", 1) && x.name != c.name ||
				x.name == strings.Replace(c.name, "version 9", "version 13", 1) && x.name != c.name ||
				x.name == strings.Replace(c.name, "version 9", "version 10", 1) && x.name != c.name ||
				x.name == strings.Replace(c.name, "version 10", "version 11", 1) && x.name != c.name ||
				x.name == strings.Replace(c.name, "version 11", "version 12", 1) && x.name != c.name ||
				x.name == strings.Replace(c.name, "version 12", "version 14", 1) && x.name != c.name ||
				x.name == strings.Replace(c.name, "version 13", "version 14", 1) && x.name != c.name
		}) {
			continue // that sample has the optional fields too
		}
		v := reflect.ValueOf(c.full).Elem()
		for i := range v.NumField() {
			field := v.Type().Field(i)
			optional := !field.IsExported() || isConstrained(v.Type(), field) || c.name == "order head" // see extendedCodecs
			if v.Field(i).IsZero() && !optional {
				t.Errorf("the sample of %q leaves out %s", c.name, v.Type().Field(i).Name)
			}
		}
	}
}

// TestRecordRoundTrip: what is encoded decodes to the same, for any values.
func TestRecordRoundTrip(t *testing.T) {
	for _, c := range recordCodecs {
		t.Run(c.name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				v := c.random(t)
				got, err := c.decode(c.encode(v))
				if err != nil {
					t.Fatal(err)
				}
				if !reflect.DeepEqual(got, v) {
					t.Fatalf("got  %+v\nwant %+v", got, v)
				}
			})
		})
	}
}

// TestRecordDamage: a record that is truncated anywhere, has an extra byte, or has another version is reported as
// corrupt, and never misread.
func TestRecordDamage(t *testing.T) {
	for _, c := range recordCodecs {
		b := c.encode(c.full)
		for n := range len(b) {
			if _, err := c.decode(b[:n]); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s cut to %d of %d bytes: %v", c.name, n, len(b), err)
			}
		}
		if _, err := c.decode(append(bytes.Clone(b), 0)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s with a byte too many: %v", c.name, err)
		}
		other := bytes.Clone(b)
		other[0] = RecordVersion + 1
		if _, err := c.decode(other); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s of version %d: %v", c.name, other[0], err)
		}
	}
}

// TestRecordBounds: a damaged count or number is refused before memory is allocated.
func TestRecordBounds(t *testing.T) {
	huge := []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}
	for name, read := range map[string]func(d *Decoder){
		"count": func(d *Decoder) { d.Count() }, "text": func(d *Decoder) { _ = d.Text() },
		"bytes": func(d *Decoder) { _ = d.bytes() },
		"u32":   func(d *Decoder) { d.U32() },
	} {
		d := Decoder{B: bytes.Clone(huge), What: name}
		read(&d)
		if !errors.Is(d.Finish(), ErrCorrupt) {
			t.Errorf("%s of 2^62: %v", name, d.Finish())
		}
	}
	for name, read := range map[string]func(d *Decoder){
		"uint": func(d *Decoder) { d.Uint() }, "int": func(d *Decoder) { d.int() },
		"byte": func(d *Decoder) { d.byte() }, "bool": func(d *Decoder) { d.Bool() },
		"u64fixed": func(d *Decoder) { d.U64fixed() }, "fixed": func(d *Decoder) { d.Fixed(make([]byte, 3)) },
	} {
		d := Decoder{What: name}
		read(&d)
		if !errors.Is(d.Finish(), ErrCorrupt) {
			t.Errorf("%s of nothing: %v", name, d.Finish())
		}
	}
	d := Decoder{B: []byte{2}, What: "flag"}
	if d.Bool(); !errors.Is(d.Finish(), ErrCorrupt) {
		t.Errorf("a flag of 2: %v", d.Finish())
	}
}

// FuzzRecord decodes arbitrary bytes as every kind of record: no panic, and what decodes survives another round.
func FuzzRecord(f *testing.F) {
	for i, c := range recordCodecs {
		b := c.encode(c.full)
		f.Add(uint8(i), b)
		f.Add(uint8(i), b[:len(b)/2])
	}
	f.Fuzz(func(t *testing.T, kind uint8, b []byte) {
		c := recordCodecs[int(kind)%len(recordCodecs)]
		v, err := c.decode(b)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnsupportedVersion) {
				t.Fatalf("%s: %v", c.name, err)
			}
			return
		}
		again, err := c.decode(c.encode(v))
		if err != nil || !reflect.DeepEqual(again, v) {
			t.Fatalf("%s: %v\n%+v\n%+v", c.name, err, v, again)
		}
	})
}

// TestGoldenRecords pins the bytes of one record of every kind, and of every key. A difference means that old
// directories can no longer be read: add a record version instead of rewriting the file.
func TestGoldenRecords(t *testing.T) {
	used := map[string]bool{}
	datadriven.RunTest(t, "testdata/records", func(t *testing.T, d *datadriven.TestData) string {
		var name string
		d.ScanArgs(t, "of", &name)
		name = strings.ReplaceAll(name, "_", " ")
		used[d.Cmd+" "+name] = true
		switch d.Cmd {
		case "record":
			for _, c := range recordCodecs {
				if c.name == name {
					return lines(c.encode(c.full))
				}
			}
		case "key":
			if k, ok := goldenKeys()[name]; ok {
				return lines(k)
			}
		}
		d.Fatalf(t, "there is no %s %q", d.Cmd, name)
		return ""
	})
	for _, c := range recordCodecs {
		if !used["record "+c.name] {
			t.Errorf("no golden bytes of record %q", c.name)
		}
	}
	kinds := map[byte]bool{}
	for name, k := range goldenKeys() {
		if !used["key "+name] {
			t.Errorf("no golden bytes of key %q", name)
		}
		kinds[k[0]] = true
	}
	for kind := keyMeta; kind <= KeyReplayQueue; kind++ {
		if !kinds[kind] {
			t.Errorf("no golden bytes of key kind %#x", kind)
		}
	}
}

func goldenKeys() map[string][]byte {
	m, g, id := fullMessage(), fullGeneration(), goldenID.Local()
	g.State = StateDeadLettered
	return map[string][]byte{
		"meta": MetaKey(nil), "lane name": LaneNameKey("ns", "billing", 2), "lane": LaneKey(nil, 3),
		"destination": DestinationKey("ns", "billing", 4), "held time": HoldKey("ns"),
		"newest": NewestKey(nil, "ns", "billing"), "message": MessageKey(nil, id), "payload": PayloadKey(nil, id),
		"generation": GenerationKey(nil, id, 5),
		"attempt":    AttemptKey(nil, id, 5, 6), "dedup": DedupKey(nil, "ns", "billing", "order", "idem"),
		"due": DueKey(nil, g, id), "deadline": DeadlineKey(nil, -7, id, 5),
		"open attempt": OpenAttemptKey(nil, id, 5, 6), "uncertain": UncertainKey(8, id, 5, 6),
		"terminal": TerminalKey(nil, g, id), "dead letter": DeadLetterKey(id, 5),
		"dead letter by time": append(DeadLetterPrefix("ns", ReasonPermanent), DeadLetterPlace(g, id)...),
		"lane dead letter":    append(LaneDeadLetterPrefix(3, ReasonPermanent), DeadLetterPlace(g, id)...),
		"leftover":            LeftoverKey(9, TombstoneKey(id)),
		"order":               OrderKey(m, g), "order head": OrderHeadKey(m), "operation": OperationKey("ns", "op-1"),
		"tombstone": TombstoneKey(id), "lane message": LaneMessageKey(nil, 3, id), "incarnation": IncarnationKey(),
		"export": ExportKey(id, 5), "export body": ExportBodyKey(id, 5), "open export": OpenExportKey(id, 5, 6),
		"replay queue": ReplayQueueKey(OperationKey("ns", "op-1"), "place", id, 5),
		"hour":         HourKey(3, 7), "usage": UsageKey("ns", policy.Time(33*Day)),
	}
}

func lines(b []byte) string {
	var s strings.Builder
	for len(b) > 0 {
		n := min(48, len(b))
		fmt.Fprintln(&s, hex.EncodeToString(b[:n]))
		b = b[n:]
	}
	return s.String()
}

// addHealthSample sets every field of a lane's health and notifications.
func addHealthSample(l *LaneRecord) {
	l.Health = lane.Health{
		Condition: lane.Disabled, Since: 1, ErrorClass: "class", Detail: "detail", Ordinary: true, From: 2, Until: 3,
		NotifyAt:  4,
		GoneSince: 5, Gone: [lane.GoneMessages]uint64{6, 7, 8}, Cause: lane.CauseGone, DisabledAt: 9,
	}
	l.PausedToo, l.HealthDue = true, 10
	l.Notices = &Notices{
		Last: 11, Reported: lane.Failing, Told: lane.Disabled, Slots: []SlotReport{{}, {12, lane.Enabled}},
	}
	l.Notices.Boxes[AudienceCluster] = Outbox{
		Queue: []Notification{{
			At: 13, Condition: lane.Disabled, Cause: lane.CauseFailing, Since: 14, ErrorClass: "c", Detail: "d",
			Merged: 15, Silent: true,
		}},
		NotBefore: 16, TallyAt: 17, Tally: Notification{Since: 18, Failed: FailedMessages{19, 20, 21, goldenID}},
	}
}
