package node

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// ledger is a receiver that can drop its responses, and that answers probes about what it has received.
type ledger struct {
	*httptest.Server
	mu      sync.Mutex
	has     map[string]bool
	keeps   bool // it stores deliveries
	answers bool // it responds to deliveries
	status  int  // status of every probe response; 0 means 200 or 404 according to has
}

func newLedger(t *testnode.T) *ledger {
	t.Helper()
	l := &ledger{has: map[string]bool{}}
	l.Server = t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if r.Method == http.MethodPost {
			if l.keeps {
				l.has[r.Header.Get("Webhook-Id")] = true
			}
			if !l.answers {
				panic(http.ErrAbortHandler)
			}
			return
		}
		switch id := strings.TrimPrefix(r.URL.Path, "/has/"); {
		case l.status != 0:
			w.WriteHeader(l.status)
		case !l.has[id]:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	t.Cleanup(l.Server.Close)
	return l
}

func (l *ledger) set(fn func(l *ledger)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fn(l)
}

func (l *ledger) probe(d *sealanev1.Destination) {
	d.Uncertainty = &sealanev1.UncertaintyPolicy{Probe: &sealanev1.HttpProbe{
		Url: l.URL + "/has/{webhook_id}", Found: []uint32{200}, Absent: []uint32{404}, AbsentIsAuthoritative: true, InFlightBound: durationpb.New(time.Millisecond),
	}}
}

// A probe from the destination's definition to the ledger: what the receiver has becomes DELIVERED, what it lacks is
// sent again, and neither needs an operator.
func TestProbeDecides(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		l := newLedger(t)
		b := startNode(t)
		b.apply(t, "out", l.URL+"/hook", l.probe)
		l.set(func(l *ledger) { l.keeps = true })
		there := b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("x")}).GetMessageId()
		m := b.await(t, there, sealanev1.GenerationState_DELIVERED)
		r := m.GetGenerations()[0].GetAttempts()[0].GetResolutions()
		if len(r) != 1 || r[0].GetEvidence().GetRule() != "PROBE_FOUND" || r[0].GetEvidence().GetStatus() != 200 || r[0].GetOverride() || m.GetPossibleDuplicate() {
			t.Fatal(m)
		}
		l.set(func(l *ledger) { l.keeps, l.status = false, http.StatusAccepted })
		lost := b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("x")}).GetMessageId()
		b.await(t, lost, sealanev1.GenerationState_UNCERTAIN)
		u := b.inbox(t, "an answer that says nothing", func(u *sealanev1.UncertainAttempt) bool { return u.GetLastProbe().GetAskedAt() != nil })
		if p := u.GetLastProbe(); p.GetAnswer() != sealanev1.ProbeAnswer_NO_STATEMENT || p.GetStatus() != 202 || p.GetMeaning() == "" || p.GetNextAt() == nil || p.GetRemoteAddress() == "" {
			t.Fatal(u)
		}
		l.set(func(l *ledger) { l.keeps, l.answers, l.status = true, true, 0 })
		m = b.await(t, lost, sealanev1.GenerationState_DELIVERED)
		attempts := m.GetGenerations()[0].GetAttempts()
		if len(attempts) != 2 || attempts[0].GetSideEffect() != sealanev1.SideEffect_NOT_PUBLISHED || m.GetPossibleDuplicate() {
			t.Fatal(m)
		}
		if e := attempts[0].GetResolutions()[0].GetEvidence(); e.GetRule() != "PROBE_ABSENT" || e.GetStatus() != 404 {
			t.Fatal(e)
		}
	})
}

