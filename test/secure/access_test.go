package secure

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

func (c *cluster) admin() access.Key { return c.Credentials.Keys[testnode.Admin.Name] }

func (c *cluster) auditLog(id string) string { return string(c.files(id).Read("audit.log")) }

// Each node joins through the one before it, and calls members that have not applied its registration yet.
func TestOrdinaryJoinsAreNotAuditedAsRefusals(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 1)
		for i := 2; i <= 7; i++ {
			c.Enroll(c.Invite(fmt.Sprint("n", i-1), fmt.Sprint("n", i))).Start()
		}
		c.awaitFindings("n7")
		for id := range c.Machines {
			if log := c.auditLog(id); strings.Contains(log, "REFUSED") {
				t.Errorf("the audit log of %s has:\n%s", id, log)
			}
		}
	})
}

// The member knows neither the nodes that it meets, nor those that have admitted them.
func TestMemberReturnsAfterTwoGenerations(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		t.Pause(3 * time.Second) // every member's key is recorded, so n3 relies on vouchers alone
		c.Stop("n3")
		for _, step := range []struct{ joins, through, leaves string }{
			{"n4", "n1", "n1"}, {"n5", "n4", "n2"}, {"n6", "n5", "n4"}, {"n7", "n6", "n5"},
		} {
			c.Enroll(c.Invite(step.through, step.joins)).Start()
			c.remove(step.joins, step.leaves, false)
			c.Stop(step.leaves)
		}
		c.Stop("n6") // n7 needs the vote of n3
		c.Start("n3")
		c.load("n3")()
	})
}

func TestIdleConnectionDoesNotOutlastTheClusterKey(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCompany(t, 1)
		c.StartAll()
		conn := c.connect(c.as("n1", "").but("a holder of the key", func(c *caller) {
			c.Replica, c.Key = strangerReplica, trust.NewMemberKey()
		}), "n1")
		_, refusal := Open(t.Context(), conn, peerv1.PeerService_Hello_FullMethodName)
		t.Must(refusal)
		c.files("n1").Write(trust.ClusterKeysFile, []byte(secret.NewKey()))
		if _, refusal := Open(t.Context(), conn, peerv1.PeerService_Register_FullMethodName); refusal == nil {
			t.Error("a key that was removed admits a node")
		}
	})
}

func (c *cluster) invitations(through string) (listed []string) {
	resp, err := c.Client(through).Cluster().ListInvitations(c.t.Context(), &sealanev1.ListInvitationsRequest{})
	c.t.Must(err)
	for _, i := range resp.GetInvitations() {
		listed = append(listed, fmt.Sprint(i.GetNodeId(), " ", i.GetRedeemedAt() != nil))
	}
	return listed
}

func TestInvitationsEnd(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		unused, withdrawn := c.Invite("n1", "unused"), c.Enroll(c.Invite("n1", "withdrawn"))
		if got := c.invitations("n2"); !slices.Equal(got, []string{"unused false", "withdrawn true"}) {
			t.Errorf("the invitations are %q", got)
		}
		resp, err := c.Client("n3").Cluster().WithdrawInvitation(t.Context(),
			&sealanev1.WithdrawInvitationRequest{NodeId: "withdrawn", Reason: "test"})
		if err != nil || resp.GetUnchanged() || !strings.Contains(fmt.Sprint(resp.GetWarnings()), "rotate-keys") {
			t.Errorf("the withdrawal gives %v, error %v", resp, err)
		}
		c.refused(withdrawn, "has no invitation")

		before := c.Enroll(c.Invite("n1", "before"))
		c.rotate("n2", true)
		c.refused(before, "sealane cluster invite")
		block, _ := pem.Decode(c.files("n1").Read(trust.TrustedFile))
		sum := sha256.Sum256(block.Bytes)
		unused.Authority = sum[:] // anybody can do this, since ca.pem is public
		if e, _, err := unused.Enroll(t.Context(), t.Dial, trust.NewMemberKey()); e.ClusterKeys != nil || !strings.Contains(fmt.Sprint(err), "not valid") {
			t.Errorf("a token from before the rotation is answered with %v", err)
		}

		c.Enroll(c.Invite("n1", "absent"))
		c.Invite("n1", "expired")
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Machines[id].Clock.Step(catalog.TokenLife+time.Minute, 0)
		}
		if causes := c.awaitFindings("n2", "invitation_unused"); !strings.HasSuffix(causes, ": absent\n") {
			t.Error(causes)
		}
		c.rotate("n3", false)
		c.awaitFindings("n2")
	})
}

func TestNodesThatDisagreeOnAccess(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		original, next := c.files("n1").Read("auth.yaml"), access.NewKey()
		c.files("n1").Write("auth.yaml", append([]byte("# The same in another layout.\n"), bytes.ReplaceAll(original, []byte(","), []byte(" , "))...))
		t.Pause(20 * time.Second)
		c.awaitFindings("n2")

		c.files("n1").Write("auth.yaml", []byte(strings.NewReplacer(c.admin().ID, next.ID, c.admin().SHA256, next.SHA256).Replace(string(original))))
		if causes := c.awaitFindings("n2", "access_differs"); !strings.Contains(causes, "auth-config is") || !strings.Contains(causes, "on n2, n3") {
			t.Error(causes)
		}
		if n := strings.Count(c.auditLog("n1"), `"access.reloaded"`); n != 1 || strings.Contains(c.auditLog("n2"), "access.reloaded") {
			t.Errorf("n1 has recorded %d reloads, want the one that changed a key:\n%s", n, c.auditLog("n1"))
		}
		c.files("n1").Write("auth.yaml", original)
		c.awaitFindings("n2")

		c.Stop("n3")
		c.Machines["n3"].Config.ClientCA = c.files("n3").Write("clients.pem", testcert.SelfSigned("clients", testcert.Authority).PEM)
		c.Start("n3")
		if causes := c.awaitFindings("n2", "access_differs"); !strings.Contains(causes, "client-ca is") {
			t.Error(causes)
		}
	})
}

