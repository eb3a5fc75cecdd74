package robustness

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/fault"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestPlantedBug sets off a bug in shard 0 of three nodes under load. The nodes stay up, also through a restart, and
// the other shards deliver. After a rolling replacement by the release build, the audit holds.
func TestPlantedBug(t *testing.T) {
	testscale.Nightly(t)
	for _, c := range []plantedCase{
		{bug: bug.SendPanic, finding: "internal_error", accepted: true},
		{bug: bug.CallPanic, finding: "internal_error", transient: true},
		{bug: bug.RelayPanic, finding: "internal_error", published: true},
		{bug: bug.HostPanic, finding: "internal_error", accepted: true, stopsSends: true},
		{bug: bug.ApplyError, finding: "shard_failed", stopsSends: true, stopsWrites: true},
		{bug: bug.ApplyPanic, finding: "shard_failed", stopsSends: true, stopsWrites: true},
	} {
		t.Run(string(c.bug), c.run)
	}
}

type plantedCase struct {
	bug         bug.Planted
	finding     string
	published   bool // the trigger is a stream's entry, and not a submit
	accepted    bool // the submit of the trigger succeeds
	transient   bool // nothing that is stored sets the bug off again
	stopsSends  bool // of shard 0
	stopsWrites bool
}

// plantedRun is a run with one more destination, the victim, which gets the trigger.
type plantedRun struct {
	*Run
	plantedCase
	t      *testing.T
	victim string
}

func (c plantedCase) run(t *testing.T) {
	withBug, corrected := programs.SealaneWithFaults(t), programs.Sealane(t)
	ctx := testwait.Context(t, 10*time.Minute)
	r := &plantedRun{plantedCase: c, t: t}
	r.Run = startRun(ctx, t, func(o *RunOptions) {
		o.Binary = withBug
		o.Net = NewLoopback(nil)
		o.Env = []string{fault.BugVariable + "=" + string(c.bug)}
		o.PerSecond = 100
	})
	_, err := r.AwaitWritable(ctx, time.Now())
	mustRun(t, r.Run, err)
	r.defineVictim()
	r.trigger()
	r.wantConfined()

	for _, m := range r.Members() {
		must(t, r.Kill(m))
	}
	r.launch(r.Members()...)
	if c.transient {
		r.trigger()
	}
	r.wantConfined()

	r.Use(corrected)
	for i, m := range r.Members() {
		must(t, r.Terminate(ctx, m))
		r.launch(m)
		if i == 0 { // a majority still has the bug
			r.wantService()
			continue
		}
		_, err := r.AwaitWritable(testwait.Context(t, testwait.Limit), time.Now())
		mustRun(t, r.Run, err)
	}
	r.eventually(r.triggerDelivered)
	r.eventually(func() error { return r.checkFinding(false) })
	finish(ctx, t, r.Run, nil)
}

func (r *plantedRun) eventually(check func() error) {
	r.t.Helper()
	mustRun(r.t, r.Run, testwait.Poll(testwait.Context(r.t, testwait.Limit), check))
}

func (r *plantedRun) launch(members ...*Member) {
	r.t.Helper()
	for _, m := range members {
		must(r.t, r.Launch(m))
	}
	for _, m := range members {
		mustRun(r.t, r.Run, m.Ready(testwait.Context(r.t, testwait.Limit)))
	}
}

func (r *plantedRun) rest(method, path, body string) {
	r.t.Helper()
	realnode.HTTP(r.t, method, "http://"+r.Members()[0].Site.HTTP+"/v1/"+path, body)
}

// defineVictim makes a destination in shard 0 whose retries outlast the bug. The receiver accepts all that it gets.
func (r *plantedRun) defineVictim() {
	r.victim = "victim"
	for i := 0; catalog.ShardOf("default", r.victim, 0, r.o.Shards) != 0; i++ {
		r.victim = fmt.Sprint("victim-", i)
	}
	r.rest("PUT", "destinations/"+r.victim, `{
		"http": {"url": "`+r.Receiver.URL()+`/probe-victim"},
		"retry": {"max_attempts": 100, "initial_backoff": "1s", "max_backoff": "8s"},
		"circuit": {"failure_threshold": 100},
		"uncertainty": {"on_uncertain": "retry", "accept_duplicates": true}
	}`)
}

