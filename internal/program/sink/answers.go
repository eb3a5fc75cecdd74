package sink

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// MaxSlow limits the delay of /slow, so that a typing error does not hang a demo.
const MaxSlow = 10 * time.Minute

// answer describes how the sink responds to one request.
type answer struct {
	status int // 0 if no response is sent
	delay  time.Duration
	header [2]string
	drop   bool
	hang   bool
	text   string
}

// choose finds the answer of a path:
//
//	/ok                    200
//	/verify                401 if Options.SecretsFile is set and the signature is not valid, else 200
//	/status/{code}         that status
//	/flaky/{n}             503 for the first n requests with a webhook id, then 200
//	/retry-after/{seconds} 503 with Retry-After for the first request with a webhook id, then 200
//	/slow/{duration}       200 after the duration
//	/hang                  no answer
//	/drop                  the whole body is read, then the connection is closed without an answer
//	anything else          200
func (s *Sink) choose(path, id, verification string) answer {
	if as, changed := s.modes.Load(path); changed {
		path = as.(string)
	}
	head, rest, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch head {
	case "verify":
		// Without secrets this is a path like any other.
		if verification != "" && verification != valid {
			return answer{status: http.StatusUnauthorized, text: "sink: " + verification + "\n"}
		}
	case "status":
		code, err := strconv.Atoi(rest)
		if err != nil || code < 200 || code > 999 {
			return badRequest("/status/{code}: code must be from 200 to 999")
		}
		return answer{status: code}
	case "flaky":
		n, err := strconv.Atoi(rest)
		if err != nil || n < 0 {
			return badRequest("/flaky/{n}: n must be a number")
		}
		if s.seen(path, id) <= n {
			return answer{status: http.StatusServiceUnavailable}
		}
	case "retry-after":
		if n, err := strconv.Atoi(rest); err != nil || n < 0 {
			return badRequest("/retry-after/{seconds}: seconds must be a number")
		}
		if s.seen(path, id) == 1 {
			return answer{status: http.StatusServiceUnavailable, header: [2]string{"Retry-After", rest}}
		}
	case "slow":
		d, err := time.ParseDuration(rest)
		if err != nil || d < 0 || d > MaxSlow {
			return badRequest(fmt.Sprintf("/slow/{duration}: duration must be from 0s to %s", MaxSlow))
		}
		return answer{status: http.StatusOK, delay: d}
	case "hang":
		return answer{hang: true}
	case "drop":
		return answer{drop: true}
	}
	return answer{status: http.StatusOK}
}

func badRequest(text string) answer {
	return answer{status: http.StatusBadRequest, text: "sink: " + text + "\n"}
}

// seen counts a request, and returns how many requests with this webhook id the path has now received.
func (s *Sink) seen(path, id string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := requestKey{path, id}
	if len(s.requestCounts) >= DefaultRecords {
		clear(s.requestCounts)
	}
	s.requestCounts[k]++
	return s.requestCounts[k]
}

func (a answer) send(s *Sink, w http.ResponseWriter, r *http.Request) {
	switch {
	case a.drop:
		dropConnection(w)
		return
	case a.hang:
		s.wait(r, -1)
		return
	case a.delay > 0:
		s.wait(r, a.delay)
	}
	if a.header[0] != "" {
		w.Header().Set(a.header[0], a.header[1])
	}
	w.WriteHeader(a.status)
	if a.text != "" {
		_, _ = w.Write([]byte(a.text)) // an error means that the client has disconnected
	}
}

// wait blocks for d, or indefinitely if d is negative. It returns early if the client disconnects or the sink is
// closed.
func (s *Sink) wait(r *http.Request, d time.Duration) {
	var timer <-chan time.Time
	if d >= 0 {
		timer = time.After(d)
	}
	select {
	case <-timer:
	case <-r.Context().Done():
	case <-s.closed:
	}
}

// dropConnection closes the connection without sending a response. Over HTTP/2 the stream is reset instead.
func dropConnection(w http.ResponseWriter) {
	c, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0) // send a TCP reset, which the client cannot mistake for an orderly close
	}
	c.Close()
}
