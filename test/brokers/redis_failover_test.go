package brokers

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	toredis "github.com/sealane/sealane/internal/delivery/redis"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/peertest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// redisPair is a primary and its replica, as one broker.
type redisPair struct {
	*broker
	t                *testing.T
	primary, replica *redisBroker
	spec             toredis.Spec
	promote          func() // has the replica take over without loss
	rejoin           func() // makes a restarted server a replica again
}

// A ping is a write that no pause holds back. One in the moment of a promotion would cost the old primary a full copy.
var quickSync = []string{"--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "3600", "--repl-timeout", "7200"}

func (b *redisBroker) call(args ...any) error { return b.admin.Do(context.Background(), args...).Err() }

func (b *redisBroker) field(name string) string {
	_, rest, _ := strings.Cut(b.admin.Info(context.Background()).Val(), "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

func (b *redisBroker) hostPort() (host, port string) {
	host, port, _ = net.SplitHostPort(b.spec.Address)
	return host, port
}

func (b *redisBroker) replicate(primary *redisBroker) {
	host, port := primary.hostPort()
	check(b.call("REPLICAOF", host, port))
}

func newRedisPair(t *testing.T, primary, replica *redisBroker) *redisPair {
	p := &redisPair{t: t, primary: primary, replica: replica, spec: primary.spec}
	p.rejoin = func() { p.replica.replicate(p.primary) }
	p.broker = &broker{
		kind: "redis", records: func() []record { return p.primary.consume() },
		open: func(n *endpoint.Network) delivery.Target { return toredis.Open(n, p.spec) },
	}
	return p
}

func (p *redisPair) awaitReplica() {
	testwait.Until(p.t, "the replica follows", func() bool {
		return p.replica.field("master_link_status") == "up" && strings.Contains(p.primary.field("slave0"), "state=online")
	})
}

func (p *redisPair) failOver() {
	p.promote()
	p.primary, p.replica = p.replica, p.primary
	p.awaitReplica()
}

// restartReplica is the step of a rolling restart that alternates with failovers.
func (p *redisPair) restartReplica() {
	p.replica.kill()
	p.replica.start(p.t)
	p.rejoin()
	p.awaitReplica()
}

// startRedisReplicas lists both servers in the URL.
func startRedisReplicas(t *testing.T) *redisPair {
	start := func() *redisBroker { return startRedisAt(t, realnode.FreeAddress(t), 2, false, quickSync...) }
	p := newRedisPair(t, start(), start())
	p.rejoin()
	p.awaitReplica()
	p.spec.More = []string{p.replica.spec.Address}
	p.fields = fmt.Sprintf(`url: "redis://%s/2,redis://%s" stream: "orders"`, p.spec.Address, p.spec.More[0])
	p.promote = func() { check(p.primary.call("FAILOVER")) }
	return p
}

// startRedisSentinel lists a sentinel that has a password, and one that is down.
func startRedisSentinel(t *testing.T) *redisPair {
	p := startRedisReplicas(t)
	address, dir := realnode.FreeAddress(t), t.TempDir()
	_, own, _ := net.SplitHostPort(address)
	host, port := p.primary.hostPort()
	config := filepath.Join(dir, "sentinel.conf")
	check(os.WriteFile(config, fmt.Appendf(nil, "bind 127.0.0.1\nport %s\ndir %s\nrequirepass %s\nsentinel monitor main %s %s 1\n",
		own, dir, password, host, port), 0o600))
	realnode.Background(t, exec.Command(programs.Find(t, redisProgram), config, "--sentinel")).Await(t, "+monitor master")
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: address, Password: password, Protocol: 2})
	t.Cleanup(func() { sentinel.Close() })
	p.spec.Address, p.spec.More = address, []string{hangUp(t)}
	p.spec.Sentinel = &toredis.Sentinel{MasterName: "main", Password: secret(password)}
	p.fields = fmt.Sprintf(`url: "redis://%s/2,redis://%s" stream: "orders" sentinel { master_name: "main" password { env: "SEALANE_SECRET_RIGHT" } }`,
		address, p.spec.More[0])
	p.promote = func() {
		_, port := p.replica.hostPort()
		check(p.primary.call("CLIENT", "PAUSE", 600_000, "WRITE"))
		testwait.Until(t, "the replica has all", func() bool { return p.replica.field("slave_repl_offset") == p.primary.field("master_repl_offset") })
		testwait.Until(t, "the failover begins", func() bool { return sentinel.Failover(t.Context(), "main").Err() == nil })
		testwait.Until(t, "it has ended", func() bool { return must(sentinel.GetMasterAddrByName(t.Context(), "main").Result())[1] == port })
		p.primary.replicate(p.replica)
		check(p.primary.call("CLIENT", "UNPAUSE"))
	}
	return p
}

// hangUp returns the address of a server that closes every connection.
func hangUp(t *testing.T) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			c.Close()
		}
	}()
	return l.Addr().String()
}

// startClusterNode needs two ports, because Redis 6 always has its cluster bus 10,000 above the port for clients.
func startClusterNode(t *testing.T) *redisBroker {
	for {
		address := netip.MustParseAddrPort(realnode.FreeAddress(t))
		if peertest.Reserve(int(address.Port())+10_000) == nil {
			return startRedisAt(t, address.String(), 0, false, append([]string{"--cluster-enabled", "yes"}, quickSync...)...)
		}
	}
}

