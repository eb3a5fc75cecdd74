package node

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/test/support/testcert"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// encryptedTLS returns a file of cluster keys and a destination's tls field, with PEM of the largest size.
func encryptedTLS(t *testnode.T, receiver *httptest.Server) (keyFile, field string) {
	key, keyFile := []byte(secret.NewKey()), filepath.Join(t.TempDir(), "keys")
	t.Must(os.WriteFile(keyFile, key, 0o600))
	ring, err := secret.Parse(key)
	t.Must(err)
	own := testcert.SelfSigned("sealane", testcert.ClientOnly)
	seal := func(text []byte) string {
		sealed, err := ring.Seal("default", string(text)+strings.Repeat("#", secret.MaxPEMBytes-len(text)))
		t.Must(err)
		return fmt.Sprintf(`{"encrypted":%q}`, sealed)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: receiver.Certificate().Raw})
	return keyFile, fmt.Sprintf(`{"ca":%s,"client_cert":%s,"client_key":%s}`, seal(ca), seal(own.PEM), seal(own.KeyPEM))
}

// A CloudEvent goes to a receiver with mutual TLS and OAuth2, is refused, and is replayed under the same id.
func TestWebhookSettingsReachTheWire(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		t.Setenv("SEALANE_SECRET_CLIENT", "hunter2")
		r := t.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("client_secret") == "hunter2" {
				fmt.Fprint(w, "access_token=issued-token")
				return
			}
			w.WriteHeader(http.StatusNotFound)
			h := r.Header
			fmt.Fprint(w, r.Method, h["Authorization"], h["Ce-Id"], h["Cookie"], h["Webhook-Id"], h["Idempotency-Key"])
		}))
		r.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
		r.StartTLS()
		keyFile, tlsField := encryptedTLS(t, r)
		b := startNode(t, func(cfg *server.Config) { cfg.ClusterKey = keyFile })
		code, answer := b.call(t, "PUT", "/v1/destinations/hook", fmt.Sprintf(`{"http":{"url":%q,"tls":%s,"method":"PUT",
		"oauth2":{"token_url":%[1]q,"client_id":"c","client_secret":{"env":"SEALANE_SECRET_CLIENT"}},
		"forward_headers":["*"],"webhook_id":"message","status_rules":{"404":"dead_letter"}}}`, r.URL, tlsField))
		if code != http.StatusOK {
			t.Fatal(code, answer)
		}
		shown, err := b.destination.GetDestination(t.Context(), &sealanev1.GetDestinationRequest{Name: "hook"})
		t.Must(err)
		again, err := b.destination.ApplyDestination(t.Context(), &sealanev1.ApplyDestinationRequest{Destination: shown.GetDestination()})
		if !again.GetUnchanged() {
			t.Errorf("applying what was shown: %v, %v", again, err)
		}
		_, answer = b.call(t, "POST", "/v1/destinations/hook/messages", "{}", "Ce-Id", "42", "Cookie", "a=b")
		id := fmt.Sprint(answer["message_id"])
		b.await(t, id, sealanev1.GenerationState_DEAD_LETTERED)
		b.api(t).Begin("again", `"replay": {"message_ids": [%q]}`, id)
		testwait.Until(t, "the replay has failed too", func() bool {
			m := b.get(t, id)
			return len(m.GetGenerations()) == 2 && m.GetState() == sealanev1.GenerationState_DEAD_LETTERED
		})
		want := fmt.Sprintf("PUT[Bearer [redacted]] [42] [] [%s] [%[1]s]", id)
		for _, g := range b.get(t, id).GetGenerations() {
			if e := g.GetAttempts()[0].GetOutcome().GetEvidence(); e.GetResponseBody() != want || e.GetRule() != "HTTP_STATUS_RULE" {
				t.Errorf("%v, want %s", e, want)
			}
		}
	})
}
