package brokers

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	toredis "github.com/sealane/sealane/internal/delivery/redis"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// redisProgram is the server of all Redis tests.
var redisProgram = cmp.Or(os.Getenv("SEALANE_TEST_REDIS"), "redis-server")

type redisBroker struct {
	*broker
	program string
	args    []string
	process *realnode.Process
	admin   *redis.Client
	spec    toredis.Spec
}

func startRedis(t *testing.T, secure bool) *redisBroker {
	return startRedisAt(t, realnode.FreeAddress(t), 2, secure)
}

func startRedisAt(t *testing.T, address string, database int, secure bool, args ...string) *redisBroker {
	dir := t.TempDir()
	_, port, _ := net.SplitHostPort(address)
	b := &redisBroker{program: redisProgram, spec: toredis.Spec{Address: address, Database: database, Stream: "orders"}}
	b.args = []string{"--bind", "127.0.0.1", "--port", port, "--dir", dir, "--save", "", "--proto-max-bulk-len", fmt.Sprint(sizeLimit)}
	b.args = append(b.args, args...)
	options := &redis.Options{Addr: address, DB: database, ReadTimeout: time.Minute, Protocol: 2}
	if secure {
		cert, key := identity.PEM, identity.KeyPEM
		file := filepath.Join(dir, "identity.pem")
		check(os.WriteFile(file, slices.Concat(cert, key), 0o600))
		b.args = append(b.args, "--port", "0", "--tls-port", port, "--requirepass", password,
			"--tls-cert-file", file, "--tls-key-file", file, "--tls-ca-cert-file", file)
		options.TLSConfig, options.Password = mutualTLS(), password
	}
	b.admin = redis.NewClient(options)
	t.Cleanup(func() { b.admin.Close() })
	b.start(t)
	b.broker = &broker{
		kind: "redis", fields: fmt.Sprintf(`url: "redis://%s/%d" stream: "orders"`, address, database), login: "password { %s }",
		open:    func(n *endpoint.Network) delivery.Target { return toredis.Open(n, b.spec) },
		records: b.consume,
		refuse: func() {
			newSender(t, b.open(loopback())).identity() // the marker can no longer be written afterwards
			b.do("CONFIG SET maxmemory 1")
		},
		recreate: func() { b.do("DEL orders", "XGROUP CREATE orders readers 0 MKSTREAM") },
	}
	return b
}

func (b *redisBroker) start(t *testing.T) {
	b.process = realnode.Background(t, exec.Command(programs.Find(t, b.program), b.args...))
	b.process.Await(t, "Ready to accept connections")
}

func (b *redisBroker) kill() { check(b.process.Kill()) }

// do runs the commands in one transaction.
func (b *redisBroker) do(commands ...string) {
	pipe := b.admin.TxPipeline()
	for _, command := range commands {
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		pipe.Do(context.Background(), args...)
	}
	must(pipe.Exec(context.Background()))
}

func (b *redisBroker) consume() (out []record) {
	for _, m := range must(b.admin.XRange(context.Background(), "orders", "-", "+").Result()) {
		fields := map[string]string{}
		for name, value := range m.Values {
			fields[name] = value.(string)
		}
		out = append(out, record{[]byte(fields["payload"]), fields, map[string]string{"entry_id": m.ID}})
	}
	return out
}

func TestRedisProbeFencesALateRequest(t *testing.T) {
	t.Parallel()
	b := startRedis(t, false)
	p := newProxy(t, b.broker)
	s := newSender(t, b.open(p.network()))
	p.always(delay)
	s.admit("m", 1).want("R8 UNKNOWN").wantFinding(policy.ProbeAbsent, "")
	close(p.late)
	testwait.Until(t, "Redis has answered", func() bool { return p.muted.Load() > 0 })
	p.always(pass)
	s.admit("m", 1).want("R6 NOT_PUBLISHED")
	s.admit("m", 2).want("R1 PUBLISHED")
	s.admit("m", 3).want("R2 PUBLISHED")
	if all := b.records(); len(all) != 1 || all[0].headers["sealane-attempt"] != "2" {
		t.Errorf("stored: %v", all)
	}
}

