package brokers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// defaultKafka is the version of Apache Kafka that the Makefile installs for make check.
const defaultKafka = "kafka-4.4.0"

// The listeners of each broker. The test's own client and the followers are anonymous, and may do anything. The others
// need the password, and have only the rights that a test grants.
const (
	adminListener       = "ADMIN"
	replicationListener = "REPLICATION"
	clientListener      = "CLIENT" // SCRAM without TLS, so that the proxy can recognise deliveries
	secureListener      = "SECURE" // SCRAM over mutual TLS
	briefListener       = "BRIEF"  // SCRAM sessions that last 10 s
	controllerListener  = "CONTROLLER"
)

const kafkaSettings = `
listener.security.protocol.map=ADMIN:PLAINTEXT,REPLICATION:PLAINTEXT,CONTROLLER:PLAINTEXT,\
  CLIENT:SASL_PLAINTEXT,BRIEF:SASL_PLAINTEXT,SECURE:SASL_SSL
inter.broker.listener.name=REPLICATION
controller.listener.names=CONTROLLER
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.secure.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.brief.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.brief.scram-sha-512.connections.max.reauth.ms=10000
listener.name.secure.ssl.client.auth=required
ssl.keystore.type=PEM
ssl.truststore.type=PEM
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
auto.create.topics.enable=false
auto.leader.rebalance.enable=false
num.network.threads=1
replica.lag.time.max.ms=10000
log.cleaner.backoff.ms=500
log.cleaner.dedupe.buffer.size=8388608
log.index.size.max.bytes=65536
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
`

// kafkaCluster is a cluster of real Apache Kafka. Its brokers have the IDs 0, 1 and so on.
type kafkaCluster struct {
	program string
	dir     string
	brokers []*kafkaServer
	servers []*kafkaServer // the brokers, and the controller if it is a process of its own
	admin   *kgo.Client
}

type kafkaServer struct {
	realnode.Process
	config    string            // the path of its properties
	addresses map[string]string // by listener
	gate      *gate             // through which its followers reach it; nil for a controller that is no broker
}

// sharedKafka is the single broker that all tests share, each with topics of its own. TestMain stops it.
var sharedKafka struct {
	sync.Mutex
	*kafkaCluster
}

func stopSharedKafka() {
	if sharedKafka.kafkaCluster != nil {
		sharedKafka.stop()
	}
}

func oneKafkaBroker(t testing.TB) *kafkaCluster {
	sharedKafka.Lock()
	defer sharedKafka.Unlock()
	if sharedKafka.kafkaCluster == nil {
		sharedKafka.kafkaCluster = startKafkaCluster(t, 1)
	}
	return sharedKafka.kafkaCluster
}

// startKafkaCluster starts the version that SEALANE_TEST_KAFKA names. The caller must stop the cluster.
func startKafkaCluster(t testing.TB, brokers int) *kafkaCluster {
	if testing.Short() {
		t.Skip("it starts Apache Kafka")
	}
	name := cmp.Or(os.Getenv("SEALANE_TEST_KAFKA"), defaultKafka)
	c := &kafkaCluster{program: programs.Find(t, name), dir: must(os.MkdirTemp("", "kafka"))}
	started := false
	defer func() {
		if !started {
			c.stop()
		}
	}()
	cert, key := identity.PEM, identity.KeyPEM
	check(os.WriteFile(filepath.Join(c.dir, "cert.pem"), cert, 0o600))
	check(os.WriteFile(filepath.Join(c.dir, "key.pem"), fmt.Appendf(nil, "%s%s", key, cert), 0o600))

	// Several brokers get a separate controller, so that any of them can be stopped.
	controller := realnode.FreeAddress(t)
	if brokers == 1 {
		c.configure(t, 0, "broker,controller", "0@"+controller)
	} else {
		voter := fmt.Sprint(brokers, "@", controller)
		for id := range brokers {
			c.configure(t, id, "broker", voter)
		}
		c.configure(t, brokers, "controller", voter)
	}
	c.brokers = c.servers[:brokers]
	for _, s := range c.servers {
		realnode.Run(t, c.java("kafka.tools.StorageTool", "format", "--config", s.config, "--cluster-id", "c2VhbGFuZS10ZXN0LWlkIQ",
			"--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", username, password)))
	}
	for _, s := range c.servers {
		check(s.Launch(c.java("kafka.Kafka", s.config)))
	}
	for _, s := range c.servers {
		s.Await(t, "Kafka Server started")
	}
	c.admin = must(kgo.NewClient(c.adminOptions()...))
	c.awaitBrokers(t, brokers)
	c.allowTestTopics(t)
	started = true
	return c
}

