package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/mapping/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

const generated = `{"generate": true}`

func signedHook(url, secret string) string {
	return `{"http": {"url": "` + url + `", "signing": {"standard_webhooks": {"secret": ` + secret + `}}}}`
}

func (s *streamer) putDestination(name, body string) *sealanev1.ApplyDestinationResponse {
	s.t.Helper()
	return rest(s, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/"+name, body)
}

func (s *streamer) getDestination(name string) *sealanev1.Destination {
	s.t.Helper()
	return rest(s, &sealanev1.Destination{}, "GET destinations/"+name, "")
}

func (s *streamer) rotate(fields string) *sealanev1.RotateSecretResponse {
	s.t.Helper()
	return rest(s, &sealanev1.RotateSecretResponse{}, "POST destinations/hook:rotateSecret", `{"reason": "routine", `+fields+`}`)
}

func TestSecretValuesAreNeverStoredOrShown(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		const value = "Zq7vK2mXw9pLr4TnB8cYd3HsJ6fGa5Ue"
		s, data, r, said := tenancyFiles(t), t.TempDir(), newReceiver(t), &outputs{said: map[string]*bytes.Buffer{}}
		log := slog.New(slog.NewTextHandler(said, &slog.HandlerOptions{Level: slog.LevelDebug}))
		s.nodes = []*server.Node{openNode(t, log, s.configure, func(cfg *server.Config) { cfg.InMemory, cfg.DataDir = false, data })}
		key := rest(s.with(t, "all"), &sealanev1.CreateApiKeyResponse{}, "POST apiKeys", keyBody("", "a", "admin submitter")).Key
		tenant, foreign := s.with(t, key), s.with(t, "foreign")
		fill := strings.NewReplacer("$V", `{"value": "`+value+`"}`, "$S", value, "$HOST", r.Address()).Replace
		for name, body := range map[string]string{
			"basic": `"http": {"url": "http://$HOST", "secret_headers": {"X-Key": $V}, "basic_auth": {"username": "u", "password": $V}}`,
			"oauth": `"http": {"url": "https://$HOST", "tls": {"ca": $V, "client_cert": $V, "client_key": $V},
			"oauth2": {"token_url": "https://$HOST", "client_id": "c", "client_secret": $V}}`,
			"kafka": `"kafka": {"brokers": ["$HOST"], "topic": "t", "sasl": {"mechanism": "PLAIN", "username": "u", "password": $V}}`,
			"nats":  `"nats": {"url": "nats://$HOST", "subject": "s", "stream": "S", "credentials": $V}`,
			"redis": `"redis": {"url": "redis://$HOST", "stream": "s", "password": $V}`,
			"grpc":  `"grpc": {"address": "$HOST", "method": "/a.B/C", "token": $V, "tls": {"ca": $V}}`,
		} {
			body = fill("{" + body + "}")
			tenant.putDestination(name, strings.ReplaceAll(body, value, "earlier"))
			applied := tenant.putDestination(name, body)
			shown := protojson.Format(tenant.getDestination(name))
			said.add("responses", []byte(applied.String()+shown))
			tenant.equal(name, []uint32{applied.Version, tenant.putDestination(name, body).Version, tenant.putDestination(name, shown).Version}, "[2 2 2]")
			copied := tenant.getDestination(name)
			copied.Namespace = ""
			copied.NamespaceCreationId = ""
			foreign.refused("PUT destinations/"+name, protojson.Format(copied), "INVALID_REQUEST", "another namespace")
		}
		for _, bad := range []string{
			`{"value": "$S!"}`, `{"value": "` + strings.Repeat("$S", 200) + `"}`, `{"value": "$S", "generate": true}`, `"$S"`,
			`{"value": ""}`, `{"generate": false}`, `{"encrypted": "$S"}`, `{"value": ["$S"]}`, `{"generate": "$S"}`, `{"value": $S}`,
		} {
			code, text := tenant.node().raw(t, "PUT", "/v1/destinations/bad", strings.NewReader(signedHook(r.URL, fill(bad))))
			tenant.equal(bad, code, 400)
			said.add("the error for "+bad, text)
		}
		tenant.refused("PUT destinations/bad", fill(`{"redis": {"url": "redis://$HOST", "stream": "s", "password": {"generate": true}}}`),
			"INVALID_REQUEST", "redis.password.generate is only for")
		first, second := tenant.putDestination("hook", signedHook(r.URL, generated)).GeneratedSecret, tenant.rotate(`"request_id": "1"`)
		tenant.node().submit(t, &sealanev1.SubmitRequest{Destination: "basic", Payload: []byte("hello")})
		tenant.equal("the header", r.wantSigned(t, "hello").header.Get("X-Key"), value)

		ciphertext := sealing.Signing(tenant.getDestination("hook")).Secret.GetEncrypted()
		tenant.must(s.nodes[0].Close(t.Context()))
		readAll(t, data, said)
		tenant.equal("where the ciphertext is", said.find(ciphertext), "[data directory]")
		for _, plain := range []string{value, key[len(key)-64:], first, second.GeneratedSecret} {
			tenant.equal("where "+plain+" is", said.find(strings.TrimPrefix(plain, "whsec_")), "[]")
		}
	})
}

