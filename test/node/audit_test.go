package node

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/metadata"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// auditCase is a secured node with an audit log.
type auditCase struct {
	*tenancy
	t    *testnode.T
	path string
	seen int // bytes of the file
}

func startAudited(t *testnode.T, change ...func(*server.Config)) *auditCase {
	path := filepath.Join(t.TempDir(), "audit.log")
	s := startTenancy(t, append(change, func(cfg *server.Config) { cfg.AuditLog = path })...)
	s.Node = s.nodes[0]
	return &auditCase{tenancy: s, t: t, path: path}
}

func (c *auditCase) text() string {
	synctest.Wait()
	b, err := os.ReadFile(c.path)
	c.t.Must(err)
	return string(b)
}

// want compares the new lines, each as actor or key, namespace, method, object, result and claimed address.
func (c *auditCase) want(want ...string) {
	c.t.Helper()
	var got []string
	for line := range strings.Lines(c.text()[c.seen:]) {
		c.seen += len(line)
		var r struct {
			Time                                                 time.Time
			Node, Actor, Namespace, Source, Call, Object, Result string
			KeyID                                                string `json:"key_id"`
			Claimed                                              string `json:"claimed_forwarded_for"`
		}
		c.t.Must(json.Unmarshal([]byte(line), &r))
		if r.Time.IsZero() || r.Node != "node-1" || r.Source == "" {
			c.t.Errorf("no time, node or source: %s", line)
		}
		_, method, _ := strings.Cut(r.Call, "Service/")
		words := []string{r.Actor, r.KeyID, r.Namespace, cmp.Or(method, r.Call), r.Object, r.Result, r.Claimed}
		got = append(got, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the log has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (c *auditCase) lacks(secrets ...string) {
	c.t.Helper()
	for _, s := range secrets {
		if strings.Contains(c.text(), s) {
			c.t.Errorf("the log has %q:\n%s", s, c.text())
		}
	}
}

func TestAuditOfChanges(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		all, b, url := c.with(t, "all"), c.as(t, "all"), newReceiver(t).URL+"/private-path"
		ctx := metadata.AppendToOutgoingContext(t.Context(), "x-forwarded-for", "192.0.2.1")
		_, err := b.destination.ApplyDestination(ctx, definition("a", url))
		t.Must(err)
		rest(all, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/a", `{"http": {"url": "`+url+`"}}`, "X-Forwarded-For", "192.0.2.1")
		c.want("all default ApplyDestination destination/a OK 192.0.2.1", "all default ApplyDestination destination/a OK 192.0.2.1")

		key := rest(all, &sealanev1.CreateApiKeyResponse{}, "POST apiKeys", keyBody("default", "k", "reader"))
		all.refused("POST apiKeys/"+key.Key+":revoke", withReason, "INVALID_REQUEST", "")
		all.complete("POST operations", `{"operation_id": "op", "reason": "why", "pause_lane": {"destination": "a"}}`)
		all.put("streams/events", "{}")
		link := rest(all, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}")
		c.want("all default CreateApiKey api_key/"+key.ApiKey.Id+" OK", "all default RevokeApiKey api_key/slk_… INVALID_REQUEST",
			"all default CreateOperation operation/op OK", "all default ApplyStream stream/events OK", "all default CreatePortalLink portal_link OK")

		customer := c.with(t, link.Token)
		hook := rest(customer, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/hook",
			`{"http": {"url": "`+url+`"}, "subscribe": {"stream": "events"}}`)
		customer.refused("GET apiKeys", "", "ROLE_REQUIRED", "")
		c.want("portal:all default ApplyDestination destination/hook OK", "portal:all default ListApiKeys ROLE_REQUIRED")

		all.newNamespace("acme")
		rest(all, &sealanev1.ApplyStreamResponse{}, "PUT streams/s", "{}", access.NamespaceHeader, "acme")
		c.want("all default CreateNamespace namespace/acme OK", "all acme ApplyStream stream/s OK")
		c.lacks("private-path", key.Key, link.Token, hook.GeneratedSecret, c.keys["all"].Text)
	})
}

func TestAuditOfTheReasonHeader(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		for sent, want := range map[string]string{
			"caf%C3%A9%0A":                 `café\n`,
			"50% fail":                     "50% fail",
			c.keys["all"].Text + " leaked": "slk_… leaked",
			strings.Repeat("x", 300):       strings.Repeat("x", 256) + "…",
		} {
			rest(c.with(t, "all"), &sealanev1.ApplyStreamResponse{}, "PUT streams/s", "{}", "Sealane-Reason", sent)
			if !strings.Contains(c.text(), `"reason":"`+want+`"`) {
				t.Errorf("the log lacks the reason %q:\n%s", want, c.text())
			}
		}

		c.seen = len(c.text())
		reader, url := c.as(t, "reader"), newReceiver(t).URL
		for _, reason := range []string{"one", "two"} {
			ctx := metadata.AppendToOutgoingContext(t.Context(), "sealane-reason", reason)
			_, _ = reader.destination.ApplyDestination(ctx, definition("a", url))
		}
		c.want("reader default ApplyDestination ROLE_REQUIRED") // the second refusal counts as a repeat
	})
}

