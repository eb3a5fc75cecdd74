package node

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestOperatorIsTold(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		recv, ctx := newReceiver(t), t.Context()
		c := startCluster(t, 1)
		inLog := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(t.Logged("n1")) }
		b := connect(t, c.Node("n1"))
		logged := func(event, destination string) {
			t.Helper()
			testwait.Until(t, event, func() bool { return inLog(event + ".*destination=" + destination) })
		}
		gauge := func(name, destination string, on bool) {
			t.Helper()
			series := fmt.Sprintf("sealane_destination_%s{destination=%q}", name, destination)
			testwait.Until(t, fmt.Sprint(series, on), func() bool { return c.sum(series) > 0 == on })
		}
		for _, name := range []string{"moved", "reset"} {
			b.apply(t, name, recv.URL+"/drop?token=hunter2", func(d *sealanev1.Destination) {
				d.Circuit = &sealanev1.CircuitPolicy{FailureThreshold: 1, OpenFor: durationpb.New(time.Hour)}
			})
			b.submit(t, &sealanev1.SubmitRequest{Destination: name})
			logged("message held", name)
			logged("circuit opened", name)
			gauge("circuit_open", name, true)
		}

		b.submit(t, &sealanev1.SubmitRequest{Destination: "moved"})
		b.apply(t, "moved", recv.URL+"/ok", withFields(t, `"follow_newest": false`))
		gauge("oldest_due_seconds", "moved", true)
		gauge("circuit_open", "moved", true)
		c.order(ctx, "n1", testapi.Request("repin", `"repin_messages": {"destination": "moved"}`))
		gauge("circuit_open", "moved", false)
		gauge("oldest_due_seconds", "moved", false)

		c.order(ctx, "n1", testapi.Request("reset", `"reset_circuit": {"destination": "reset"}`))
		logged("circuit closed", "reset")

		b.apply(t, "unset", recv.URL, func(d *sealanev1.Destination) {
			missing := &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Env{Env: "SEALANE_SECRET_UNSET"}}
			d.GetHttp().SecretHeaders = map[string]*sealanev1.SecretReference{"X-Key": missing}
		})
		b.submit(t, &sealanev1.SubmitRequest{Destination: "unset"})
		logged("lane blocked", "unset")
		gauge("blocked", "unset", true)
		if inLog("hunter2|/drop") {
			t.Error("the log shows the path or the query of a URL")
		}
		if host := strings.TrimPrefix(recv.URL, "http://"); !inLog("circuit opened.* target=" + host + " ") {
			t.Errorf("the log does not name the host %s", host)
		}
	})
}

func TestTransfersAreNotUnplannedElections(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		unplanned := func() float64 { return c.sum("sealane_unplanned_elections_total") }
		if got := unplanned(); got < 5 {
			t.Errorf("%v elections founded five groups", got)
		}
		testwait.Until(t, "a transfer that is not counted", func() bool {
			before := unplanned()
			for _, n := range c.Nodes() {
				if control := partsOf(n).Groups.Control; control.Ref.Leads() {
					return control.Group.TransferLeadership(t.Context()) == nil && control.Refresh(t.Context()) == nil && unplanned() == before
				}
			}
			return false
		})
	})
}
