package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/sealane/sealane/test/support/testcert"
)

// partLifelike runs the deliver part with the load of a webhook service.
const partLifelike = "lifelike"

const (
	lifelikeBytes        = 2048
	lifelikeDestinations = 2000
	lifelikeWorkers      = 2000 // POSTs that a peer may have in flight: enough for 40 000 a second
	answerAfter          = 50 * time.Millisecond
	failOneIn            = 50
	// retryAfter is short because a run ends with its last retry: a usual delay would count as work.
	retryAfter = 100 * time.Millisecond
)

var lifelikeSettings = fmt.Sprintf("Messages of %d bytes go in turn to %d destinations over HTTPS (HTTP/2), each with "+
	"connections of its own, first opened before the warm-up. The receiver verifies a Standard Webhooks signature, answers "+
	"after %v, and fails the first attempt of one message in %d with status 500. The retry is due after %v (Asynq rounds "+
	"that down to a whole second). Peers keep all destinations in the same queues, with no limit or circuit breaker for "+
	"each; they and the bare loop have up to %d POSTs in flight and fetch ahead to match. Sealane retries an attempt with "+
	"an unknown outcome, as the peers do.",
	lifelikeBytes, lifelikeDestinations, answerAfter, failOneIn, retryAfter, lifelikeWorkers)

func (b *bench) lifelike(ctx context.Context, systems []*contender) error {
	return b.each(ctx, partLifelike, b.rounds(), systems, func(ctx context.Context, c *contender) (run, error) {
		return b.closed(ctx, c, true)
	})
}

func (r *results) lifelikeTables(b *strings.Builder) {
	r.rates(b, partLifelike, wrap("LIFELIKE, end to end, closed loop. "+lifelikeSettings, 128, "\n"), "bare", rate)
	r.rates(b, partCustomers, wrap("CUSTOMERS, end to end, closed loop. "+customersSettings, 128, "\n"), "bare", rate)
	t := table{title: "LIFELIKE, at the receiver, for 1 000 messages", head: []string{"failed on purpose", "TLS handshakes"}}
	for _, s := range r.Systems {
		if r.has(partLifelike, s.Name) {
			t.add(s.Title, r.figure(partLifelike, s.Name, func(x run) *float64 { return &x.Retried }).orNot(),
				r.figure(partLifelike, s.Name, func(x run) *float64 { return &x.Handshakes }).orNot())
		}
	}
	t.write(b)
}

// failsOnce picks the messages whose first attempt fails. The choice shifts with each pass over the destinations;
// otherwise the same few would get every failure.
func failsOnce(serial uint64) bool { return (serial+serial/lifelikeDestinations)%failOneIn == 0 }

// lifelikeHandler counts only a request that is signed, whole and sent to the right destination.
func (a *arrivals) lifelikeHandler(t target) (http.HandlerFunc, error) {
	verifier, err := standardwebhooks.NewWebhook(t.Secret)
	var failed sync.Map
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the request was cut off, which the sender notices
		}
		serial := serialOf(body)
		if len(body) != lifelikeBytes || t.URL+r.URL.Path != t.urlOf(int(serial%lifelikeDestinations)) ||
			verifier.Verify(body, r.Header) != nil {
			a.invalid.Add(1)
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		if !pause(r.Context(), answerAfter) {
			return
		}
		if failsOnce(serial) {
			if _, again := failed.LoadOrStore(serial, true); !again {
				a.failed.Add(1)
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
		}
		a.requests.Add(1)
	}, err
}

// serveLifelike serves HTTPS, with a new certificate and signing secret, until the context ends.
func (a *arrivals) serveLifelike(ctx context.Context) (target, error) {
	own := testcert.SelfSigned("receiver")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return target{}, err
	}
	t := target{
		URL:    "https://" + l.Addr().String(),
		CA:     string(own.PEM),
		Secret: newSecret(),
	}
	s := &http.Server{TLSConfig: &tls.Config{Certificates: []tls.Certificate{own.TLS}}}
	s.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			a.handshakes.Add(1)
		}
	}
	if s.Handler, err = a.lifelikeHandler(t); err != nil {
		l.Close()
		return target{}, err
	}
	context.AfterFunc(ctx, func() { s.Close() })
	go func() {
		if err := s.ServeTLS(l, "", ""); ctx.Err() == nil {
			complain("serving HTTPS", err)
		}
	}()
	return t, nil
}