// submit makes one try through one node, and records it for the audit.
func (r *plantedRun) submit(m *Member, payload string) error {
	request := &sealanev1.SubmitRequest{Destination: r.victim, Payload: []byte(payload), IdempotencyKey: client.NewKey()}
	response, err := m.Delivery().Submit(testwait.Context(r.t, 30*time.Second), request)
	s := audit.Submitted{Key: request.IdempotencyKey, Payload: sha256.Sum256(request.Payload), MessageID: response.GetMessageId()}
	if err != nil {
		s.Verdict = audit.MaybeAccepted
	}
	if certainlyRefused(err) {
		s.Verdict = audit.WasNotAccepted
	}
	r.Include(s)
	return err
}

func certainlyRefused(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		d, _ := detail.(*sealanev1.SubmitErrorDetail)
		return d.GetAcceptance() == sealanev1.Acceptance_NOT_ACCEPTED
	})
}

func (r *plantedRun) trigger() {
	if r.published {
		// The subscription comes last, because a publish may serve existing subscriptions without the relay.
		r.rest("PUT", "streams/planted", `{}`)
		r.rest("POST", "streams/planted/entries", bug.Trigger)
		r.rest("PUT", "subscriptions/planted", `{"stream": "planted", "start": "beginning", "destination": "`+r.victim+`"}`)
		r.Include(audit.Submitted{Payload: sha256.Sum256([]byte(bug.Trigger)), Verdict: audit.MaybeAccepted}) // it has no key
		return
	}
	var err error
	r.eventually(func() error { // a leadership may be on the move
		err = r.submit(r.Members()[0], bug.Trigger)
		if r.accepted || certainlyRefused(err) {
			return err
		}
		return nil
	})
	if err == nil && !r.accepted {
		r.t.Error("the submit of the trigger has succeeded")
	}
}

func (r *plantedRun) wantConfined() {
	r.t.Helper()
	r.eventually(func() error { return r.checkFinding(true) })
	r.wantService()
}

// checkFinding asks every node, and so also requires that all are up.
func (r *plantedRun) checkFinding(want bool) error {
	for _, m := range r.Members() {
		view, err := m.view(r.t.Context())
		if err != nil {
			return err
		}
		has := slices.ContainsFunc(view.GetFindings(), func(f *sealanev1.Finding) bool { return f.GetKind() == r.finding })
		if has != want {
			return fmt.Errorf("whether %s shows %s: %v", m.ID, r.finding, has)
		}
	}
	return nil
}

// wantService waits until every shard that the bug spares has delivered a new message, and a failed shard refuses.
func (r *plantedRun) wantService() {
	r.t.Helper()
	since := time.Now()
	r.eventually(func() error {
		for _, p := range r.Probes {
			spared := p.Shard != 0 || !r.stopsSends
			if _, sent := p.SentSince(r.Receiver, since); spared && !sent {
				return fmt.Errorf("shard %d does not send", p.Shard)
			}
		}
		return nil
	})
	if !r.stopsWrites {
		return
	}
	for _, m := range r.Members() {
		if err := r.submit(m, "harmless"); status.Code(err) != codes.Unavailable {
			r.t.Errorf("a submit to the failed shard through %s: %v", m.ID, err)
		}
	}
}

func (r *plantedRun) triggerDelivered() error {
	trigger := sha256.Sum256([]byte(bug.Trigger))
	if !slices.ContainsFunc(r.Receiver.Requests(), func(s Seen) bool { return s.Body == trigger }) {
		return errors.New("the trigger has not been delivered")
	}
	return nil
}
