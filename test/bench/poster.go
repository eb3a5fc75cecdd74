package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// target says where and how to POST. It passes between processes as JSON.
type target struct {
	URL    string
	CA     string // PEM; for the lifelike load only
	Secret string // signs requests; for the lifelike load only
	Events bool   // the messages are the events of customers
}

func (t target) lifelike() bool { return t.Secret != "" }

func (t target) String() string {
	text, _ := json.Marshal(t) // strings cannot fail
	return string(text)
}

func (t target) urlOf(destination int) string {
	if !t.lifelike() {
		return t.URL
	}
	return t.URL + "/" + strconv.Itoa(destination)
}

// errRetry is the failure that the lifelike receiver makes on purpose.
var errRetry = errors.New("the receiver answered 500")

// poster makes the POSTs of the bare loop and of all forwarders.
type poster struct {
	target  target
	workers int            // POSTs that its user should keep in flight
	clients []*http.Client // one for each destination, because different hosts cannot share a connection
	signer  *standardwebhooks.Webhook
}

// newPoster takes a target's String, and the number of workers for a receiver that answers at once.
func newPoster(to string, workers int) (p *poster, err error) {
	p = &poster{workers: workers}
	if err := json.Unmarshal([]byte(to), &p.target); err != nil {
		return nil, err
	}
	destinations, roots := 1, x509.NewCertPool()
	if p.target.lifelike() {
		destinations, p.workers = lifelikeDestinations, lifelikeWorkers
		roots.AppendCertsFromPEM([]byte(p.target.CA))
		if p.signer, err = standardwebhooks.NewWebhook(p.target.Secret); err != nil {
			return nil, err
		}
	}
	for range destinations {
		p.clients = append(p.clients, &http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{
			MaxIdleConnsPerHost: workers, TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true,
		}})
	}
	return p, nil
}

// post sends one message. An answer other than 200 is an error.
func (p *poster) post(ctx context.Context, payload []byte) error {
	serial, _ := markOf(payload, markSerial)
	destination := int(serial % uint64(len(p.clients)))
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, p.target.urlOf(destination), bytes.NewReader(payload))
	if err != nil {
		return err
	}
	q.Header.Set("Content-Type", "application/octet-stream")
	if p.signer != nil {
		id, now := strconv.FormatUint(serial, 10), time.Now()
		signature, err := p.signer.Sign(id, now, payload)
		if err != nil {
			return err
		}
		q.Header.Set(standardwebhooks.HeaderWebhookID, id)
		q.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
		q.Header.Set(standardwebhooks.HeaderWebhookSignature, signature)
	}
	resp, err := p.clients[destination].Do(q)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return err
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusInternalServerError:
		return errRetry
	}
	return fmt.Errorf("the receiver answered %s", resp.Status)
}

func (p *poster) close() {
	for _, c := range p.clients {
		c.CloseIdleConnections()
	}
}
