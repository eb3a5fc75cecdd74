package node

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

const withReason = `{"reason": "ended"}`

func startTenancy(t *testnode.T, change ...func(*server.Config)) *tenancy {
	s := tenancyFiles(t)
	s.nodes = []*server.Node{openNode(t, t.Logger(""), append([]func(*server.Config){s.configure}, change...)...)}
	return s
}

func keyBody(namespace, name, roles string, more ...string) string {
	return fmt.Sprintf(`{"namespace": %q, "name": %q, "roles": ["%s"], "reason": "needed"%s}`,
		namespace, name, strings.ReplaceAll(roles, " ", `","`), strings.Join(more, ""))
}

func (s *streamer) newNamespace(name string) *sealanev1.CreateNamespaceResponse {
	return rest(s, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "`+name+`", "reason": "signed up"}`)
}

// newKey sends only a hash, so that an election cannot lose the key.
func (s *streamer) newKey(namespace, name, roles string, more ...string) access.Key {
	s.t.Helper()
	k := access.NewKey()
	more = append(more, fmt.Sprintf(`, "id": %q, "sha256": %q`, k.ID, k.SHA256))
	rest(s, &sealanev1.CreateApiKeyResponse{}, "POST apiKeys", keyBody(namespace, name, roles, more...))
	return k
}

func (s *streamer) revokeKey(id string) *sealanev1.RevokeApiKeyResponse {
	s.t.Helper()
	return rest(s, &sealanev1.RevokeApiKeyResponse{}, "POST apiKeys/"+id+":revoke", withReason)
}

func (s *streamer) wantAccess(want bool) {
	s.t.Helper()
	for range s.nodes {
		if want {
			rest(s, &sealanev1.ListDestinationsResponse{}, "GET destinations", "")
		} else {
			s.refused("GET destinations", "", "CREDENTIAL_INVALID", "")
		}
	}
}

func TestAPIKeysGrantNoMoreThanTheCallerHas(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		platform := s.with(t, "all")
		platform.refused("POST apiKeys", keyBody("acme", "a", "admin"), "NAMESPACE_NOT_FOUND", "create it first")
		platform.newNamespace("acme")
		key, ops := platform.newKey("acme", "all", "admin reader"), platform.newKey("acme", "ops", "cluster")
		other, tenant := platform.newKey("", "other", "reader"), s.with(t, key.Text)
		expiry := func(d time.Duration) string {
			return `, "expires_at": "` + time.Now().Add(d).Format(time.RFC3339) + `"`
		}
		for _, c := range [][4]string{
			{"POST apiKeys", keyBody("", "a", "reader cluster"), "ROLE_REQUIRED", "lacks cluster"},
			{"POST apiKeys", keyBody("default", "a", "reader"), "ROLE_REQUIRED", "another namespace"},
			{"GET apiKeys?namespace=default", "", "ROLE_REQUIRED", "another namespace"},
			{"POST apiKeys/" + other.ID + ":revoke", withReason, "API_KEY_NOT_FOUND", ""},
			{"POST apiKeys/" + s.keys["all"].ID + ":revoke", withReason, "API_KEY_NOT_FOUND", ""},
			{"POST apiKeys/" + ops.ID + ":revoke", withReason, "ROLE_REQUIRED", "cluster"},
			{"POST apiKeys/" + key.ID + ":revoke", "{}", "INVALID_REQUEST", "reason must be 1 to 256"},
			{"POST apiKeys", keyBody("", "all", "reader"), "API_KEY_EXISTS", key.ID},
			{"POST apiKeys", keyBody("", "a", "king"), "INVALID_REQUEST", "roles"},
			{"POST apiKeys", keyBody("", "a", "reader", expiry(-time.Hour)), "INVALID_REQUEST", "expires_at has passed"},
			{"POST apiKeys", keyBody("", "a", "reader", `, "id": "0123456789"`), "INVALID_REQUEST", "sha256"},
		} {
			tenant.refused(c[0], c[1], c[2], c[3])
		}
		s.with(t, "cluster").refused("POST apiKeys", keyBody("acme", "a", "admin"), "ROLE_REQUIRED", "lacks admin")
		s.with(t, "admin").refused("POST apiKeys/"+s.keys["reader"].ID+":revoke", withReason, "INVALID_REQUEST", "file of principals")
		s.with(t, strings.Replace(other.Text, other.ID, key.ID, 1)).wantAccess(false)

		limited := tenant.newKey("", "limited", "admin", expiry(2*time.Hour))
		temporary := s.with(t, limited.Text)
		temporary.refused("POST apiKeys", keyBody("", "a", "admin"), "ROLE_REQUIRED", "expires_at")
		temporary.refused("POST apiKeys", keyBody("", "a", "admin", expiry(3*time.Hour)), "ROLE_REQUIRED", "expires_at")
		temporary.newKey("", "a", "admin", expiry(time.Hour))
		k := platform.revokeKey(limited.ID).ApiKey
		platform.equal("audit", []any{k.Created.Actor, k.Created.Reason, k.Revoked.Actor, k.Revoked.Reason, k.Active},
			[]any{"all#" + key.ID, "needed", "all", "ended", false})
	})
}

func TestATakenNamespaceIsAConflict(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		platform := s.with(t, "all")
		taken := func(caller *streamer, name, reason string) {
			t.Helper()
			caller.refused("POST namespaces", fmt.Sprintf(`{"name": %q, "reason": %q}`, name, reason), "NAMESPACE_EXISTS", name)
		}
		platform.newNamespace("acme")
		taken(s.with(t, "cluster"), "acme", "signed up")
		for _, name := range []string{"acme", "default", "elsewhere"} {
			taken(platform, name, "another customer")
		}
		rest(platform, &sealanev1.RevokeNamespaceResponse{}, "POST namespaces/acme:revoke", withReason)
		for _, retry := range []bool{false, true} {
			resp := rest(platform, &sealanev1.CreateNamespaceResponse{}, "POST namespaces", `{"name": "acme", "reason": "back", "reopen": true}`)
			platform.equal("unchanged", resp.Unchanged, retry)
		}
		taken(platform, "acme", "signed up")
		taken(platform, "acme", "back")
	})
}

func TestNamespaceRevocation(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		platform := s.with(t, "all")
		platform.equal("unchanged", []bool{platform.newNamespace("zeta").Unchanged, platform.newNamespace("zeta").Unchanged}, "[false true]")
		var names []string
		for token := ""; len(names) == 0 || token != ""; {
			page := rest(platform, &sealanev1.ListNamespacesResponse{}, "GET namespaces?page_size=1&page_token="+token, "")
			n := page.Namespaces[0]
			names, token = append(names, fmt.Sprint(n.Name, ":", n.InFile, ":", n.GetCreated().GetActor())), page.NextPageToken
		}
		platform.equal("namespaces", names, "[default:true: elsewhere:true: zeta:false:all]")

		inFile := s.with(t, "foreign")
		tenant := s.with(t, inFile.newKey("", "a", "reader").Text)
		tenant.wantAccess(true)
		inFile.refused("POST namespaces/elsewhere:revoke", withReason, "INVALID_REQUEST", "own namespace")
		revoked := rest(platform, &sealanev1.RevokeNamespaceResponse{}, "POST namespaces/elsewhere:revoke", withReason)
		if revoked.Namespace.Active || !strings.Contains(fmt.Sprint(revoked.Warnings), "file of principals") {
			t.Errorf("%v", revoked)
		}
		tenant.wantAccess(false)
		inFile.refused("POST apiKeys", keyBody("", "b", "reader"), "NAMESPACE_REVOKED", "")
	})
}

func TestRevocationEndsIdleStreams(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		key := s.with(t, "all").newKey("", "a", "admin submitter")
		tenant := s.with(t, key.Text)
		b := tenant.node()
		b.apply(t, "hook", newReceiver(t).URL)
		later := &sealanev1.SubmitRequest{Destination: "hook", DeliverAt: timestamppb.New(time.Now().Add(time.Hour))}
		id := b.submit(t, later).MessageId
		ctx := testwait.Context(t, patience)
		slow, err := b.conn.NewStream(ctx, &grpc.StreamDesc{}, sealanev1.DeliveryService_Submit_FullMethodName)
		tenant.must(err)
		submits, err := b.delivery.SubmitStream(ctx)
		tenant.must(err)
		watch, err := b.query.WatchMessage(ctx, &sealanev1.WatchMessageRequest{Id: id})
		tenant.must(err)
		_, err = watch.Recv()
		tenant.must(err)
		b.http.Timeout = patience
		lines, err := b.http.Get(b.url + "/v1/messages/" + id + ":watch")
		tenant.must(err)
		defer lines.Body.Close()

		_, err = sealanev1.NewAccessServiceClient(b.conn).RevokeApiKey(ctx, &sealanev1.RevokeApiKeyRequest{Id: key.ID, Reason: "leaked"})
		tenant.must(err) // a key that revokes itself still gets the response
		tenant.must(slow.SendMsg(later))
		for i, stream := range []grpc.ClientStream{slow, submits, watch} {
			tenant.equal(fmt.Sprint("call ", i), status.Code(stream.RecvMsg(&sealanev1.SubmitResponse{})), codes.Unauthenticated)
		}
		if text, err := io.ReadAll(lines.Body); err != nil || !strings.Contains(string(text), "CREDENTIAL_INVALID") {
			t.Errorf("the REST watch: %s, %v", text, err)
		}
		tenant.equal("messages", len(rest(s.with(t, "all"), &sealanev1.ListMessagesResponse{}, "GET messages", "").Messages), 1)
	})
}

func TestRevocationEndsAWaitingRead(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		platform := s.with(t, "all")
		platform.put("streams/orders", "{}")
		platform.put("subscriptions/workers", `{"stream": "orders", "type": "stream"}`)
		key := platform.newKey("", "a", "consumer")
		consumer := s.with(t, key.Text)
		consumer.empty("workers")
		var reading sync.WaitGroup
		reading.Go(func() {
			consumer.refused("POST subscriptions/workers:read", `{"timeout_ms": 30000}`, "CREDENTIAL_INVALID", "")
		})
		platform.subscription("workers") // the read is most likely waiting after this, and must be refused either way
		platform.revokeKey(key.ID)
		platform.publish("orders", "private")
		reading.Wait()
		platform.equal("left for others", payloadsOf(platform.take("workers", 1)), "[private]")
	})
}

func TestAPIKeysReachEveryNodeAndBackups(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		s := tenancyFiles(t)
		c := s.startThree(t, func(cfg *server.Config) { cfg.Seams.SnapshotEntries, cfg.Seams.TrailingEntries = 32, 32 })
		platform := s.with(t, "all")
		platform.newNamespace("acme")
		old := platform.newKey("acme", "old", "reader")
		s.with(t, old.Text).wantAccess(true)
		s.with(t, access.NewKey().Text).wantAccess(false)

		c.Stop("n3")
		s.nodes, platform.nodes = s.nodes[:2], platform.nodes[:2]
		if w := fmt.Sprint(platform.revokeKey(old.ID).Warnings); !strings.Contains(w, "n3") {
			t.Errorf("the warnings do not name the stopped node: %s", w)
		}
		kept := platform.newKey("acme", "kept", "reader")
		for _, n := range s.nodes {
			log, err := partsOf(n).Store.RaftLog(catalog.ControlGroup)
			platform.must(err)
			written := partsOf(n).Groups.Control.Group.Applied()
			platform.until("only a snapshot can bring n3 the keys", func() bool {
				for range 8 {
					platform.newNamespace("acme")
				}
				first, err := log.FirstIndex()
				return err == nil && first > written
			})
		}
		check := func(n *server.Node) {
			s.nodes = []*server.Node{n}
			s.with(t, old.Text).wantAccess(false)
			s.with(t, kept.Text).wantAccess(true)
			platform.equal("the namespace exists", s.with(t, "all").newNamespace("acme").Unchanged, true)
		}
		check(c.Machines["n3"].Start())

		restored, _ := t.Restore(t.Backup(platform.node().cluster), "node-1", s.configure)
		check(restored.Start())
	})
}
