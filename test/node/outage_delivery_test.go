package node

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
)

func TestRotatedSecretSignsWaitingMessages(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		oldKey, newKey := strings.Repeat("o", 32), strings.Repeat("n", 32)
		t.Setenv("SEALANE_SECRET_OLD", base64.StdEncoding.EncodeToString([]byte(oldKey)))
		t.Setenv("SEALANE_SECRET_NEW", base64.StdEncoding.EncodeToString([]byte(newKey)))
		peer := testreceiver.Start(t, func(q testreceiver.Request) int {
			for _, key := range []string{oldKey, newKey} {
				mac := hmac.New(sha256.New, []byte(key))
				fmt.Fprintf(mac, "%s.%s.x", q.Header.Get("Webhook-Id"), q.Header.Get("Webhook-Timestamp"))
				want := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
				if !slices.Contains(strings.Fields(q.Header.Get("Webhook-Signature")), want) {
					return http.StatusUnauthorized
				}
			}
			return http.StatusOK
		})
		b := startNode(t)
		sign := func(secrets string) { // the waits are so long that only the secret rotation can end them in time
			b.apply(t, "out", peer.URL, withFields(t, `"retry": {"schedule": ["3600s"]},
			"circuit": {"open_for": "3600s", "failure_threshold": 10},
			"http": {"signing": {"standard_webhooks": {`+secrets+`}}}`))
		}
		sign(`"secret": {"env": "SEALANE_SECRET_OLD"}`)
		ids := make([]string, 10)
		for i := range ids {
			ids[i] = b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("x")}).GetMessageId()
			b.await(t, ids[i], sealanev1.GenerationState_RETRY_WAIT)
		}
		sign(`"secret": {"env": "SEALANE_SECRET_NEW"}, "previous_secret": {"env": "SEALANE_SECRET_OLD"}`)
		for _, id := range ids {
			g := b.await(t, id, sealanev1.GenerationState_DELIVERED).GetGenerations()[0]
			if a := g.GetAttempts(); g.GetDestinationVersion() != 1 || a[len(a)-1].GetCredentialsVersion() != 2 {
				t.Errorf("want version 1 with the credentials of version 2: %v", g)
			}
		}
	})
}

func TestHealthCheckPrecedesTrials(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		var checks atomic.Int32
		peer := t.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet && r.URL.Path == "/health" {
				checks.Add(1)
			}
			if checks.Load() < 4 {
				w.WriteHeader(http.StatusBadGateway)
			}
		}))
		b := startNode(t)
		b.apply(t, "out", peer.URL, withFields(t, `"circuit": {"failure_threshold": 1, "max_open_for": "0.05s"},
		"http": {"health_check": {"url": "`+peer.URL+`/health"}}`))
		// A trial before the fourth check would leave the second message UNCERTAIN too.
		for _, want := range []sealanev1.GenerationState_Value{sealanev1.GenerationState_UNCERTAIN, sealanev1.GenerationState_DELIVERED} {
			b.await(t, b.submit(t, &sealanev1.SubmitRequest{Destination: "out", Payload: []byte("x")}).GetMessageId(), want)
		}
	})
}
