package logcodec_test

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/logcodec"
)

// frequent draws one of the commands that have a way of their own, any field empty at times, texts and payloads long at times.
func frequent(t *rapid.T) shard.Command {
	text := func(name string) string {
		s := rapid.String().Draw(t, name)
		if rapid.IntRange(0, 30).Draw(t, name+" is long") == 0 {
			s = strings.Repeat(s+"x", 9000)
		}
		return s
	}
	u32 := func(name string) uint32 { return rapid.Uint32().Draw(t, name) }
	var hash [32]byte
	copy(hash[:], rapid.SliceOfN(rapid.Byte(), 0, 32).Draw(t, "hash"))
	switch rapid.IntRange(0, 2).Draw(t, "kind") {
	case 0:
		c := &shard.Submit{
			ID: sampleID, Namespace: text("namespace"), Destination: text("destination"), Slot: u32("slot"), OrderingKey: text("ordering key"),
			IdempotencyKey: text("idempotency key"), ContentType: text("content type"), TraceParent: text("trace parent"), PayloadHash: hash,
			DeliverAt: policy.Time(rapid.Int64().Draw(t, "deliver at")), ExpireAt: policy.Time(rapid.Int64().Draw(t, "expire at")),
			SubmitBy: policy.Time(rapid.Int64().Draw(t, "submit by")),
		}
		if b := rapid.SliceOf(rapid.Byte()).Draw(t, "payload"); len(b) > 0 {
			c.Payload = b
		}
		for range rapid.IntRange(0, 3).Draw(t, "attributes") {
			c.Attributes = append(c.Attributes, shard.Attribute{Name: text("name"), Value: text("value")})
		}
		return c
	case 1:
		return &shard.Admit{
			ID: sampleID, Generation: u32("generation"), Attempt: u32("attempt"), RequestHash: hash, Version: rapid.Uint64().Draw(t, "version"),
			CredentialsVersion: rapid.Uint64().Draw(t, "credentials"), Checkpoint: rapid.String().Draw(t, "checkpoint"),
		}
	}
	return &shard.RecordOutcome{ID: sampleID, Generation: u32("generation"), Attempt: u32("attempt"), Outcome: shard.Outcome{
		SideEffect: policy.SideEffect(rapid.IntRange(0, 3).Draw(t, "side effect")), Disposition: policy.Disposition(rapid.IntRange(0, 7).Draw(t, "disposition")),
		RetryAfter: time.Duration(rapid.Int64().Draw(t, "retry after")), HasRetryAfter: rapid.Bool().Draw(t, "has retry after"),
		Evidence: shard.Evidence{
			Rule: text("rule"), Statement: text("statement"), ErrorClass: text("class"), Detail: text("detail"), Status: u32("status"), RemoteAddr: text("address"),
			BytesWritten: rapid.Uint64().Draw(t, "written"), At: policy.Time(rapid.Int64().Draw(t, "at")),
			Details: shard.NewDetails(rapid.SliceOf(rapid.Make[shard.Attribute]()).Draw(t, "details")...),
			Body:    text("body"), DurationMicros: rapid.Uint64().Draw(t, "duration"),
		},
	}}
}

// TestDirect: the direct way writes the very bytes of the general one and reads what it reads.
func TestDirect(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := frequent(t)
		want, err := logcodec.AppendGeneral(nil, c)
		if err != nil {
			t.Fatalf("%v", err)
		}
		got, err := logcodec.Append([]byte("before"), c)
		if err != nil || !bytes.Equal(got, append([]byte("before"), want...)) {
			t.Fatalf("%v\n%x\n%x", err, got, want)
		}
		general, err := logcodec.DecodeGeneral(want)
		if err != nil {
			t.Fatalf("%v", err)
		}
		if read, err := logcodec.Decode(want); err != nil || !reflect.DeepEqual(read, general) || !reflect.DeepEqual(read, c) {
			t.Fatalf("%v\n%+v\n%+v", err, read, general)
		}
	})
}

// TestDirectIsTaken: the samples do not all go the general way.
func TestDirectIsTaken(t *testing.T) {
	taken := 0
	for _, c := range samples() {
		b := mustAppend(t, c)
		if _, ok := logcodec.DecodeDirect(b); ok {
			taken++
		}
	}
	if taken != 3 {
		t.Errorf("%d commands are read directly, want 3", taken)
	}
}

// FuzzDirect: what the direct way reads, the general one reads alike, whatever the bytes.
func FuzzDirect(f *testing.F) {
	for _, c := range samples() {
		b, err := logcodec.Append(nil, c)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		direct, ok := logcodec.DecodeDirect(b)
		if !ok {
			return
		}
		general, err := logcodec.DecodeGeneral(b)
		if err != nil || !reflect.DeepEqual(direct, general) {
			t.Fatalf("%v\n%+v\n%+v", err, direct, general)
		}
	})
}

func BenchmarkCodec(b *testing.B) {
	for _, c := range samples() {
		name := strings.TrimPrefix(reflect.TypeOf(c).String(), "*shard.")
		if name != "Submit" && name != "Admit" && name != "RecordOutcome" {
			continue
		}
		for way, f := range map[string]struct {
			write func([]byte, shard.Command) ([]byte, error)
			read  func([]byte) (shard.Command, error)
		}{"direct": {logcodec.Append, logcodec.Decode}, "general": {logcodec.AppendGeneral, logcodec.DecodeGeneral}} {
			b.Run(name+"/"+way, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					bytes, err := f.write(nil, c)
					if err == nil {
						_, err = f.read(bytes)
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// TestDetails: each command with evidence carries its details, and refuses them in any but their canonical form.
func TestDetails(t *testing.T) {
	e := shard.Evidence{Details: shard.NewDetails(shard.Attribute{Name: "key1"}, shard.Attribute{Name: "key2", Value: "v"})}
	for _, c := range []shard.Command{
		&shard.RecordOutcome{ID: sampleID, Outcome: shard.Outcome{Evidence: e}},
		&shard.ExportOutcome{ID: sampleID, Outcome: shard.Outcome{Evidence: e}},
		&shard.AttachEvidence{ID: sampleID, Evidence: e},
	} {
		b := mustAppend(t, c)
		if got, err := logcodec.Decode(b); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%T: %+v, %v", c, got, err)
		}
		unsorted := bytes.Replace(b, []byte("key1"), []byte("key3"), 1)
		if _, err := logcodec.Decode(unsorted); !errors.Is(err, logcodec.ErrMalformed) {
			t.Errorf("%T with unsorted details: %v", c, err)
		}
	}
}