func TestAuditOfPayloads(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		all, b := c.with(t, "all"), c.as(t, "all")
		b.apply(t, "a", newReceiver(t).URL)
		all.put("streams/s", "{}")
		all.put("subscriptions/u", `{"stream": "s"}`)
		c.seen = len(c.text())

		id := all.submitTo("a", "confidential").GetMessageId()
		b.submit(t, &sealanev1.SubmitRequest{Destination: "a", Payload: []byte("confidential")})
		entry := all.publish("s", "confidential").GetEntryId()
		all.take("u", 1)
		all.text("GET messages/" + id + ":watch")
		all.text("GET messages/" + id)
		all.text("GET streams/s/entries?omit_payload=true")
		c.want()

		b.get(t, id)
		all.text("GET messages/" + id + "?include_payload=true")
		all.text("GET messages/" + id + ":watch?include_payload=true")
		watch, err := b.query.WatchMessage(t.Context(), &sealanev1.WatchMessageRequest{Id: id, IncludePayload: true})
		t.Must(err)
		_, err = watch.Recv()
		t.Must(err)
		get, watched := "all default GetMessage message/"+id+" OK", "all default WatchMessage message/"+id+" OK"
		c.want(get, get, watched, watched)

		all.text("GET streams/s/entries")
		all.text("GET streams/s/entries/" + entry)
		backup, err := b.cluster.Backup(t.Context(), &sealanev1.BackupRequest{Shard: new(uint32)})
		for err == nil {
			_, err = backup.Recv()
		}
		if !errors.Is(err, io.EOF) {
			t.Error(err)
		}
		c.want("all default ListEntries stream/s OK", "all default GetEntry stream/s OK", "all default Backup cluster OK")
		c.lacks("confidential", "Y29uZmlkZW50aWFs")
	})
}

func TestAuditOfScheduledBackups(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t, func(cfg *server.Config) { cfg.BackupTo, cfg.BackupEvery = t.TempDir(), 10*time.Second })
		testwait.Until(t, "a line", func() bool { return strings.Contains(c.text(), `"actor":"node:backup-schedule"`) })
	})
}

func TestAuditOfRefusals(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		unknown := access.NewKey()
		stranger, reader := c.with(t, unknown.Text), c.with(t, "reader")
		stranger.refused("DELETE destinations/a", "", "CREDENTIAL_INVALID", "")
		stranger.refused("GET messages/m:watch", "", "CREDENTIAL_INVALID", "")
		reader.refused("POST destinations/a/messages", "x", "ROLE_REQUIRED", "")
		reader.refused("POST subscriptions/u:ack", "{}", "ROLE_REQUIRED", "")
		reader.refused("GET streams", "", "ROLE_REQUIRED", "", access.NamespaceHeader, "elsewhere")
		c.with(t, "operator").refused("POST operations", `{"operation_id": "op", "purge": {}}`, "ROLE_REQUIRED", "")
		reader.node().raw(t, "GET", "/metrics", nil)
		reader.node().raw(t, "GET", "/portal/v1/portal", nil)
		c.want(unknown.ID+" DeleteDestination CREDENTIAL_INVALID", unknown.ID+" WatchMessage CREDENTIAL_INVALID",
			"reader default Submit ROLE_REQUIRED", "reader default Ack ROLE_REQUIRED", "reader default ListStreams ROLE_REQUIRED",
			"operator default CreateOperation operation/op ROLE_REQUIRED", "reader default GET /metrics ROLE_REQUIRED",
			c.keys["reader"].ID+" GetPortal CREDENTIAL_REQUIRED")

		// The same over gRPC is a repeat, which is counted.
		_, errKey := stranger.node().destination.DeleteDestination(t.Context(), &sealanev1.DeleteDestinationRequest{Name: "a"})
		_, errRole := reader.node().delivery.Submit(t.Context(), &sealanev1.SubmitRequest{})
		if errKey == nil || errRole == nil {
			t.Fatal(errKey, errRole)
		}
		c.want()
		t.Must(c.Close(t.Context()))
		if got := strings.Count(c.text()[c.seen:], `"count":1}`); got != 2 {
			t.Errorf("%d counts in\n%s", got, c.text()[c.seen:])
		}
		c.lacks(unknown.Text[len("slk_0123456789_"):])
	})
}

func TestAuditOfRefusedCertificates(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		// A client shows only what the port's authorities seem to have signed, so the name is the same.
		foreign := testcert.SelfSigned("test", testcert.Authority)
		for name, call := range map[string]func(*bench) error{
			"grpc": func(b *bench) error { return b.list(t) },
			"rest": func(b *bench) error { _, err := b.http.Get(b.url + "/v1/caller"); return err },
		} {
			if call(c.showing(t, "", foreign.Issue(name, testcert.ClientOnly))) == nil {
				t.Errorf("%s is served", name)
			}
			time.Sleep(time.Second)
			c.want("TLS certificate/" + name + " REFUSED")
		}
	})
}

func TestFailingAuditLogStopsNothing(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		b := c.as(t, "all")
		t.Must(os.Rename(c.path, c.path+".1"))
		t.Must(os.Mkdir(c.path, 0o700))
		c.Reload()
		awaitCause(t, b, "audit_failing", "is a directory")
		b.apply(t, "a", newReceiver(t).URL)
		id := b.submit(t, &sealanev1.SubmitRequest{Destination: "a"}).GetMessageId()
		b.await(t, id, sealanev1.GenerationState_DELIVERED)

		_, err := t.NewMachine("other", func(cfg *server.Config) { cfg.AuditLog = c.path }).Open(t.Context())
		if !errors.Is(err, apierr.ErrConfig) || !strings.Contains(err.Error(), "audit-log") {
			t.Errorf("a start with such a path: %v", err)
		}
		t.Must(os.Remove(c.path))
		awaitCause(t, b, "audit_failing", "")
		c.want("all default ApplyDestination destination/a OK", "all default GetMessage message/"+id+" OK")
	})
}