// configure adds a server to the cluster, and writes its properties.
func (c *kafkaCluster) configure(t testing.TB, id int, roles, voter string) {
	s := &kafkaServer{config: filepath.Join(c.dir, fmt.Sprint(id, ".properties")), addresses: map[string]string{}}
	c.servers = append(c.servers, s)
	var listeners, advertised []string
	if strings.Contains(roles, "controller") {
		_, address, _ := strings.Cut(voter, "@")
		listeners = append(listeners, controllerListener+"://"+address)
	}
	if strings.Contains(roles, "broker") {
		for _, name := range []string{adminListener, replicationListener, clientListener, secureListener, briefListener} {
			address := realnode.FreeAddress(t)
			s.addresses[name] = address
			listeners = append(listeners, name+"://"+address)
			if name == replicationListener {
				s.gate = newGate(address)
				address = s.gate.Addr().String()
			}
			advertised = append(advertised, name+"://"+address)
		}
	}
	lines := []string{
		kafkaSettings,
		fmt.Sprint("node.id=", id),
		"process.roles=" + roles,
		"controller.quorum.voters=" + voter,
		"listeners=" + strings.Join(listeners, ","),
		"log.dirs=" + filepath.Join(c.dir, fmt.Sprint(id)),
		"ssl.keystore.location=" + filepath.Join(c.dir, "key.pem"),
		"ssl.truststore.location=" + filepath.Join(c.dir, "cert.pem"),
	}
	if len(advertised) > 0 {
		lines = append(lines, "advertised.listeners="+strings.Join(advertised, ","))
	}
	check(os.WriteFile(s.config, []byte(strings.Join(lines, "\n")), 0o600))
}

// java runs a class of Kafka. The options halve the processor time of a start.
func (c *kafkaCluster) java(class string, args ...string) *exec.Cmd {
	options := []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", class}
	return exec.Command(c.program, append(options, args...)...)
}

func (c *kafkaCluster) stop() {
	if c.admin != nil {
		c.admin.Close()
	}
	for _, s := range c.servers {
		check(s.Kill())
		if s.gate != nil {
			s.gate.Close()
		}
	}
	check(os.RemoveAll(c.dir))
}

// addresses returns the addresses of one listener at all brokers.
func (c *kafkaCluster) addresses(listener string) (all []string) {
	for _, b := range c.brokers {
		all = append(all, b.addresses[listener])
	}
	return all
}

func (c *kafkaCluster) adminOptions() []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(c.addresses(adminListener)...), kgo.DisableClientMetrics()}
}

// awaitBrokers waits until the controller counts this many brokers as alive.
func (c *kafkaCluster) awaitBrokers(t testing.TB, count int) {
	testwait.Until(t, fmt.Sprint(count, " brokers are alive"), func() bool {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
		resp, err := req.RequestWith(context.Background(), c.admin)
		return err == nil && len(resp.Brokers) == count
	})
}

// allowTestTopics gives the test user the rights that the manual asks for, on all topics of the tests.
func (c *kafkaCluster) allowTestTopics(t testing.TB) {
	for _, operation := range []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite} {
		c.addACL(t, topicPrefix, operation, kmsg.ACLPermissionTypeAllow)
	}
}