func TestRevokedKeyOfTheFile(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		as := func(key, id string) *client.Client {
			return t.Client(c.Machines[id].Config.GRPCAddr, client.Options{TLS: c.Credentials.TLS(), APIKey: key})
		}
		create := func(role string) string {
			resp, err := c.Client("n1").CreateAPIKey(t.Context(), &sealanev1.CreateApiKeyRequest{Name: role, Roles: []string{role}, Reason: "test"})
			t.Must(err)
			return resp.GetKey()
		}
		tenant, operator := as(create("admin"), "n2").Access(), as(create("cluster"), "n2").Access()
		revoke := &sealanev1.RevokeApiKeyRequest{Id: c.admin().ID, Reason: "test"}
		if _, err := tenant.RevokeApiKey(t.Context(), revoke); status.Code(err) != codes.InvalidArgument {
			t.Errorf("the admin of a namespace revokes a key of the file: %v", err)
		}
		if _, err := tenant.ListApiKeys(t.Context(), &sealanev1.ListApiKeysRequest{AllNamespaces: true}); status.Code(err) != codes.PermissionDenied {
			t.Errorf("the admin of a namespace lists all keys: %v", err)
		}
		_, err := operator.RevokeApiKey(t.Context(), revoke)
		t.Must(err)
		for id := range c.Machines {
			if _, err := as(c.admin().Text, id).Query().GetCaller(t.Context(), &sealanev1.GetCallerRequest{}); status.Code(err) != codes.Unauthenticated {
				t.Errorf("%s answers the revoked key with %v", id, err)
			}
		}

		var listed []string
		for page := (&sealanev1.ListApiKeysRequest{AllNamespaces: true, PageSize: 1}); ; {
			resp, err := operator.ListApiKeys(t.Context(), page)
			t.Must(err)
			k := resp.GetApiKeys()[0]
			listed = append(listed, fmt.Sprint(k.GetName(), " ", k.GetInFile(), " ", k.GetActive()))
			if page.PageToken = resp.GetNextPageToken(); page.PageToken == "" {
				break
			}
		}
		if slices.Sort(listed); !slices.Equal(listed, []string{"admin false true", "admin true false", "cluster false true"}) {
			t.Errorf("the keys are %q", listed)
		}
	})
}

// trustAsNow makes the clients take the ca.pem that a node has.
func (c *cluster) trustAsNow(id string) {
	c.Credentials.Roots = x509.NewCertPool()
	c.Credentials.Roots.AppendCertsFromPEM(c.files(id).Read(trust.TrustedFile))
}

func TestAuthorityEnds(t *testing.T) {
	const life = 10 * 365 * 24 * time.Hour
	testnode.Simulate(t, func(t *testnode.T) {
		c := &cluster{t.InitClusterAt(time.Now().Add(-life+48*time.Hour), 3), t}
		if causes := c.awaitFindings("n1", "authority_ending"); !strings.Contains(causes, "ends on") {
			t.Error(causes)
		}
		c.StopAll()
		t.Pause(72 * time.Hour)
		c.StartAll()
		c.trustAsNow("n3")
		if causes := c.awaitFindings("n1", "authority_ending"); !strings.Contains(causes, "ended on") {
			t.Error(causes)
		}
		c.Enroll(c.Invite("n2", "n4")).Start()
		c.rotate("n1", true)
		c.awaitFindings("n4")
	})
}

func TestClientsComeThroughALoadBalancer(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 1)
		handshake := func(name string) error {
			raw, err := t.Dial(t.Context(), c.Machines["n1"].Config.HTTPAddr)
			t.Must(err)
			defer raw.Close()
			return tls.Client(raw, &tls.Config{RootCAs: c.Credentials.Roots, ServerName: name}).HandshakeContext(t.Context())
		}
		if handshake("hooks.example.com") == nil {
			t.Fatal("the certificate has the name without the setting")
		}
		c.Stop("n1")
		c.Machines["n1"].Config.CertificateNames = "Hooks.example.com., *.eu.example.com,192.0.2.9"
		c.Start("n1")
		for _, name := range []string{"hooks.example.com", "a.eu.example.com", "192.0.2.9", "localhost"} {
			t.Must(handshake(name))
		}
		e, _, err := c.Invite("n1", "n2").Enroll(t.Context(), t.Dial, trust.NewMemberKey())
		if err != nil || !slices.Contains(e.Settings, "certificate-names=*.eu.example.com,192.0.2.9,hooks.example.com") {
			t.Errorf("a new node is given %q, error %v", e.Settings, err)
		}
	})
}

func TestOutdatedNameIsNamed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			if host, _, _ := net.SplitHostPort(address); host == "old.example.com" {
				return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
			}
			return t.Dial(ctx, address)
		}
		c.StopAll()
		for _, m := range c.Machines {
			m.Config.Seams.Dial = dial
		}
		c.StartAll()
		c.Stop("n3")
		c.Machines["n3"].Config.AdvertisePeerAddr = "old.example.com:7452"
		ctx, stop := context.WithCancel(t.Context())
		starting := make(chan error)
		go func() {
			_, err := c.Machines["n3"].Open(ctx)
			starting <- err
		}()
		defer func() { stop(); <-starting }()
		t.Pause(30 * time.Second)
		findings := fmt.Sprint(c.API("n1").Status().GetFindings())
		if !strings.Contains(findings, "DNS does not know the name in old.example.com:7452") {
			t.Errorf("the findings are %s", findings)
		}
	})
}