func TestProbeIsAddedDuringAnIncident(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		l, elsewhere := newLedger(t), newLedger(t)
		b := startNode(t)
		strand := func(destination string, kept bool) string {
			l.set(func(l *ledger) { l.keeps = kept })
			id := b.submit(t, &sealanev1.SubmitRequest{Destination: destination, Payload: []byte("x")}).GetMessageId()
			b.await(t, id, sealanev1.GenerationState_UNCERTAIN)
			return id
		}
		b.apply(t, "same", l.URL+"/hook")
		b.apply(t, "moved", l.URL+"/hook")
		there, lost, moved := strand("same", true), strand("same", false), strand("moved", true)
		t.Pause(time.Hour) // the leader forgets idle lanes

		l.set(func(l *ledger) { l.keeps, l.answers = true, true })
		b.apply(t, "same", l.URL+"/hook", l.probe)
		b.apply(t, "moved", elsewhere.URL+"/hook", elsewhere.probe)
		t.Pause(time.Minute)
		for id, attempts := range map[string]int{there: 1, lost: 2} {
			m := b.get(t, id)
			if m.GetState() != sealanev1.GenerationState_DELIVERED || len(m.GetGenerations()[0].GetAttempts()) != attempts {
				t.Errorf("want it delivered with %d attempts: %v", attempts, m)
			}
		}
		if m := b.get(t, moved); m.GetState() != sealanev1.GenerationState_UNCERTAIN {
			t.Errorf("another receiver's answer has decided: %v", m)
		}
	})
}

// Probe results through the HTTP adapter: found, absent, absent but not authoritative, in progress, garbage and
// unreachable. Only the first two settle anything.
func TestProbeAnswers(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		lost := newReceiver(t)
		peer := t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch path.Dir(r.URL.Path) {
			case "/found":
			case "/absent":
				w.WriteHeader(http.StatusNotFound)
			case "/progress":
				w.WriteHeader(http.StatusConflict)
			case "/garbage":
				c, _, err := http.NewResponseController(w).Hijack()
				if err != nil {
					t.Error(err)
					return
				}
				_, _ = io.WriteString(c, "220 mail.example.com ESMTP\r\n") // an invalid response, whether or not the write succeeds
				c.Close()
			}
		}))
		b := startNode(t)
		uncertain, retry := sealanev1.GenerationState_UNCERTAIN, sealanev1.GenerationState_RETRY_WAIT
		for name, c := range map[string]struct {
			url           string
			authoritative bool
			answer        sealanev1.ProbeAnswer_Value
			state         sealanev1.GenerationState_Value
		}{
			"found":       {peer.URL + "/found/", true, sealanev1.ProbeAnswer_FOUND, sealanev1.GenerationState_DELIVERED},
			"absent":      {peer.URL + "/absent/", true, sealanev1.ProbeAnswer_ABSENT, retry},
			"informal":    {peer.URL + "/absent/", false, sealanev1.ProbeAnswer_ABSENT, uncertain},
			"progress":    {peer.URL + "/progress/", true, sealanev1.ProbeAnswer_NO_STATEMENT, uncertain},
			"garbage":     {peer.URL + "/garbage/", true, sealanev1.ProbeAnswer_NO_ANSWER, uncertain},
			"unreachable": {"http://127.0.0.1:1/", true, sealanev1.ProbeAnswer_NO_ANSWER, uncertain},
		} {
			t.Case(name, func() {
				b.apply(t, name, lost.URL+"/drop", func(d *sealanev1.Destination) {
					d.Retry = &sealanev1.RetryPolicy{InitialBackoff: durationpb.New(time.Hour), Jitter: sealanev1.Jitter_none}
					d.Uncertainty = &sealanev1.UncertaintyPolicy{Probe: &sealanev1.HttpProbe{
						Url: c.url + "{webhook_id}", Found: []uint32{200}, Absent: []uint32{404}, AbsentIsAuthoritative: c.authoritative, InFlightBound: durationpb.New(time.Millisecond),
					}}
				})
				id := b.submit(t, &sealanev1.SubmitRequest{Destination: name, Payload: []byte("x")}).GetMessageId()
				if c.state == uncertain {
					u := b.inbox(t, name, func(u *sealanev1.UncertainAttempt) bool {
						return u.GetMessageId() == id && u.GetLastProbe().GetAskedAt() != nil
					})
					if u.GetLastProbe().GetAnswer() != c.answer {
						t.Errorf("%v", u.GetLastProbe())
					}
				}
				m := b.await(t, id, c.state)
				if n := len(m.GetGenerations()[0].GetAttempts()[0].GetResolutions()); (n == 0) != (c.state == uncertain) {
					t.Errorf("%d pieces of evidence for %s", n, c.state)
				}
			})
		}
	})
}