// addACL adds a rule for the test user and the topics with a prefix. It returns a function that removes the rule. Both
// wait until every broker has the change.
func (c *kafkaCluster) addACL(t testing.TB, prefix string, operation kmsg.ACLOperation, kind kmsg.ACLPermissionType) func() {
	const topic, prefixed = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypePrefixed
	await := func(count int) {
		req := &kmsg.DescribeACLsRequest{
			ResourceType: topic, ResourceName: &prefix, ResourcePatternType: prefixed, Operation: operation, PermissionType: kind,
		}
		for id := range c.brokers {
			testwait.Until(t, "a broker has the change of rights", func() bool {
				resp, err := req.RequestWith(t.Context(), c.admin.Broker(id))
				return err == nil && len(resp.Resources) == count
			})
		}
	}
	must((&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: topic, ResourceName: prefix, ResourcePatternType: prefixed, Operation: operation, PermissionType: kind,
		Principal: "User:" + username, Host: "*",
	}}}).RequestWith(t.Context(), c.admin))
	await(1)
	return func() {
		must((&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: topic, ResourceName: &prefix, ResourcePatternType: prefixed, Operation: operation, PermissionType: kind,
		}}}).RequestWith(t.Context(), c.admin))
		await(0)
	}
}

// limit gives the test user a quota until the test ends, or the returned function is called.
func (c *kafkaCluster) limit(t testing.TB, quota string, value float64) func() {
	alter := func(remove bool) {
		req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new(username)}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: quota, Value: value, Remove: remove}},
		}}}
		check(kerr.ErrorForCode(must(req.RequestWith(context.Background(), c.admin)).Entries[0].ErrorCode))
	}
	alter(false)
	lift := sync.OnceFunc(func() { alter(true) })
	t.Cleanup(lift)
	return lift
}

// restart starts the brokers that are not running.
func (c *kafkaCluster) restart(t testing.TB) {
	for _, b := range c.brokers {
		if !b.Running() {
			check(b.Launch(c.java("kafka.Kafka", b.config)))
		}
	}
	for _, b := range c.brokers {
		b.Await(t, "Kafka Server started")
	}
	c.awaitBrokers(t, len(c.brokers))
}

// shutDown stops a broker in the orderly way, in which it hands over its partitions first.
func (c *kafkaCluster) shutDown(t testing.TB, id int32) {
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	// Java exits with the code 143 after SIGTERM.
	if err := c.brokers[id].Terminate(ctx); errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

// blockFollowers stops these brokers from copying records, and lets all others copy again. They still reach the
// controller, and can be elected.
func (c *kafkaCluster) blockFollowers(ids ...int32) {
	for _, b := range c.brokers {
		b.gate.block(ids)
	}
}

// gate forwards the connections of followers to a broker, except those of the followers that are blocked.
type gate struct {
	net.Listener
	mu      sync.Mutex
	blocked []int32
	open    map[net.Conn]int32 // with the follower's ID
}

func newGate(address string) *gate {
	g := &gate{Listener: must(net.Listen("tcp", "127.0.0.1:0")), open: map[net.Conn]int32{}}
	go func() {
		for {
			from, err := g.Accept()
			if err != nil {
				return
			}
			go g.forward(from, address)
		}
	}()
	return g
}

// fetcherID matches the client ID in a follower's requests.
var fetcherID = regexp.MustCompile(`broker-(\d+)-fetcher`)

func (g *gate) forward(from net.Conn, address string) {
	defer from.Close()
	first := make([]byte, 4<<10)
	n, err := from.Read(first)
	if err != nil || !g.admit(from, first[:n]) {
		return
	}
	to, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer to.Close()
	go func() {
		io.Copy(to, io.MultiReader(bytes.NewReader(first[:n]), from))
		to.Close()
	}()
	io.Copy(from, to)
}

func (g *gate) admit(c net.Conn, request []byte) bool {
	match := fetcherID.FindSubmatch(request)
	if match == nil {
		return true // a transaction coordinator
	}
	id := int32(must(strconv.Atoi(string(match[1]))))
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.Contains(g.blocked, id) {
		return false
	}
	g.open[c] = id
	return true
}

func (g *gate) block(ids []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.blocked = ids
	for c, id := range g.open {
		if slices.Contains(ids, id) {
			c.Close()
			delete(g.open, c)
		}
	}
}
