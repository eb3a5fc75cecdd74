package brokers

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

const wrongPassword = "not-the-right-password"

func TestMain(m *testing.M) {
	check(flag.Set("test.parallel", "8")) // the tests mostly wait for retries
	defer stopSharedKafka()
	programs.PrepareForCheck(programs.Node)
	m.Run()
}

type node struct {
	*client.Client
	t       testing.TB
	process *realnode.Node
}

// startNode starts a node that dials through p, or directly if p is nil.
func startNode(t testing.TB, p *proxy, flags ...string) *node {
	process := realnode.New(t, "--allow-private-destinations", fmt.Sprint("--max-payload-bytes=", 2*sizeLimit))
	process.Flags = append(process.Flags, flags...)
	if p != nil {
		process.Flags = append(process.Flags, "--egress-proxy", p.url.String())
	}
	process.Env = []string{
		"SEALANE_SECRET_CERT=" + string(identity.PEM), "SEALANE_SECRET_KEY=" + string(identity.KeyPEM),
		"SEALANE_SECRET_RIGHT=" + password, "SEALANE_SECRET_WRONG=" + wrongPassword,
		"SEALANE_SECRET_ACME__RIGHT=" + password,
	}
	n := &node{t: t, process: process}
	n.start()
	return n
}

// start also replaces the client, whose connection would wait out its back-off after a restart.
func (n *node) start() {
	n.process.Start()
	n.Client = n.process.Dial(client.Options{})
}

func (n *node) applyText(text string) (*sealanev1.ApplyDestinationResponse, error) {
	d := &sealanev1.Destination{}
	check(prototext.Unmarshal([]byte(text), d))
	return n.Destinations().ApplyDestination(n.t.Context(), &sealanev1.ApplyDestinationRequest{Destination: d})
}

// apply applies a destination for a broker. target and rest are additional fields of the target and the destination.
func (n *node) apply(name string, b *broker, target, rest string) {
	n.t.Helper()
	if _, err := n.applyText(fmt.Sprintf("name: %q %s { %s %s } %s", name, b.kind, b.fields, target, rest)); err != nil {
		n.t.Fatal(err)
	}
}

// webhook applies a destination that answers with a status, and returns its address.
func (n *node) webhook(name string, status int, rest string) string {
	s := testreceiver.Start(n.t, testreceiver.Always(status))
	n.apply(name, &broker{kind: "http"}, fmt.Sprintf("url: %q", s.URL), rest)
	return s.Address()
}

func (n *node) submit(destination string) string {
	return must(n.Submit(n.t.Context(), client.Message{Destination: destination, Payload: []byte("payload")})).MessageID
}

func (n *node) submitMany(count int, message func(int) client.Message) []string {
	ids, stream := make([]string, count), n.Stream(n.t.Context())
	defer stream.Close()
	var wg sync.WaitGroup
	wg.Add(count)
	for i := range ids {
		check(stream.Submit(message(i), func(a client.Accepted, err error) {
			ids[i] = must(a, err).MessageID
			wg.Done()
		}))
	}
	wg.Wait()
	return ids
}

func (n *node) generation(id string) *sealanev1.Generation {
	m, _, err := n.Get(n.t.Context(), id, client.ReadOptions{})
	return must(m, err).GetGenerations()[0]
}

func (n *node) checkLane(destination string, holds func(*sealanev1.Lane) bool) (*sealanev1.Lane, error) {
	resp, err := n.Query().GetLane(n.t.Context(), &sealanev1.GetLaneRequest{Destination: destination})
	if err == nil && !holds(resp.GetLane()) {
		err = fmt.Errorf("the lane is %v", resp.GetLane())
	}
	return resp.GetLane(), err
}

func (n *node) awaitLane(destination, what string, holds func(*sealanev1.Lane) bool) (l *sealanev1.Lane) {
	n.t.Helper()
	testwait.NoError(n.t, what, func() (err error) {
		l, err = n.checkLane(destination, holds)
		return err
	})
	return l
}

func (n *node) drained(destination string) *sealanev1.Lane {
	n.t.Helper()
	return n.awaitLane(destination, "nothing is pending", func(l *sealanev1.Lane) bool { return l.GetPending() == 0 })
}

func (n *node) wantDelivered(destination string, count uint64) {
	n.t.Helper()
	if kept := n.drained(destination).GetKept(); kept.GetDelivered() != count || kept.GetDeadLettered() > 0 {
		n.t.Errorf("%s has %v, want %d delivered", destination, kept, count)
	}
}

// wantDeliveredUnblocked is wantDelivered that does not wait for a lane whose resource seems replaced.
func (n *node) wantDeliveredUnblocked(destination string, count uint64) {
	n.t.Helper()
	blocked := func(l *sealanev1.Lane) bool { return l.GetBlocked().GetClass() == "IDENTITY_CHANGED" }
	if l := n.awaitLane(destination, "an end", func(l *sealanev1.Lane) bool { return l.GetPending() == 0 || blocked(l) }); blocked(l) {
		n.t.Fatal(l.GetBlocked())
	}
	n.wantDelivered(destination, count)
}

// stopped waits until the lane shows the given reason, and returns the lane as text.
func (n *node) stopped(destination, reason string) string {
	n.t.Helper()
	return n.awaitLane(destination, reason, func(l *sealanev1.Lane) bool { return strings.Contains(l.String(), reason) }).String()
}
