package logcodec_test

import (
	"testing"

	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/shard/logcodec"
)

// FuzzTenant compares Tenant with the decoder.
func FuzzTenant(f *testing.F) {
	part := shard.Part{Namespace: "acme", Key: "events:"}
	for _, c := range []shard.Command{
		&shard.Submit{ID: sampleID, Namespace: "acme", Destination: "hook"},
		&shard.Publish{Part: part},
		&shard.Relay{Part: part, Entries: make([]shard.StreamEntry, 3)},
		&shard.Relay{Part: part, Offsets: []uint64{1, 300, 1 << 40}},
		&shard.ControlStep{OperationID: "op", Namespace: "acme", Action: shard.ActionReplay},
		&shard.Admit{ID: sampleID},
	} {
		b, err := logcodec.Append(nil, c)
		must(f, err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		logcodec.Tenant(b) // any bytes must be safe
		c, err := logcodec.Decode(b)
		if err != nil {
			return
		}
		if b, err = logcodec.Append(nil, c); err != nil { // only the encoder's own spelling has to be understood
			return
		}
		want, wantWork := "", 0
		switch c := c.(type) {
		case *shard.Submit:
			want = c.Namespace
		case *shard.Publish:
			want = c.Namespace
		case *shard.Relay:
			want, wantWork = c.Namespace, len(c.Entries)+len(c.Offsets)
		case *shard.ControlStep:
			want, wantWork = c.Namespace, shard.MaxControlPage
		}
		if got, work := logcodec.Tenant(b); string(got) != want || work != wantWork {
			t.Fatalf("%T: %q with work %d, want %q with %d", c, got, work, want, wantWork)
		}
	})
}
