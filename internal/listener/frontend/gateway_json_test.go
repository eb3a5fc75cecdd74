package frontend

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// The decoder fills a whole request and, as the gateway asks for it, one field of one.
func TestJSONCodec(t *testing.T) {
	codec := &jsonCodec{}
	req := &sealanev1.ApplyDestinationRequest{}
	if err := codec.NewDecoder(strings.NewReader(`{"name":"a","http":{"timeout":"1m30s"}}`)).Decode(&req.Destination); err != nil {
		t.Fatal(err)
	}
	if got := req.GetDestination().GetHttp().GetTimeout().AsDuration(); got != 90*time.Second {
		t.Fatal(got)
	}
	m := &sealanev1.SubmitRequest{}
	if err := codec.NewDecoder(strings.NewReader(`{"destination":"a","payload":"AA=="}`)).Decode(m); err != nil || len(m.GetPayload()) != 1 {
		t.Fatal(m, err)
	}
	for _, bad := range []string{`{"destinatoin":"a"}`, `{"destination":"a","destination":"b"}`, `{`, `[1]`, `{"payload":"%"}`} {
		if err := codec.NewDecoder(strings.NewReader(bad)).Decode(&sealanev1.SubmitRequest{}); err == nil || !errors.Is(unpackError(err.Error()), apierr.ErrInvalidJSON) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	if err := codec.NewDecoder(strings.NewReader("  ")).Decode(m); !errors.Is(err, io.EOF) {
		t.Error(err)
	}
}

// A body at the limit passes whole, one byte more fails whatever the sizes of the reads, and never delivers that byte.
func TestLimitedBody(t *testing.T) {
	for _, limit := range []int64{0, 1, 7, 512} {
		for _, size := range []int64{0, limit, limit + 1, limit + 100} {
			body := &limitedBody{ReadCloser: io.NopCloser(bytes.NewReader(make([]byte, size))), limit: limit, left: limit}
			b, err := io.ReadAll(body)
			if over := size > limit; over != body.exceeded || over != errors.Is(err, apierr.ErrTooLarge) || int64(len(b)) > limit {
				t.Errorf("%d of %d: %d read, exceeded %v, %v", size, limit, len(b), body.exceeded, err)
			}
		}
	}
}

// A body with a second JSON value is refused, because the value would be dropped silently.
func TestBodyHasOneValue(t *testing.T) {
	for body, ok := range map[string]bool{
		`{"destination":"ok"}`: true, "  {\"destination\":\"ok\"}\r\n ": true, `{"destination":"ok"} {"destination":"ok"}`: false,
		`{"destination":"ok"} {"garbage`: false, `{"destination":"ok"}]`: false,
	} {
		var m sealanev1.SubmitRequest
		err := (&jsonCodec{}).NewDecoder(strings.NewReader(body)).Decode(&m)
		if (err == nil) != ok {
			t.Errorf("%q: %v", body, err)
		}
	}
}
