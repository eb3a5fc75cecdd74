package webservers

import (
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testreceiver"
)

const (
	destination = "hook"
	ruleCrossed = "HTTP_CROSSED_CLOSE"
)

// site is a node, and the distant place where a test runs a web server.
type site struct {
	t           *testing.T
	link        *link
	dir         string                // for the server's files
	certificate *testcert.Certificate // nil without TLS
	receiver    *testreceiver.Receiver

	client    *client.Client
	api       testapi.Caller
	submitted []audit.Submitted
}

// newSite starts a node with a destination that has only a URL. The scheme is http or https.
func newSite(t *testing.T, scheme string) *site {
	s := &site{t: t, link: newLink(t), receiver: testreceiver.Start(t, nil)}
	// Workers without root could not read a directory of t.TempDir.
	dir, err := os.MkdirTemp("", "sealane-webserver-")
	check(t, err)
	t.Cleanup(func() { check(t, os.RemoveAll(dir)) })
	check(t, os.Chmod(dir, 0o755))
	s.dir = dir

	node := realnode.New(t, "--allow-private-destinations")
	if scheme == "https" {
		host, _, err := net.SplitHostPort(s.link.far)
		check(t, err)
		s.certificate = testcert.SelfSigned("receiver", testcert.Hosts(host))
		roots, _ := s.certificate.Files(t)
		node.Env = []string{"SSL_CERT_FILE=" + roots}
	}
	node.Start()
	s.client = node.Dial(client.Options{})
	s.api = testapi.New(t, s.client)
	s.api.Define(`{"name": %q, "http": {"url": "%s://%s/app.php"}}`, destination, scheme, s.link.far)
	return s
}

// sendBacklog submits messages while the destination is paused, and then resumes it.
func (s *site) sendBacklog(size int) {
	s.api.Operate(`"pause_lane": {"destination": %q}`, destination)
	const submitters = 16
	s.submitted = make([]audit.Submitted, size)
	var submitting sync.WaitGroup
	for first := range submitters {
		submitting.Go(func() {
			for i := first; i < size; i += submitters {
				s.submitted[i] = s.submit()
			}
		})
	}
	submitting.Wait()
	s.api.Operate(`"resume_lane": {"destination": %q}`, destination)
}

func (s *site) submit() audit.Submitted {
	key := client.NewKey()
	message := client.Message{Destination: destination, IdempotencyKey: key, Payload: []byte(key)}
	accepted, err := s.client.Submit(s.t.Context(), message)
	if err != nil {
		s.t.Errorf("submit: %v", err)
	}
	return audit.Submitted{
		Key: key, Destination: destination, MessageID: accepted.MessageID, Position: accepted.Position,
		Payload: sha256.Sum256(message.Payload), Verdict: audit.VerdictOf(err),
	}
}

// awaitHandled waits until the server has handled some requests in all.
func (s *site) awaitHandled(count int) { s.receiver.Await(s.t, count, testreceiver.Any) }

// tally counts what has become of a backlog.
type tally struct {
	Held        int // messages that stay UNCERTAIN
	HeldHandled int // those of them that the server has handled
	Crossed     int // attempts with the proof that they crossed a close
	Gateway     int // attempts that got a gateway's 503
	Refused     int // attempts that got the application's own 503
}

// settle waits until every message is delivered or held, and audits the ledger.
func (s *site) settle() tally {
	s.api.AwaitLane(destination, "every message is delivered or held", func(l *sealanev1.Lane) bool {
		return l.GetKept().GetDelivered()+l.GetUncertain() == uint64(len(s.submitted))
	})
	var counts tally
	record := audit.Record{Submitted: s.submitted, Gateway: true}
	handled := map[string]int{}
	for _, q := range s.receiver.Requests() {
		record.Requests = append(record.Requests, audit.RequestOf(q))
		if q.Took() {
			handled[q.ID]++
		}
	}
	record.Read = func(m *sealanev1.Message) {
		id := m.Id
		if handled[id] > 1 {
			s.t.Errorf("%s was handled %d times", id, handled[id])
		}
		if m.State == sealanev1.GenerationState_UNCERTAIN {
			counts.Held++
			counts.HeldHandled += handled[id]
		}
		for _, a := range m.Generations[0].Attempts {
			counts.add(a.Outcome.GetEvidence())
			s.compareWithPackets(id, a)
		}
	}
	report, err := audit.Run(s.t.Context(), record, s.api.Query())
	check(s.t, err)
	if report.Failed() {
		s.t.Errorf("the audit fails:\n%s", report)
	}
	s.t.Logf("%d messages: %+v; the longest pause was %s", len(s.submitted), counts, s.longestPause())
	return counts
}

func (c *tally) add(e *sealanev1.Evidence) {
	switch {
	case e.GetRule() == ruleCrossed:
		c.Crossed++
	case e.GetRule() == "HTTP_GATEWAY":
		c.Gateway++
	case e.GetStatus() == http.StatusServiceUnavailable:
		c.Refused++
	}
}

// compareWithPackets requires that an attempt claims the proof only if the packets have it, and is held only if they
// do not.
func (s *site) compareWithPackets(webhookID string, a *sealanev1.Attempt) {
	crossed, seen := s.link.crossedClose(attempt{webhookID, fmt.Sprint(a.Number)})
	if seen && crossed != (a.Outcome.GetEvidence().GetRule() == ruleCrossed) {
		s.t.Errorf("%s: the packets prove that it crossed a close: %t; the ledger has %v", webhookID, crossed, a.Outcome)
	}
}

// longestPause returns the longest time between two handled requests, which shows how soon delivery went on.
func (s *site) longestPause() (longest time.Duration) {
	requests := s.receiver.Requests()
	for i := 1; i < len(requests); i++ {
		longest = max(longest, requests[i].At.Sub(requests[i-1].At))
	}
	return longest.Round(time.Millisecond)
}