// startRedisCluster has a third node without any slot, and names only that one in the URL.
func startRedisCluster(t *testing.T) *redisPair {
	p, seed := newRedisPair(t, startClusterNode(t), startClusterNode(t)), startClusterNode(t)
	check(p.primary.admin.ClusterAddSlotsRange(t.Context(), 0, 16383).Err())
	for _, pair := range [][2]*redisBroker{{seed, p.primary}, {seed, p.replica}, {p.replica, p.primary}} {
		host, port := pair[1].hostPort()
		check(pair[0].call("CLUSTER", "MEET", host, port))
	}
	id := must(p.primary.admin.Do(t.Context(), "CLUSTER", "MYID").Text())
	testwait.Until(t, "the replica knows the primary", func() bool { return p.replica.call("CLUSTER", "REPLICATE", id) == nil })
	for _, b := range []*redisBroker{seed, p.primary, p.replica} {
		testwait.Until(t, "the cluster is up", func() bool { return strings.Contains(b.admin.ClusterInfo(t.Context()).Val(), "cluster_state:ok") })
	}
	p.awaitReplica()
	p.spec, p.fields, p.rejoin = seed.spec, seed.fields, func() {}
	p.promote = func() {
		// A request lapses after 5 s if the nodes do not yet know each other's roles.
		again := time.After(0)
		testwait.Until(t, "the replica has taken over", func() bool {
			select {
			case <-again:
				p.replica.call("CLUSTER", "FAILOVER")
				again = time.After(6 * time.Second)
			default:
			}
			return p.replica.field("role") == "master"
		})
	}
	return p
}

func eachRedisDeployment(t *testing.T, test func(*testing.T, *redisPair)) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *redisPair{
		"replicas": startRedisReplicas, "sentinel": startRedisSentinel, "cluster": startRedisCluster,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t))
		})
	}
}

func TestRedisFollowsAPlannedFailover(t *testing.T) {
	eachRedisDeployment(t, func(t *testing.T, p *redisPair) {
		s := newSender(t, p.open(loopback()))
		before, sent, lost := s.identity(), s.admit("sent", 1).want("R1"), s.admit("lost", 1)
		lost.conn.Release()
		p.failOver()
		s.awaitConnection()
		sent.wantFinding(policy.ProbeFound, "")
		// A replica that is slow to answer is asked again by a later probe.
		testwait.Until(t, "the lost request is proved absent", func() bool { return lost.probe().Answer == policy.ProbeAbsent })
		if s.admit("lost", 2).want("R1"); s.identity() != before || len(p.records()) != 2 {
			t.Errorf("%s became %s, and has %v", before, s.identity(), p.records())
		}
	})
}

func TestRedisClusterOutlivesTheConfiguredNode(t *testing.T) {
	t.Parallel()
	p := startRedisCluster(t)
	p.spec = p.primary.spec
	s := newSender(t, p.open(loopback()))
	s.admit("before", 1).want("R1")
	testwait.Until(t, "the replica has it", func() bool { return p.replica.field("slave_repl_offset") == p.primary.field("master_repl_offset") })
	p.primary.kill()
	check(p.replica.call("CLUSTER", "FAILOVER", "TAKEOVER"))
	s.awaitConnection()
	s.admit("before", 2).want("R2")
}

func (s sender) awaitConnection() {
	testwait.Until(s.T, "the new primary is found", func() bool {
		c, err := s.Connect(s.Context())
		if err == nil {
			c.Release()
		}
		return err == nil
	})
}

func TestRedisLossyFailoverIsNoProof(t *testing.T) {
	t.Parallel()
	p := startRedisReplicas(t)
	s := newSender(t, p.open(loopback()))
	s.admit("copied", 1).want("R1")
	testwait.Until(t, "the replica has it", func() bool { return len(p.replica.consume()) == 1 })
	a := s.admit("dropped", 1)
	p.promote = func() {
		check(p.replica.call("REPLICAOF", "NO", "ONE"))
		a.want("R1")
		p.primary.replicate(p.replica)
	}
	p.failOver()
	a.identity()
	a.wantFinding(policy.ProbeOther, "HISTORY_CHANGED")
}

func TestRedisSentinelIsBelievedBeforeTheOldPrimaryKnows(t *testing.T) {
	t.Parallel()
	p := startRedisSentinel(t)
	s := newSender(t, p.open(loopback()))
	s.identity()
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: p.spec.Address, Password: password, Protocol: 2})
	defer sentinel.Close()
	// The old primary is left as it is, and would take writes for ever.
	check(sentinel.Remove(t.Context(), "main").Err())
	host, port := p.replica.hostPort()
	check(p.replica.call("REPLICAOF", "NO", "ONE"))
	check(sentinel.Monitor(t.Context(), "main", host, port, "1").Err())
	sent := 0
	testwait.Until(t, "the new primary is used", func() bool {
		sent++
		s.identity()
		return s.admit(fmt.Sprint(sent), 1).send().outcome.Evidence.RemoteAddr == p.replica.spec.Address
	})
	p.spec.More, p.spec.Sentinel = nil, &toredis.Sentinel{MasterName: "other", Password: secret(password)}
	newSender(t, p.open(loopback())).wantRefusal("knows no primary named other")
	p.spec.Sentinel = &toredis.Sentinel{MasterName: "main", Password: secret(wrongPassword)}
	newSender(t, p.open(loopback())).wantRefusal("AUTHENTICATION: sentinel")
}

func TestRedisServerKillAudit(t *testing.T) {
	if os.Getenv("SEALANE_TEST_REDIS") == "" {
		t.Skip("failovers are slow; see make test-servers")
	}
	eachRedisDeployment(t, func(t *testing.T, p *redisPair) {
		k := startKillAudit(t, p.broker)
		k.kills(auditMessages)
		k.drained("d")
		check(p.primary.call("CONFIG", "SET", "maxmemory", 1))
		k.submit(100)
		k.stopped("d", "OOM")
		check(p.primary.call("CONFIG", "SET", "maxmemory", 0))
		k.through(func() {
			p.restartReplica()
			p.failOver()
		})
		k.finish()
	})
}
