package node

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// fitfulReceiver speaks HTTP/2 and answers slowly, so that requests overlap. It fails on some of its first requests.
type fitfulReceiver struct {
	*httptest.Server
	requests, faults, conns atomic.Int64
}

func newFitfulReceiver(t *testnode.T, fault func(*http.Request, net.Conn)) *fitfulReceiver {
	type connKey struct{}
	f := &fitfulReceiver{}
	f.Server = t.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		n := f.requests.Add(1)
		<-time.After(20 * time.Millisecond)
		if fault != nil && n%50 == 0 && n <= 200 {
			f.faults.Add(1)
			fault(r, r.Context().Value(connKey{}).(net.Conn))
		}
	}))
	f.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		f.conns.Add(1)
		return context.WithValue(ctx, connKey{}, c)
	}
	f.EnableHTTP2 = true
	f.StartTLS()
	return f
}

// Each fault of a receiver holds one message where unknown attempts are held, and none where they are retried.
func TestSharingHoldsNoMoreMessages(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		const messages = 300
		hang := func(r *http.Request, _ net.Conn) { <-r.Context().Done() }
		drop := func(_ *http.Request, c net.Conn) { c.Close() }
		const hold, retry = `{}`, `{"on_uncertain":"retry","accept_duplicates":true}`
		cases := []struct {
			name, uncertainty string
			fault             func(*http.Request, net.Conn)
			held              int
			mostConns         int64
			receiver          *fitfulReceiver
		}{
			{name: "sound-retry", uncertainty: retry, mostConns: 3},
			{name: "hang-retry", uncertainty: retry, fault: hang, mostConns: 8},
			{name: "drop-retry", uncertainty: retry, fault: drop, mostConns: messages},
			{name: "hang-hold", uncertainty: hold, fault: hang, held: 4, mostConns: messages},
			{name: "drop-hold", uncertainty: hold, fault: drop, held: 4, mostConns: messages},
		}
		for i := range cases {
			cases[i].receiver = newFitfulReceiver(t, cases[i].fault)
		}
		t.Setenv("SEALANE_SECRET_CA", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cases[0].receiver.Certificate().Raw})))
		b := startNode(t)
		for _, c := range cases {
			definition := fmt.Sprintf(`{"http":{"url":%q,"tls":{"ca":{"env":"SEALANE_SECRET_CA"}},"timeout":"4s"},"uncertainty":%s,
			"retry":{"schedule":["10ms"]}}`, c.receiver.URL, c.uncertainty)
			if code, answer := b.call(t, "PUT", "/v1/destinations/"+c.name, definition); code != http.StatusOK {
				t.Fatal(code, answer)
			}
			items := strings.Repeat(fmt.Sprintf(`,{"destination":%q,"payload":"e30="}`, c.name), messages)
			if code, answer := b.call(t, "POST", "/v1/messages:batch", `{"messages":[`+items[1:]+`]}`); code != http.StatusOK {
				t.Fatal(code, answer)
			}
		}
		for _, c := range cases {
			var lane *sealanev1.Lane
			testwait.Until(t, c.name+" has settled", func() bool {
				lanes, err := b.query.ListLanes(t.Context(), &sealanev1.ListLanesRequest{Destination: c.name})
				if err != nil || len(lanes.GetLanes()) == 0 {
					return false
				}
				lane = lanes.GetLanes()[0]
				return int(lane.GetKept().GetDelivered()) == messages-c.held && int(lane.GetUncertain()) == c.held
			})
			r := c.receiver
			t.Logf("%s: %d faults, %d held, %d requests, %d connections", c.name, r.faults.Load(), c.held, r.requests.Load(), r.conns.Load())
			if r.conns.Load() > c.mostConns || c.fault != nil && r.faults.Load() != 4 {
				t.Errorf("%s: %d connections, %d faults", c.name, r.conns.Load(), r.faults.Load())
			}
		}
	})
}
