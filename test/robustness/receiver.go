package robustness

import (
	"math/rand/v2"
	"net"
	"net/http"
	"sort"
	"strings"
	"time"

	"github.com/sealane/sealane/test/support/testreceiver"
)

// Receiver behaviours other than responding with a status.
const (
	Dropped   = testreceiver.Dropped   // the connection ends without an answer
	Hung      = testreceiver.Hung      // never answered
	Late      = testreceiver.Late      // answered 200 when the sender has given up
	Truncated = testreceiver.Truncated // 200, whose body ends too early
	Doubled   = testreceiver.Doubled   // 200, twice
	Dripping  = testreceiver.Dripping  // 200, byte by byte
)

// Seen is one request the receiver saw, recorded before it was answered.
type Seen struct {
	WebhookID string
	Path      string
	Attempt   int
	Body      [32]byte
	At        time.Time
	Answer    int // a status, or one of the constants above

	Generation int // 0 for a message's first
}

// Took reports whether the receiver processed the request, whatever the sender learned.
func (s Seen) Took() bool { return testreceiver.Request{Answer: s.Answer}.Took() }

// share is the percentage of requests that get one kind of answer.
type share struct{ percent, answer int }

// Receiver is a webhook endpoint whose responses are chosen at random from a seed. It runs in the test process, so it
// survives every kill of a node. The last path segment selects its behaviour.
type Receiver struct {
	shared *testreceiver.Receiver
	server *http.Server
	url    string
}

// behaviours maps a prefix of the path's last segment to its answers. The remaining requests get 200.
var behaviours = map[string][]share{
	"":           {{3, Dropped}, {5, 500}, {1, 422}, {1, 502}, {1, Truncated}, {1, Doubled}, {1, Dripping}},
	"probe":      {},
	"late":       {{40, Late}, {10, Hung}, {10, Dropped}},
	"refused":    {{100, 422}},
	"unanswered": {{100, Hung}},
	"flaky":      {{30, 503}, {10, 500}, {5, Dropped}},
}

// StartReceiver listens on loopback.
func StartReceiver(seed uint64) (*Receiver, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return StartReceiverAt(l, seed), nil
}

// StartReceiverAt starts a receiver on the given listener.
func StartReceiverAt(l net.Listener, seed uint64) *Receiver {
	random := rand.New(rand.NewPCG(seed, 2))
	shared := testreceiver.New(func(q testreceiver.Request) int { return drawAnswer(random, q.Path) })
	shared.Keep(testreceiver.OnlyHashes)
	r := &Receiver{shared: shared, server: &http.Server{Handler: shared}, url: "http://" + l.Addr().String()}
	go r.server.Serve(l)
	return r
}

// Close stops the receiver.
func (r *Receiver) Close() { r.server.Close() }

// URL is where it listens.
func (r *Receiver) URL() string { return r.url }

// Calm makes the receiver accept everything from now on, so that the run can drain.
func (r *Receiver) Calm() { r.shared.SetScript(nil) }

// Requests returns what was seen so far.
func (r *Receiver) Requests() []Seen { return r.Since(time.Time{}, "") }

// Count is how many requests were seen so far.
func (r *Receiver) Count() int { return r.shared.Count() }

// Since returns what was seen at or after a time, and whose path ends with a suffix.
func (r *Receiver) Since(t time.Time, suffix string) (seen []Seen) {
	all := r.shared.Requests()
	first := sort.Search(len(all), func(i int) bool { return !all[i].At.Before(t) })
	for _, q := range all[first:] {
		if strings.HasSuffix(q.Path, suffix) {
			seen = append(seen, Seen{
				WebhookID: q.ID, Path: q.Path, Attempt: q.Attempt, Body: q.Hash, At: q.At, Answer: q.Answer,
				Generation: q.Generation,
			})
		}
	}
	return seen
}

// FirstAfter is when the first request after a time came, zero if none did yet.
func (r *Receiver) FirstAfter(t time.Time) time.Time {
	if s := r.Since(t, ""); len(s) > 0 {
		return s[0].At
	}
	return time.Time{}
}

func (r *Receiver) ServeHTTP(w http.ResponseWriter, q *http.Request) { r.shared.ServeHTTP(w, q) }

func drawAnswer(random *rand.Rand, path string) int {
	name := path[strings.LastIndexByte(path, '/')+1:]
	shares := behaviours[""]
	for prefix, s := range behaviours {
		if prefix != "" && strings.HasPrefix(name, prefix) {
			shares = s
		}
	}
	n := random.IntN(100)
	for _, s := range shares {
		if n < s.percent {
			return s.answer
		}
		n -= s.percent
	}
	return http.StatusOK
}
