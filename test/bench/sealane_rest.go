package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/sealane/sealane/client"
)

// submitREST sends one message as JSON. It sets an idempotency key because the Go client does.
func (e *sealane) submitREST(ctx context.Context, node string, m client.Message) error {
	body, err := json.Marshal(struct {
		Destination string    `json:"destination"`
		Payload     []byte    `json:"payload"`
		Key         string    `json:"idempotency_key"`
		DeliverAt   time.Time `json:"deliver_at,omitzero"`
	}{m.Destination, m.Payload, rand.Text(), m.DeliverAt})
	if err != nil {
		return err
	}
	return e.call(ctx, http.MethodPost, node, "/v1/messages", body)
}

// call makes a REST call. header has names and values in turn.
func (e *sealane) call(ctx context.Context, method, node, path string, body []byte, header ...string) error {
	_, err := e.fetch(ctx, method, node, path, body, header...)
	return err
}

// fetch is like call, and returns the body of the response.
func (e *sealane) fetch(ctx context.Context, method, node, path string, body []byte, header ...string) ([]byte, error) {
	q, err := http.NewRequestWithContext(ctx, method, "http://"+node+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	q.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		q.Header.Set(header[i], header[i+1])
	}
	r, err := e.rest.Do(q)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	answer, err := io.ReadAll(r.Body)
	if r.StatusCode/100 != 2 {
		return nil, fmt.Errorf("the node answered %s: %s", r.Status, answer)
	}
	return answer, err
}
