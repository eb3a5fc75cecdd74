package secure

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
)

// load submits to a signed webhook until the function that it returns is called, which then audits every message.
func (c *cluster) load(through ...string) (end func()) {
	receiver := testreceiver.Start(c.t, nil)
	api := c.Client(through...)
	testapi.New(c.t, api).Define(`{"name": "hook", "uncertainty": {"on_uncertain": "retry", "accept_duplicates": true},
		"http": {"url": %q, "signing": {"standard_webhooks": {"secret": {"generate": true}}}}}`, receiver.URL)
	load := testapi.NewLoad(c.t, 250*time.Millisecond)
	load.Add(api, "hook")
	return func() {
		audit.Delivered(c.t, testapi.New(c.t, api), load.Stop(), receiver)
		for _, q := range receiver.Requests() {
			if q.Header.Get("Webhook-Signature") == "" {
				c.t.Errorf("%s has arrived without a signature", q.ID)
			}
		}
	}
}

func TestSecondDay(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		const life = 40 * time.Second
		c := initCluster(t, 3, func(cfg *server.Config) { cfg.CertificateLifetime = life })
		end := c.load("n1", "n2", "n3")

		c.Stop("n3") // its certificate expires meanwhile, and the others renew theirs
		t.Pause(life + time.Second)
		c.Start("n3")
		c.awaitFindings("n3")

		first := c.files("n1").Read(trust.ClusterKeysFile)
		c.rotate("n2", false)
		lostKeys, lostDir := c.files("n1").Read(trust.ClusterKeysFile), c.files("n1")
		lost := c.as("n1", "the lost node")
		c.Machines["n1"].Sever()
		_ = c.Machines["n1"].Close() // it reaches nobody
		removal := c.remove("n2", "n1", true)
		if note := fmt.Sprint(removal.GetTargets()); !strings.Contains(note, "cluster lock-out n1") {
			t.Errorf("the removal does not name the procedure: %s", note)
		}
		c.Enroll(c.Invite("n3", "n1")).Start()
		c.awaitFindings("n1")

		c.rotate("n3", true)
		for _, id := range []string{"n1", "n2", "n3"} {
			keys := c.files(id).Read(trust.ClusterKeysFile)
			ring, err := secret.Parse(keys)
			t.Must(err)
			if len(ring.IDs()) != 1 || bytes.Equal(keys, lostKeys) || bytes.Equal(keys, first) {
				t.Errorf("%s has the keys %v, want a new one alone", id, ring.IDs())
			}
			c.Restart(id) // new connections must work, also for clients that trust only the first authority
			c.awaitFindings(id)
		}
		_, err := lostDir.Renew([]string{"127.0.0.1"}, life, time.Now())
		t.Must(err)
		forged, err := tls.LoadX509KeyPair(lostDir.Path(trust.CertificateFile), lostDir.Path(trust.TLSKeyFile))
		t.Must(err)
		lost.Cert = &forged
		if _, refusal := Open(t.Context(), c.connect(lost, "n2"), toJoin[0]); !strings.Contains(fmt.Sprint(refusal), "unknown certificate authority") {
			t.Errorf("a certificate of the first authority is refused with %v", refusal)
		}
		end()
	})
}

// A member that was away knows neither the leaders nor the node with which it makes a majority.
func TestMemberReturnsToNodesThatItDoesNotKnow(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		c.Stop("n3")
		c.Enroll(c.Invite("n1", "n4")).Start()
		c.remove("n1", "n2", false)
		c.Stop("n2")
		t.Pause(time.Minute)
		c.Stop("n1")
		c.Start("n3")
		c.load("n3")()
	})
}

func TestNewMemberIsNotifiedOnce(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := initCluster(t, 3)
		t.Pause(2 * time.Second) // the first members have been announced
		streams, definition := c.Client("n1").Streams(), &sealanev1.ApplyStreamRequest{}
		t.Must(protojson.Unmarshal([]byte(`{"stream": {"name": "ops", "notifications": "cluster"}}`), definition))
		_, err := streams.ApplyStream(t.Context(), definition)
		t.Must(err)
		c.Enroll(c.Invite("n2", "n4")).Start()
		c.Restart("n2")
		t.Pause(10 * time.Second)
		page, err := streams.ListEntries(t.Context(), &sealanev1.ListEntriesRequest{Name: "ops"})
		t.Must(err)
		if e := page.GetEntries(); len(e) != 1 || e[0].GetEventType() != "cluster.member_joined" || !bytes.Contains(e[0].GetPayload(), []byte(`"node":"n4"`)) {
			t.Errorf("the stream has %v, want one notification of n4", e)
		}
	})
}
