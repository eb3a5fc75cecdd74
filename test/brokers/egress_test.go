package brokers

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/delivery/egressrule"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	tokafka "github.com/sealane/sealane/internal/delivery/kafka"
	"github.com/sealane/sealane/test/support/testwait"
)

// twoNamespaces returns the networks of default, which may reach all of loopback, and of acme, which may reach only the
// given addresses.
func twoNamespaces(n *endpoint.Network, addresses ...string) (own, customer *endpoint.Network) {
	set := &egressrule.Set{Rules: []egressrule.Rule{must(egressrule.ParseRule("default=127.0.0.0/8"))}}
	for _, address := range addresses {
		set.Rules = append(set.Rules, must(egressrule.ParseRule("acme="+address)))
	}
	return n.For(set.For("default")), n.For(set.For("acme"))
}

func ruleFor(address string) string {
	host, port, _ := net.SplitHostPort(address)
	return "--allow-destinations acme=" + host + "/32:" + port
}

func TestEgressRuleHoldsForOneNamespace(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		n := startNode(t, nil, "--allow-private-destinations=false", "--allow-loopback-destinations=false",
			"--allow-destinations=default=127.0.0.1")
		n.apply("d", b, "", "")
		n.submit("d")
		testwait.Until(t, "the message arrives", func() bool { return len(b.records()) == 1 })

		must(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "test"}))
		customer := &node{Client: n.In("acme"), t: t}
		fields := strings.ReplaceAll(b.fields, "SEALANE_SECRET_", "SEALANE_SECRET_ACME__")
		customer.apply("d", &broker{kind: b.kind, fields: fields}, "", "")
		customer.submit("d")
		testwait.Until(t, "the customer is refused", func() bool {
			lanes := must(customer.Query().ListLanes(t.Context(), &sealanev1.ListLanesRequest{Destination: "d"})).Lanes
			return len(lanes) == 1 && strings.Contains(lanes[0].Blocked.GetDetail(), "--allow-destinations acme=")
		})
		if got := len(b.records()); got != 1 {
			t.Errorf("%d records, want 1", got)
		}
	})
}

func TestEgressRuleCoversAdvertisedBrokers(t *testing.T) {
	t.Parallel()
	cluster := kfake.MustCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "t"))
	defer cluster.Close()
	check(cluster.MoveTopicPartition("t", 0, 1))
	seed, leader := cluster.ListenAddrs()[0], cluster.ListenAddrs()[1]
	own, customer := twoNamespaces(&endpoint.Network{}, seed)
	spec := tokafka.Spec{Brokers: []string{seed}, Topic: "t"}
	newSender(t, tokafka.Open(own, spec)).admit("m", 1).want("KA1")
	newSender(t, tokafka.Open(customer, spec)).wantRefusal(ruleFor(leader))
}

func TestEgressRuleCoversDiscoveredRedisNodes(t *testing.T) {
	t.Parallel()
	p := startRedisCluster(t)
	own, customer := twoNamespaces(&endpoint.Network{}, p.spec.Address)
	newSender(t, p.open(own)).admit("m", 1).want("R1")
	newSender(t, p.open(customer)).wantRefusal(ruleFor(p.primary.spec.Address))
}

func TestEgressRulesShareTheConnectionLimit(t *testing.T) {
	own, customer := twoNamespaces(&endpoint.Network{MaxConns: 1})
	if !own.Reserve(0) || customer.Reserve(0) {
		t.Fatal("want room for exactly one connection")
	}
	own.Release()
	if !customer.Reserve(0) {
		t.Error("the released connection is still counted")
	}
}