func TestRedisLostReceiptIsNoProof(t *testing.T) {
	t.Parallel()
	b := startRedis(t, false)
	s := newSender(t, b.open(loopback()))
	saved := s.admit("saved", 1).want("R1")
	check(b.admin.Save(t.Context()).Err())
	unsaved := s.admit("unsaved", 1).want("R1")
	b.kill()
	b.start(t)
	saved.wantFinding(policy.ProbeFound, "")
	unsaved.wantFinding(policy.ProbeOther, "HISTORY_CHANGED")

	gone := func(id string) {
		testwait.Until(t, "the receipt is gone", func() bool { return must(b.admin.Exists(t.Context(), "sealane:{orders}:"+id+"-1").Result()) == 0 })
	}
	evicted := s.admit("evicted", 1).want("R1")
	b.do("CONFIG SET maxmemory-policy volatile-lru", "CONFIG SET maxmemory 1")
	gone("evicted")
	check(b.admin.ConfigSet(t.Context(), "maxmemory", "0").Err())
	evicted.wantFinding(policy.ProbeOther, "HISTORY_CHANGED")

	b.spec.ReceiptTTL = 2 * time.Second
	s = newSender(t, b.open(loopback()))
	late, expired := s.admit("late", 1), s.admit("expired", 1).send()
	gone("expired")
	late.want("R6")
	expired.wantFinding(policy.ProbeOther, "RECEIPT_EXPIRED")
}

func TestRedisRefusals(t *testing.T) {
	t.Parallel()
	for command, rule := range map[string]string{
		"CONFIG SET maxmemory 1": "R4", "CONFIG SET min-replicas-to-write 1": "R4", "SCRIPT FLUSH": "R4",
		"ACL SETUSER default -xadd": "R4", "ACL SETUSER default -evalsha": "R4", "DEL orders": "R5", "FLUSHALL": "R5",
	} {
		b := startRedis(t, false)
		if strings.Contains(command, "min-replicas") && strings.HasPrefix(b.field("redis_version"), "6.") {
			continue // it lets scripts write all the same
		}
		a := newSender(t, b.open(loopback())).admit("m", 1)
		b.do(command)
		if a.want(rule + " NOT_PUBLISHED LANE_UNAVAILABLE"); len(b.records()) > 0 {
			t.Errorf("after %s the entry was stored", command)
		}
	}
	b := startRedis(t, false)
	b.do("SET orders text")
	newSender(t, b.open(loopback())).wantRefusal("RESOURCE_UNUSABLE: WRONGTYPE the key is a string")
}

func TestRedisDocumentedACLAndTrimming(t *testing.T) {
	t.Parallel()
	b := startRedis(t, false)
	b.do("ACL SETUSER sender on >" + password + " ~orders ~sealane:{orders}:* " +
		"+@scripting +@stream +@hash +get +set +type +time +info +select")
	b.spec.Username, b.spec.Password = username, secret(password)
	a := newSender(t, b.open(loopback())).admit("m", 1).want("R1")
	a.wantLimitations()
	before := a.identity()
	b.do("XTRIM orders MAXLEN 0")
	if after := a.identity(); after != before {
		t.Errorf("%s became %s", before, after)
	}
	a.wantFinding(policy.ProbeFound, "")
}

func TestRedisNeedsOnlyXADD(t *testing.T) {
	t.Parallel()
	b := startRedis(t, false)
	b.spec.Username, b.spec.Password = username, secret(password)
	for i, c := range []struct{ rules, lacks, lost string }{
		{"~* +@all -script", "", ""},
		{"~* +@all -xinfo", "XINFO", ""},
		{"~* +@all -info", "INFO", "HISTORY_CHANGED"},
		{"~* +@all -set", "may not call SET", "NO_RECEIPTS"},
		{"~orders +@all", "sealane:{orders}:*", "NO_RECEIPTS"},
		{"~orders +xadd +select", "without receipts", "NO_RECEIPTS"},
	} {
		b.do("ACL SETUSER sender reset on >" + password + " " + c.rules)
		s := newSender(t, b.open(loopback()))
		if c.lacks == "" {
			s.wantLimitations()
		} else {
			s.wantLimitations(c.lacks)
		}
		if s.admit(fmt.Sprint("sent", i), 1).want("R1 PUBLISHED"); len(b.records()) != i+1 {
			t.Errorf("with %s the entry was not stored", c.rules)
		}
		lost, answer := s.admit(fmt.Sprint("lost", i), 1), policy.ProbeOther
		if lost.conn.Release(); c.lost == "" {
			answer = policy.ProbeAbsent
		}
		lost.wantFinding(answer, c.lost)
	}
	b.spec.Deduplicates = true
	newSender(t, b.open(loopback())).wantRefusal("receiver_dedup_window needs receipts")
	b.do("ACL SETUSER sender -xadd")
	newSender(t, b.open(loopback())).wantRefusal("AUTHENTICATION: NOPERM")
}