func TestSecretIsGeneratedOnce(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s, r := startTenancy(t), newReceiver(t)
		tenant, file := s.with(t, "all"), signedHook(r.URL, generated)
		shown := make([]string, 8)
		var wg sync.WaitGroup
		for i := range shown {
			wg.Go(func() { shown[i] = tenant.putDestination("hook", file).GeneratedSecret })
		}
		wg.Wait()
		shown = slices.DeleteFunc(shown, func(s string) bool { return s == "" })
		tenant.equal("secrets and versions", []any{len(shown), tenant.getDestination("hook").Version}, "[1 1]")

		// Applying the file under a new cluster key keeps the secret, and allows the old key to be removed.
		old, err := os.ReadFile(s.Path(secret.KeyFileName))
		tenant.must(err)
		newer := secret.NewKey()
		s.Write(secret.KeyFileName, append([]byte(newer), old...))
		tenant.equal("generated again", tenant.putDestination("hook", file).GeneratedSecret, "")
		s.Write(secret.KeyFileName, []byte(newer))
		tenant.node().submit(t, &sealanev1.SubmitRequest{Destination: "hook", Payload: []byte("hello")})
		r.wantSigned(t, "hello", shown[0])

		// The file can still be applied when the cluster key of a previous secret is lost.
		s.Write(secret.KeyFileName, []byte(secret.NewKey()))
		tenant.rotate(`"request_id": "1"`)
		tenant.putDestination("hook", file)

		newStreamer(t, startNode(t).n).refused("PUT destinations/hook", file, "CLUSTER_KEY_REQUIRED", "sealane secret new-key")
	})
}

func TestSecretRotation(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		r := newReceiver(t)
		tenant, file := startTenancy(t).with(t, "all"), signedHook(r.URL, generated)
		const call = "POST destinations/hook:rotateSecret"
		tenant.refused(call, withReason, "DESTINATION_NOT_FOUND", "")
		tenant.node().apply(t, "hook", r.URL)
		tenant.refused(call, withReason, "INVALID_REQUEST", "nothing to rotate")
		first := tenant.putDestination("hook", file).GeneratedSecret
		pending := map[string]string{}
		for _, payload := range []string{"before", "during", "after", "leaked"} {
			pending[payload] = tenant.node().submit(t, &sealanev1.SubmitRequest{
				Destination: "hook", Payload: []byte(payload), DeliverAt: timestamppb.New(time.Now().Add(time.Hour)),
			}).MessageId
		}
		send := func(payload string, secrets ...string) {
			t.Helper()
			_, err := tenant.node().delivery.Reschedule(t.Context(), &sealanev1.RescheduleRequest{Id: pending[payload], DeliverAt: timestamppb.Now()})
			tenant.must(err)
			r.wantSigned(t, payload, secrets...)
		}
		send("before", first)

		second := tenant.rotate(`"request_id": "1"`)
		tenant.equal("the file again", tenant.putDestination("hook", file).Unchanged, true)
		edited := tenant.getDestination("hook")
		tenant.equal("audit", edited.CreatedBy+" "+edited.RotationReason, "all routine")
		edited.Lane.MaxInFlight++
		tenant.putDestination("hook", protojson.Format(edited))
		retried := tenant.rotate(`"request_id": "1"`)
		tenant.equal("a retry", []any{retried.Unchanged, retried.Version, retried.GeneratedSecret}, []any{true, second.Version, second.GeneratedSecret})
		tenant.refused(call, withReason, "ROTATION_IN_PROGRESS", "force")
		tenant.refused(call, `{"reason": "r", "grace": "721h"}`, "INVALID_REQUEST", "30 days")
		tenant.refused(call, `{"reason": "r", "force": true, "value": "?"}`, "INVALID_REQUEST", "value must be whsec_")
		send("during", second.GeneratedSecret, first)

		third := tenant.rotate(`"force": true, "grace": "1ms"`)
		tenant.until("the grace time ends", func() bool { return time.Now().After(third.PreviousSecretExpiresAt.AsTime()) })
		send("after", third.GeneratedSecret)

		given := fmt.Sprintf(`"grace": "0s", "value": %q`, first)
		tenant.refused(call, `{"reason": "r", `+given+`}`, "SECRET_RETIRED", "force")
		tenant.equal("unchanged", []bool{tenant.rotate(given + `, "force": true`).Unchanged, tenant.rotate(given).Unchanged}, "[false true]")
		send("leaked", first)
	})
}

// A node that leads a shard finds a wrong key while it compares that shard with the catalog, and any other node in a walk
// of its own.
func TestWrongClusterKeyIsLoggedAtStart(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		right, err := secret.EnsureKeyFile(t.TempDir())
		t.Must(err)
		wrong, err := secret.EnsureKeyFile(t.TempDir())
		t.Must(err)
		c := startCluster(t, 3, func(cfg *server.Config) { cfg.ClusterKey, cfg.Shards = right, 1 })
		newStreamer(t, c.Node("n1")).put("destinations/signed",
			`{"http":{"url":"http://receiver.test/","signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`)
		time.Sleep(time.Second) // until every replica has the destination
		synctest.Wait()
		for _, file := range []string{right, wrong} {
			c.StopAll()
			logged := map[string]int{} // before this start
			for id, m := range c.Machines {
				m.Config.ClusterKey = file
				logged[id] = len(t.Logged(id))
			}
			c.StartAll()
			time.Sleep(time.Second)
			synctest.Wait()
			for id, before := range logged {
				complained := strings.Contains(t.Logged(id)[before:], "cluster-key does not decrypt")
				if complained != (file == wrong) {
					t.Errorf("%s complained of its key: %t; the key is wrong: %t", id, complained, file == wrong)
				}
			}
		}
	})
}