// A first probe in flight is shown, although it has no answer yet.
func TestFirstQuestion(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		lost, peer := newReceiver(t), testreceiver.Start(t, testreceiver.Always(testreceiver.Hung))
		b := startNode(t)
		b.apply(t, "out", lost.URL+"/drop", func(d *sealanev1.Destination) {
			d.Uncertainty = &sealanev1.UncertaintyPolicy{Probe: &sealanev1.HttpProbe{Url: peer.URL + "/{webhook_id}", Found: []uint32{200}, Absent: []uint32{404}}}
		})
		b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("x")})
		b.inbox(t, "a first question under way", func(u *sealanev1.UncertainAttempt) bool {
			p := u.GetLastProbe()
			return p != nil && p.GetAskedAt() == nil && p.GetNextAt() == nil
		})
	})
}

// The ages in a read advance on every node, even while the shard is idle and its clock stands still.
func TestTimePassesWhileIdle(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		ctx := testwait.Context(t, patience)
		c.until(ctx, "n1", "three voters", replicated(3))
		followers := 0
		for id, n := range c.Nodes() {
			sh, err := partsOf(n).Groups.ShardAt(0)
			t.Must(err)
			look := func() *read.View {
				v, _, err := partsOf(n).Reader.View(ctx, sh, read.Freshness{Consistency: sealanev1.Consistency_local})
				t.Must(err)
				v.Close()
				<-time.After(time.Millisecond) // fake time passes only while everything waits
				return v
			}
			before, now := look(), look()
			for before.Applied != now.Applied || before.Clock != now.Clock {
				before, now = now, look()
			}
			if now.Now <= before.Now {
				t.Errorf("%s: at clock %d it was %d, and %d later", id, now.Clock, before.Now, now.Now)
			}
			if !now.Leader {
				followers++
			}
		}
		if followers == 0 {
			t.Error("no follower was asked")
		}
	})
}

// inbox waits until an uncertain attempt is as wanted.
func (b *bench) inbox(t *testnode.T, what string, ok func(*sealanev1.UncertainAttempt) bool) (found *sealanev1.UncertainAttempt) {
	t.Helper()
	testwait.NoError(t, what, func() error {
		list, err := b.query.ListUncertainAttempts(t.Context(), &sealanev1.ListUncertainAttemptsRequest{})
		t.Must(err)
		i := slices.IndexFunc(list.GetUncertainAttempts(), ok)
		if i < 0 {
			return fmt.Errorf("the list is %v", list)
		}
		found = list.GetUncertainAttempts()[i]
		return nil
	})
	return found
}

// Any node shows the leader's latest probe answer, and judges an action as the leader does.
func TestProbeAcrossNodes(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		l := newLedger(t)
		l.set(func(l *ledger) { l.status = http.StatusAccepted })
		c := startCluster(t, 5) // two of them without a replica
		ctx := testwait.Context(t, patience)
		d := &sealanev1.Destination{Name: "out", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: l.URL + "/hook"}}}
		l.probe(d)
		if _, err := sealanev1.NewDestinationServiceClient(c.conn("n1")).ApplyDestination(ctx, &sealanev1.ApplyDestinationRequest{Destination: d}); err != nil {
			t.Fatal(err)
		}
		m, err := sealanev1.NewDeliveryServiceClient(c.conn("n2")).Submit(ctx, &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("x"), IdempotencyKey: "k"})
		t.Must(err)
		for _, id := range []string{"n1", "n2", "n3", "n4", "n5"} {
			query := sealanev1.NewQueryServiceClient(c.conn(id))
			testwait.Until(t, id+" shows the probe's answer", func() bool {
				list, err := query.ListUncertainAttempts(ctx, &sealanev1.ListUncertainAttemptsRequest{IncludeCounts: true})
				t.Must(err)
				rows := list.GetUncertainAttempts()
				return len(rows) == 1 && rows[0].GetLastProbe().GetStatus() == http.StatusAccepted && len(list.GetCounts()) == 1
			})
			p, err := sealanev1.NewControlServiceClient(c.conn(id)).Preflight(ctx, &sealanev1.PreflightRequest{
				Id: m.GetMessageId(), Action: sealanev1.IntendedAction_cancel, Consistency: sealanev1.Consistency_linearizable,
			})
			if err != nil || p.GetRefusalReason() != "TOO_LATE" {
				t.Fatalf("%s: %v %v", id, p, err)
			}
		}
	})
}