func TestRedisLimitationIsShownAtApplyAndInTheLane(t *testing.T) {
	t.Parallel()
	b, n := startRedis(t, false), startNode(t, nil)
	b.do("ACL SETUSER sender on >" + password + " ~* +@all -info")
	text := `name: "d" redis { ` + b.fields + ` username: "sender" password { env: "SEALANE_SECRET_RIGHT" } }`
	const want = "the user may not call INFO, or it has no replication ID; a request that did not arrive stays UNCERTAIN"
	if warnings := must(n.applyText(text)).GetWarnings(); !slices.Contains(warnings, "redis: "+want) {
		t.Errorf("the apply warns of %q", warnings)
	}
	if keys := must(b.admin.Keys(t.Context(), "*").Result()); len(keys) > 0 {
		t.Errorf("the apply has created %q", keys)
	}
	n.submit("d")
	n.wantDelivered("d", 1)
	n.stopped("d", want)
	n.process.Kill()
	n.start()
	if got := n.drained("d").GetTargets()[0].GetLimitations(); !slices.Equal(got, []string{want}) {
		t.Errorf("after a restart the lane has %q", got)
	}
}

// Redis 7 starts its count of entries at the length of a stream from Redis 6. Earlier releases did not note whether the
// server counted.
func TestRedisUpgradeKeepsTheIdentity(t *testing.T) {
	t.Parallel()
	b := startRedis(t, false)
	s := newSender(t, b.open(loopback()))
	for i := range 5 {
		s.admit(fmt.Sprint(i), 1).want("R1")
	}
	before := s.identity()
	s.Close()
	b.do("XTRIM orders MAXLEN 1", "HDEL sealane:{orders}:stream counted adopted")
	if last := b.records()[0].where["entry_id"]; b.admin.Do(t.Context(), "XSETID", "orders", last, "ENTRIESADDED", 1).Err() != nil {
		check(b.admin.Save(t.Context()).Err()) // this is Redis 6
		b.kill()
		b.program = "redis-server"
		b.start(t)
	}
	s = newSender(t, b.open(loopback()))
	if after := s.admit("next", 1).want("R1").identity(); after != before {
		t.Fatalf("%s became %s", before, after)
	}
	b.do("DEL orders", "XADD orders * from another")
	if s.identity() == before {
		t.Error("a stream that has had fewer entries has the same identity")
	}
}

func TestRedisEvictedMarkerIsNoLoss(t *testing.T) {
	t.Parallel()
	b, n := startRedis(t, false), startNode(t, nil)
	n.apply("d", b.broker, "", "retry { initial_backoff { nanos: 50000000 } }")
	n.submit("d")
	n.wantDelivered("d", 1)
	s := newSender(t, b.open(loopback()))
	sent, lost := s.admit("sent", 1).want("R1"), s.admit("lost", 1)
	lost.conn.Release()
	b.do("DEL sealane:{orders}:stream")
	n.submit("d")
	n.wantDeliveredUnblocked("d", 2)
	sent.wantFinding(policy.ProbeFound, "")
	lost.wantFinding(policy.ProbeOther, "HISTORY_CHANGED")

	b.do("FLUSHALL", "XADD orders * from another")
	if must(b.admin.XInfoStream(t.Context(), "orders").Result()).EntriesAdded == 0 { // Redis 6 tells only an unused stream
		b.do("FLUSHALL", "XGROUP CREATE orders readers 0 MKSTREAM")
	}
	n.submit("d")
	n.stopped("d", "IDENTITY_CHANGED")
}
