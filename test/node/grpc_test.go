package node

import (
	"net/http"
	"testing"

	"github.com/sealane/sealane/internal/base/disk"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
)

// A message inherits the call's trace unless it has its own. An invalid trace context is ignored.
func TestTraceOfTheCall(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		b.apply(t, "out", "http://127.0.0.1:1/never")
		own := "00-11111111111111111111111111111111-2222222222222222-00"
		for _, c := range []struct{ path, body, header, want string }{
			{"/v1/messages", `{"destination":"out"}`, goodTrace, goodTrace},
			{"/v1/messages", `{"destination":"out","traceparent":"` + own + `"}`, goodTrace, own},
			{"/v1/messages", `{"destination":"out"}`, "nonsense", ""},
			{"/v1/destinations/out/messages", "x", goodTrace, goodTrace},
			{"/v1/destinations/out/messages", "x", "nonsense", ""},
		} {
			code, out := b.call(t, http.MethodPost, c.path, c.body, "traceparent", c.header)
			if code != http.StatusOK {
				t.Fatal(out)
			}
			if got := b.get(t, out["message_id"].(string)).GetTraceparent(); got != c.want {
				t.Errorf("%s %s: %q, want %q", c.path, c.body, got, c.want)
			}
		}
	})
}

// On a nearly full disk a submit is refused as not accepted through every API, and is accepted again once there is
// room.
func TestDiskLow(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		b.apply(t, "out", "http://127.0.0.1:1/never")
		partsOf(b.n).Space.SetLevel(disk.Low)
		want := problem{reason: "DISK_LOW", acceptance: "NOT_ACCEPTED"}
		_, err := b.delivery.Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "out"})
		if got := problemOf(t, err); got != want {
			t.Errorf("%+v", got)
		}
		code, out := b.call(t, http.MethodPost, "/v1/destinations/out/messages", "x")
		if got := problemIn(out); code != http.StatusTooManyRequests || got != want {
			t.Errorf("%d %+v", code, got)
		}
		if code, out = b.call(t, http.MethodGet, "/readyz", ""); code != http.StatusOK { // consumers and operators must still reach it
			t.Errorf("%d %v", code, out)
		}
		if code, _ = b.call(t, http.MethodGet, "/healthz", ""); code != http.StatusOK {
			t.Errorf("%d", code)
		}
		partsOf(b.n).Space.SetLevel(disk.OK)
		b.submit(t, &sealanev1.SubmitRequest{Destination: "out"})
	})
}
