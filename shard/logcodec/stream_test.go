package logcodec_test

import (
	"errors"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

// streamSamples give every field another value, so a round trip shows any that is lost or swapped.
func streamSamples() []command.Command {
	part, token := record.Part{Namespace: "ns", Key: "orders:workers", Partition: 1}, record.Token{2, 11: 3}
	entry := record.StreamEntry{
		Offset: 20, At: 21, OrderingKey: "order", IdempotencyKey: "idem", ContentType: "text/plain", TraceParent: "00-trace",
		Labels:     stream.Labels{EventType: "order.paid", Origin: "shop", Attributes: []stream.Attribute{{Name: "a", Value: "1"}}},
		TraceState: "a=b", PayloadHash: hashFrom(22), PayloadBytes: 7, Payload: []byte("payload"),
	}
	return []command.Command{
		&command.Publish{Part: part.Stream(), Entry: entry, SubmitBy: 4, KeepKey: 5},
		&command.Lease{Part: part, Consumer: "ada", Count: 4, MaxBytes: 5, Token: token, Recall: true},
		&command.Settle{
			Namespace: "ns", Subscription: part.Key, Verdict: command.VerdictExtend, Error: "why", Extension: 4,
			Receipt: command.Receipt{Ref: record.Ref{ID: sampleID, Generation: 6}, Attempt: 7, Token: token},
		},
		&command.Own{Part: part, Token: token, Claim: true, Consumer: "ada", Fence: 4, Offset: 5, Release: true},
		&command.Relay{
			Part: part, Destination: "billing", Slot: 4, Seeks: 5, SeekID: "op", After: 6, Repeats: 7, Restored: []uint64{8, 9},
			Entries: []record.StreamEntry{entry},
		},
		&command.SaveRelay{Part: part.Stream(), Term: 4, Through: 5, Cursors: []command.RelayProgress{
			{Key: part.Key, Seeks: 6, Offset: 7, Following: true, Blocked: "why"},
		}},
		&command.TrimEntries{Part: part.Stream(), Revision: 4, Through: 5, Overtake: part.Key},
		&command.HoldEntries{For: 4, Backup: 5},
		&command.NoteConsumers{Part: part, Consumers: []uint64{4, 1 << 63}, Calls: []command.ConsumerCall{{Name: "worker", Ago: 3}}},
	}
}

func TestNewerEntriesRoundTrip(t *testing.T) {
	entry := record.StreamEntry{
		ExpireAt: 4, Repeated: true, Versions: []string{"a", "b"}, Whole: true, Originals: stream.Original("x"), OriginalAt: 5,
		Parts: stream.Parts{{Type: "a", Bytes: 6, Hash: hashFrom(7)}, {Type: "b"}}, Given: stream.NewGivenID("ns", "s:", 1, 2, 3),
	}
	for _, c := range []command.Command{
		&command.Publish{Entry: entry, DeliverAt: 5},
		&command.Relay{Entries: []record.StreamEntry{entry}, Listed: 1, SoughtAt: 2, Withdrawn: []uint64{3}},
		&command.Cancel{ID: sampleID, Party: record.PartyPlatform},
		&command.ControlStep{IncludeSkipped: true, Events: &command.EventPage{
			Leg: 1, Through: 2, Last: true, Cut: true, Batch: &command.Relay{Slot: 3, Entries: []record.StreamEntry{entry}},
			Found: []command.FoundEvent{{Offset: 4, At: 5, OrderingKey: "k", As: command.FoundLate}},
		}},
		&command.ControlStep{Events: &command.EventPage{Leg: 1}},
	} {
		b, err := logcodec.Append(nil, c)
		must(t, err)
		if got, err := logcodec.Decode(b); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("got %+v, %v; want %+v", got, err, c)
		}
	}
}

// TestSparseStreamCommands round-trips each sample with one field at a time left out.
func TestSparseStreamCommands(t *testing.T) {
	for n, sample := range streamSamples() {
		for i := range reflect.TypeOf(sample).Elem().NumField() {
			c := streamSamples()[n]
			v := reflect.ValueOf(c).Elem()
			v.Field(i).SetZero()
			name := v.Type().Field(i).Name
			want := map[string]error{"Receipt": logcodec.ErrMalformed}[name]
			if got, err := logcodec.Decode(mustAppend(t, c)); !errors.Is(err, want) || err == nil && !reflect.DeepEqual(got, c) {
				t.Errorf("%T without %s: %+v, %v", c, name, got, err)
			}
		}
	}
}

func TestBadStreamCommands(t *testing.T) {
	receipt := command.Receipt{ID: sampleID}.Bytes()
	for m, want := range map[*logv1.Command]error{
		{Kind: &logv1.Command_Publish{Publish: &logv1.Publish{}}}:                            logcodec.ErrMalformed,
		{Kind: &logv1.Command_Lease{Lease: &logv1.Lease{Token: make([]byte, 13)}}}:           logcodec.ErrMalformed,
		{Kind: &logv1.Command_Own{Own: &logv1.Own{}}}:                                        logcodec.ErrMalformed,
		{Kind: &logv1.Command_Relay{Relay: &logv1.Relay{Entries: []*logv1.StreamEntry{{}}}}}: logcodec.ErrMalformed,
		{Kind: &logv1.Command_Settle{Settle: &logv1.Settle{Receipt: receipt, Verdict: 257}}}: logcodec.ErrUnknown,
	} {
		b, err := proto.Marshal(m)
		if err == nil {
			_, err = logcodec.Decode(b)
		}
		if !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", m, err, want)
		}
	}
}

func TestKindOf(t *testing.T) {
	for _, c := range streamSamples() {
		b, err := logcodec.Append(nil, c)
		if got := logcodec.KindOf(b); err != nil || got != c.Kind() {
			t.Errorf("%T: kind %d, %v; want %d", c, got, err, c.Kind())
		}
	}
	if got := logcodec.KindOf(nil); got != 0 {
		t.Errorf("no bytes: kind %d, want 0", got)
	}
}

func TestLaterFieldsRoundTrip(t *testing.T) {
	for _, c := range streamSamples() {
		switch c := c.(type) {
		case *command.Lease:
			c.HeldSince = 6
		case *command.Settle:
			c.Delay, c.HasDelay, c.FullError = 5, true, "a\nb"
		case *command.TrimEntries:
			c.OvertakeAll, c.Release = true, record.Release{Unused: "\xff\x01", UnusedAfter: 6, Free: 7, Expand: sampleID}
		}
		if got, err := logcodec.Decode(mustAppend(t, c)); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v, %v; want %+v", got, err, c)
		}
	}
}
