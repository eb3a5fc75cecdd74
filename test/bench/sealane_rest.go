package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testapi"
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
	header = append([]string{"Content-Type", "application/json"}, header...)
	r, err := testapi.REST{URL: "http://" + node, Client: e.rest}.Do(ctx, method, path, bytes.NewReader(body), header...)
	if err == nil && r.Status/100 != 2 {
		return nil, fmt.Errorf("the node answered %d: %s", r.Status, r.Body)
	}
	return r.Body, err
}
