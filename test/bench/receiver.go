package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/test/support/testapi"
)

// counts is what the receiver reports.
type counts struct {
	Requests   uint64  `json:"requests"` // answered with 200
	Failed     uint64  `json:"failed"`   // on purpose
	Invalid    uint64  `json:"invalid"`
	Handshakes uint64  `json:"handshakes"`
	Lags       []int64 `json:"lags_ns"` // from the time in a payload to its request; returned once, and only when asked for
}

// arrivals are the receiver's counters.
type arrivals struct{ requests, failed, invalid, handshakes atomic.Uint64 }

// receive is the child process role of the receiver, for the part that its argument names. It prints the URL of its
// counts, then its target. In all parts but lifelike and customers it answers every POST with 200 at once.
func receive(ctx context.Context, args []string, ready func(string)) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	var a arrivals
	url := "http://" + l.Addr().String()
	to := target{URL: url}
	if args[0] == partLifelike || args[0] == partCustomers {
		if to, err = a.serveLifelike(ctx); err != nil {
			return err
		}
	}
	to.Events = slices.Contains([]string{partCustomers, partEvents, partCopies, partBurst, partLightEvents}, args[0])
	var mu sync.Mutex
	lags := map[string][]int64{} // by the path of the request
	mux := http.NewServeMux()
	mux.HandleFunc("POST /", func(_ http.ResponseWriter, r *http.Request) {
		now := time.Now().UnixNano()
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the request was cut off, which the sender notices
		}
		a.requests.Add(1)
		if due, ok := markOf(body, markTime); ok {
			mu.Lock()
			lags[r.URL.Path] = append(lags[r.URL.Path], now-int64(due))
			mu.Unlock()
		}
	})
	mux.HandleFunc("GET /counts", func(w http.ResponseWriter, r *http.Request) {
		c := counts{Requests: a.requests.Load(), Failed: a.failed.Load(), Invalid: a.invalid.Load(), Handshakes: a.handshakes.Load()}
		if path := r.URL.Query().Get("lags"); path != "" {
			mu.Lock()
			c.Lags = lags[path]
			delete(lags, path)
			mu.Unlock()
		}
		_ = json.NewEncoder(w).Encode(c) // the caller notices a truncated response
	})
	s := &http.Server{Handler: mux}
	context.AfterFunc(ctx, func() { s.Close() })
	ready(url + " " + to.String())
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// receiver is the running receiver process.
type receiver struct {
	*child
	url    string // of the counts
	target target
}

func startReceiver(ctx context.Context, part string) (*receiver, error) {
	c, line, err := startRole(ctx, "receive", part)
	if err != nil {
		return nil, err
	}
	url, to, _ := strings.Cut(line, " ")
	r := &receiver{child: c, url: url}
	if err := json.Unmarshal([]byte(to), &r.target); err != nil {
		return nil, errors.Join(err, c.stop())
	}
	return r, nil
}

// counts returns the number of requests so far.
func (r *receiver) counts(ctx context.Context) (counts, error) { return r.ask(ctx, "/counts") }

// takeLags returns the lags of the requests to a path since the last call.
func (r *receiver) takeLags(ctx context.Context, path string) ([]time.Duration, error) {
	c, err := r.ask(ctx, "/counts?lags="+path)
	out := make([]time.Duration, len(c.Lags))
	for i, l := range c.Lags {
		out[i] = time.Duration(l)
	}
	return out, err
}

func (r *receiver) ask(ctx context.Context, path string) (c counts, err error) {
	text, err := testapi.REST{URL: r.url, Client: http.DefaultClient}.Call(ctx, http.MethodGet, path, "")
	if err != nil {
		return c, err
	}
	if err = json.Unmarshal([]byte(text), &c); err == nil && c.Invalid > 0 {
		err = fmt.Errorf("%d requests had a wrong signature, size or destination", c.Invalid)
	}
	return c, err
}
