package robustness

import (
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// firewall is a pair of nftables rules for one node, and the kind of finding that they must cause.
type firewall struct{ name, input, output, kind string }

// TestHealthBehindFirewall filters the packets of a node that leads shards. The other nodes must name it, accept and
// deliver for every shard, and be healthy after the repair.
func TestHealthBehindFirewall(t *testing.T) {
	if !testscale.Full() {
		t.Skip("it takes minutes; make release-check PARTS=health-real runs it")
	}
	for _, f := range []firewall{
		{name: "incoming dropped", input: "tcp dport 7452 drop", kind: "peer_port_closed"},
		{name: "incoming rejected", input: "tcp dport 7452 reject with tcp reset", kind: "peer_port_closed"},
		{name: "outgoing dropped", output: "tcp dport 7452 drop", kind: "cannot_dial_peers"},
		{
			name: "large packets dropped", kind: "large_packets_lost",
			input: "iifname eth0 meta length > 1200 drop", output: "oifname eth0 meta length > 1200 drop",
		},
	} {
		t.Run(f.name, f.test)
	}
}

func (f firewall) test(t *testing.T) {
	nft := programs.Find(t, "nft")
	ctx, r := startHealthy(t)
	namespaces, ok := r.o.Net.(*Namespaces)
	if !ok {
		t.Skip("it needs network namespaces")
	}
	faulty := mustLead(t, r, 0)
	sound := others(r, faulty)
	must(t, namespaces.Filter(nft, faulty.ID, f.input, f.output))
	began := time.Now()
	limit := testwait.Context(t, 2*time.Minute)

	var namedAfter time.Duration
	named := make(chan error, 1)
	go func() {
		err := awaitViews(limit, sound, f.blames(faulty.ID))
		namedAfter = time.Since(began)
		named <- err
	}()
	accepted, sent, err := awaitService(limit, r, sound, 500*time.Millisecond)
	mustRun(t, r, err)
	mustRun(t, r, <-named)
	t.Logf("FIGURE %s: accepted after %s, delivered after %s, named after %s", f.name, round(accepted), round(sent), round(namedAfter))

	// Both must last once the cluster has reacted.
	_, _, err = awaitService(limit, r, sound, 500*time.Millisecond)
	mustRun(t, r, err)
	mustRun(t, r, awaitViews(limit, sound, f.blames(faulty.ID)))

	must(t, namespaces.Filter(nft, faulty.ID, "", ""))
	repaired := time.Now()
	mustBeHealthy(t, r)
	t.Logf("FIGURE %s: healthy %s after the repair", f.name, round(time.Since(repaired)))
	finish(ctx, t, r, nil)
}

// blames reports whether a view is degraded, has the firewall's finding for a node, and no problem of another node.
func (f firewall) blames(id string) func(*sealanev1.Cluster) bool {
	return func(view *sealanev1.Cluster) bool {
		named := slices.ContainsFunc(view.GetFindings(), func(found *sealanev1.Finding) bool {
			return found.GetKind() == f.kind && found.GetNodeId() == id
		})
		blamesOther := slices.ContainsFunc(view.GetFindings(), func(found *sealanev1.Finding) bool {
			return found.GetSeverity() == sealanev1.Severity_PROBLEM && found.GetNodeId() != "" && found.GetNodeId() != id
		})
		return named && !blamesOther && view.GetHealth() == sealanev1.ClusterHealth_DEGRADED
	}
}
