package secure

import (
	"crypto/tls"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/testcert"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestAnotherServiceCannotJoin(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCompany(t, 3)
		c.StartAll()
		stranger := c.joiner("stranger")
		stranger.Config.ClusterKey = ""
		c.refused(stranger, "give all nodes the same --cluster-key file")
		if audit := string(c.files("n1").Read("audit.log")); !strings.Contains(audit, "stranger") || strings.Contains(audit, "member.joined") {
			t.Errorf("the audit log has %s, want the refusal alone", audit)
		}
		c.joiner("n4").Start()
		c.awaitFindings("n2")
		for _, id := range []string{"n1", "n2", "n3"} {
			if n := strings.Count(string(c.files(id).Read("audit.log")), "member.joined"); n != 1 {
				t.Errorf("the audit log of %s announces %d members, want 1", id, n)
			}
		}
	})
}

// Scripts rely on joining without a key. The warning says how to end that, and following it expels nobody.
func TestClusterWithoutAKeyIsOpenUntilItGetsOne(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCompany(t, 1)
		c.Machines["n1"].Config.ClusterKey = ""
		c.StartAll()
		for _, id := range []string{"n2", "n3"} {
			m := c.joiner(id)
			m.Config.ClusterKey = ""
			m.Start()
		}
		c.awaitFindings("n1", "admission_open n1", "admission_open n2", "admission_open n3")
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Stop(id)
			c.Machines[id].Config.ClusterKey = c.files(id).Path(trust.ClusterKeysFile)
			c.Start(id)
		}
		c.awaitFindings("n1")
		stranger := c.joiner("stranger")
		stranger.Config.ClusterKey = ""
		c.refused(stranger, "no cluster key in common")
	})
}

// Each mistake is made on n3. Its own log and that of n1 name the cause, and the corrected file needs no restart.
func TestMistakesAreNamedAndCorrected(t *testing.T) {
	testscale.Check(t)
	mistakes := map[string]struct {
		make        func(c *cluster)
		own, others string
	}{
		"a certificate without its host": {
			func(c *cluster) { c.issue("n3", c.Credentials.Authority, "192.0.2.1") },
			"certificate is valid for 192.0.2.1, not 127.0.0.1", "its tls-cert lacks the host of its peer address (x509: certificate is valid for 192.0.2.1, not 127.0.0.1",
		},
		"another cluster key": {
			func(c *cluster) { c.files("n3").Write(trust.ClusterKeysFile, []byte(secret.NewKey())) },
			"give all nodes the same --cluster-key file", "give all nodes the same --cluster-key file",
		},
		"another authority": {
			func(c *cluster) {
				other := testcert.SelfSigned("other", testcert.Authority)
				c.files("n3").Write(trust.TrustedFile, slices.Concat(c.Credentials.Authority.PEM, other.PEM))
				c.issue("n3", other, "127.0.0.1")
			},
			"its tls-ca lacks the authority of this node's tls-cert", "this node's tls-ca lacks the authority of its tls-cert",
		},
	}
	for name, mistake := range mistakes {
		for _, founders := range []int{3, 2} {
			t.Run(name+map[int]string{3: " on a founder", 2: " on a joiner"}[founders], func(t *testing.T) {
				testnode.Simulate(t, func(t *testnode.T) {
					c, starting := newCompany(t, founders), []string{"n1", "n2", "n3"}
					if founders == 2 {
						c.StartAll()
						c.joiner("n3")
						starting = []string{"n3"}
					}
					mistake.make(c)
					started := c.Begin(starting...)
					t.AwaitLog("n3", mistake.own)
					if founders == 3 {
						t.AwaitLog("n1", mistake.others)
					}
					t.Pause(20 * time.Second)
					if c.Node("n3") != nil {
						t.Fatal("n3 has started")
					}
					c.files("n3").Write(trust.ClusterKeysFile, c.Credentials.Read(trust.ClusterKeysFile))
					c.issue("n3", c.Credentials.Authority, "127.0.0.1")
					started()
					c.awaitFindings("n3")
				})
			})
		}
	}
}

func TestAuthorityIsChangedInOrder(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c, next, all := newCompany(t, 3), testcert.SelfSigned("next", testcert.Authority), []string{"n1", "n2", "n3"}
		c.Credentials.Roots.AppendCertsFromPEM(next.PEM)
		c.StartAll()
		c.awaitFindings("n1")
		restartPeer := func() {
			c.Restart("n2")
			t.Pause(15 * time.Second)
		}
		refusedOnN1 := func(why string) {
			t.Helper()
			restartPeer()
			if causes := c.awaitFindings("n2", "file_refused n1"); !strings.Contains(causes, why) {
				t.Errorf("the finding says %s, want %q", causes, why)
			}
		}
		trustAll := func(pem []byte) {
			for _, id := range all {
				c.files(id).Write(trust.TrustedFile, pem)
			}
			restartPeer()
			c.awaitFindings("n2")
		}

		c.files("n1").Write(trust.TrustedFile, next.PEM)
		c.issue("n1", next, "127.0.0.1")
		refusedOnN1("does not trust the authority of tls-cert")
		trustAll(slices.Concat(c.Credentials.Authority.PEM, next.PEM))

		c.files("n1").Write(trust.TrustedFile, next.PEM)
		refusedOnN1("tls-ca lacks the authority of node n2")
		c.issue("n2", next, "127.0.0.1")
		c.issue("n3", next, "127.0.0.1")
		trustAll(next.PEM)
	})
}

func TestSharedSettingsAreOfferedAndCompared(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		c.Stop("n1")
		c.Machines["n1"].Config.AllowPrivateDestinations = true
		c.Start("n1")
		if causes := c.awaitFindings("n2", "settings_differ n2", "settings_differ n3"); !strings.Contains(causes, "allow-private-destinations=true") {
			t.Error(causes)
		}
		e, _, err := c.Invite("n1", "n4").Enroll(t.Context(), t.Dial, trust.NewMemberKey())
		if err != nil || !slices.Contains(e.Settings, "allow-private-destinations=true") {
			t.Errorf("a new node is given %q, error %v", e.Settings, err)
		}
	})
}

func TestEgressRulesAreComparedByMeaning(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		for node, rules := range map[string][]string{
			"n1": {"default=10.0.0.1", "default=fd12::/64:443"},
			"n2": {"default=[FD12::/64]:443, default=10.0.0.1/32"},
			"n3": {"default=10.0.0.1"},
		} {
			c.Stop(node)
			c.Machines[node].Config.AllowDestinations = rules
			c.Start(node)
		}
		causes := c.awaitFindings("n3", "settings_differ n3")
		if !strings.Contains(causes, "lacks the setting allow-destinations=default=fd12::/64:443") {
			t.Error(causes)
		}
	})
}

func TestForeignCertificateIsAudited(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := newCompany(t, 1)
		c.StartAll()
		foreign := &testcert.SelfSigned("another", testcert.Authority).Issue("stranger").TLS
		raw, err := t.Dial(t.Context(), c.Machines["n1"].Config.PeerAddr)
		t.Must(err)
		conn := tls.Client(raw, &tls.Config{
			InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return foreign, nil },
		})
		defer conn.Close()
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Fatal("the peer port talks to it")
		}
		testwait.Until(t, "the refusal is recorded", func() bool { return strings.Contains(string(c.files("n1").Read("audit.log")), `"TLS"`) })
	})
}
