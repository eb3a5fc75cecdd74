package brokers

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	tonats "github.com/sealane/sealane/internal/delivery/nats"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

type natsBroker struct {
	*broker
	options *natsserver.Options
	server  *natsserver.Server
	js      jetstream.JetStream
	spec    tonats.Spec
}

var orders = jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}

func startNATS(t *testing.T, secure bool) *natsBroker {
	if secure {
		o := &natsserver.Options{TLSConfig: mutualTLS(), TLSVerify: true, TLSTimeout: 60, Username: username, Password: password}
		return startNATSWith(t, o, nats.Secure(mutualTLS()), nats.UserInfo(username, password))
	}
	return startNATSWith(t, &natsserver.Options{})
}

func startNATSWith(t *testing.T, o *natsserver.Options, login ...nats.Option) *natsBroker {
	address := realnode.FreeAddress(t)
	o.Host, o.Port, o.AuthTimeout = "127.0.0.1", int(netip.MustParseAddrPort(address).Port()), 60
	o.JetStream, o.StoreDir, o.NoSigs, o.MaxPayload = true, t.TempDir(), true, sizeLimit
	b := &natsBroker{options: o, spec: tonats.Spec{Servers: []string{address}, Subject: "orders.new", Stream: orders.Name}}
	b.start(t)
	conn := must(nats.Connect(address, append(login, nats.Timeout(time.Minute))...))
	t.Cleanup(conn.Close)
	b.js = must(jetstream.New(conn, jetstream.WithDefaultTimeout(time.Minute)))
	must(b.js.CreateStream(t.Context(), orders))
	b.broker = &broker{
		kind: "nats", fields: fmt.Sprintf(`url: "nats://%s" subject: "orders.new" stream: "ORDERS"`, address),
		login:   `username: "sender" password { %s }`,
		open:    func(n *endpoint.Network) delivery.Target { return tonats.Open(n, b.spec) },
		records: b.consume,
		refuse:  func() { b.update(func(c *jetstream.StreamConfig) { c.MaxMsgSize = 1 }) },
		recreate: func() {
			check(b.js.DeleteStream(t.Context(), orders.Name))
			must(b.js.CreateStream(t.Context(), orders))
		},
	}
	return b
}

func (b *natsBroker) start(t *testing.T) { b.server = startLinkedNATS(t, b.options.Clone()) }

func startLinkedNATS(t *testing.T, o *natsserver.Options) *natsserver.Server {
	// A server that cannot bind its port gives up without a word. The port may be busy for a moment, because a program
	// that another test starts holds this process's old listener between fork and exec.
	var server *natsserver.Server
	testwait.Until(t, "nats-server listens", func() bool {
		server = must(natsserver.NewServer(o.Clone()))
		if server.Start(); server.Addr() == nil {
			server.Shutdown()
			return false
		}
		return true
	})
	t.Cleanup(server.Shutdown)
	if !server.ReadyForConnections(testwait.Limit) {
		t.Fatal("nats-server did not start")
	}
	return server
}

func (b *natsBroker) update(change func(*jetstream.StreamConfig)) {
	c := orders
	change(&c)
	must(b.js.UpdateStream(context.Background(), c))
}

func (b *natsBroker) consume() (out []record) {
	s := must(b.js.Stream(context.Background(), orders.Name))
	for i := range s.CachedInfo().State.LastSeq {
		m, headers := must(s.GetMsg(context.Background(), i+1)), map[string]string{}
		for name := range m.Header {
			headers[name] = m.Header.Get(name)
		}
		out = append(out, record{m.Data, headers, map[string]string{"sequence": fmt.Sprint(m.Sequence)}})
	}
	return out
}

func TestNATSOutcomes(t *testing.T) {
	t.Parallel()
	b := startNATS(t, false)
	s := newSender(t, b.open(loopback()))
	meddler := must(b.js.Conn().Subscribe("orders.new", func(m *nats.Msg) { m.Respond([]byte(`{"error":{},"seq":9}`)) }))
	check(b.js.Conn().Flush())
	s.admit("m", 1).want("J1 PUBLISHED")
	s.admit("m", 2).want("J2 PUBLISHED")
	check(meddler.Unsubscribe())
	for _, c := range []struct {
		want   string
		change func(*jetstream.StreamConfig)
	}{
		{"J4 NOT_PUBLISHED MESSAGE_PERMANENT", func(c *jetstream.StreamConfig) { c.MaxMsgSize = 1 }},
		{"J7 NOT_PUBLISHED LANE_THROTTLED", func(c *jetstream.StreamConfig) { c.MaxMsgs, c.Discard = 1, jetstream.DiscardNew }},
		{"J3 NOT_PUBLISHED LANE_UNAVAILABLE", func(c *jetstream.StreamConfig) { c.Subjects = []string{"other"} }},
		{"J5 NOT_PUBLISHED LANE_UNAVAILABLE", func(c *jetstream.StreamConfig) { c.Sealed = true }},
	} {
		b.update(func(*jetstream.StreamConfig) {})
		a := newSender(t, b.open(loopback())).admit("refused", 1)
		b.update(c.change)
		a.want(c.want)
	}
	if n := len(b.records()); n != 1 {
		t.Errorf("%d messages are stored", n)
	}
}

func TestNATSStreamMustSuitTheDestination(t *testing.T) {
	t.Parallel()
	b := startNATS(t, false)
	b.spec.DedupWindow = 2 * time.Minute
	s := newSender(t, b.open(loopback()))
	for want, change := range map[string]func(*jetstream.StreamConfig){
		"duplicate window is 1m0s": func(c *jetstream.StreamConfig) { c.Duplicates = time.Minute },
		"does not store subject":   func(c *jetstream.StreamConfig) { c.Subjects = []string{"orders.*.>", "orders"} },
		"no_ack":                   func(c *jetstream.StreamConfig) { c.NoAck = true },
	} {
		b.update(change)
		s.wantRefusal(want)
	}
	check(b.js.DeleteStream(t.Context(), orders.Name))
	s.wantRefusal("stream ORDERS does not exist")
	b.spec.TLS = &endpoint.TLS{}
	newSender(t, b.open(loopback())).wantRefusal("does not offer TLS")
}

func TestNATSIdentitySurvivesUpdatesAndRestarts(t *testing.T) {
	t.Parallel()
	b := startNATS(t, false)
	s := newSender(t, b.open(loopback()))
	before := s.identity()
	for i := range int64(2) {
		b.update(func(c *jetstream.StreamConfig) { c.MaxMsgs = 100 + i })
		b.server.Shutdown()
		b.start(t)
		if after := s.identity(); after != before {
			t.Errorf("restart %d: %s became %s", i, before, after)
		}
	}
}

func TestNATSPermissions(t *testing.T) {
	t.Parallel()
	only := func(subjects ...string) *natsserver.Permissions {
		return &natsserver.Permissions{Publish: &natsserver.SubjectPermission{Allow: subjects}}
	}
	b := startNATSWith(t, &natsserver.Options{Users: []*natsserver.User{
		{Username: "admin", Password: password},
		{Username: "reader", Password: password, Permissions: only("$JS.API.>")},
		{Username: "writer", Password: password, Permissions: only("orders.new")},
		{Username: "both", Password: password, Permissions: only("orders.new", "$JS.API.STREAM.INFO.ORDERS", "$JS.API.STREAM.MSG.GET.ORDERS")},
	}}, nats.UserInfo("admin", password))
	as := func(name string) sender {
		b.spec.Username, b.spec.Password = name, secret(password)
		return newSender(t, b.open(loopback()))
	}
	as("reader").admit("m", 1).want("J6 NOT_PUBLISHED LANE_UNAVAILABLE")
	as("both").admit("m", 1).want("J1").wantFinding(policy.ProbeFound, "")
	as("both").wantLimitations()
	as("writer").admit("m", 2).want("J2").wantFinding(policy.ProbeOther, "PERMISSION_DENIED")
	as("writer").wantLimitations("$JS.API.STREAM.INFO.ORDERS", "$JS.API.STREAM.MSG.GET.ORDERS")
	b.spec.Stream = "OTHER"
	as("writer").admit("astray", 1).want("J9 UNKNOWN LANE_UNAVAILABLE OTHER_STREAM")
}

func TestNATSLogins(t *testing.T) {
	t.Parallel()
	b := startNATSWith(t, &natsserver.Options{Authorization: password}, nats.Token(password))
	b.spec.Token = secret(password)
	newSender(t, b.open(loopback())).admit("m", 1).want("J1")

	user := must(nkeys.CreateUser())
	public, seed := must(user.PublicKey()), must(user.Seed())
	b = startNATSWith(t, &natsserver.Options{Nkeys: []*natsserver.NkeyUser{{Nkey: public}}}, nats.Nkey(public, user.Sign))
	b.spec.Credentials = secret(string(seed))
	newSender(t, b.open(loopback())).admit("m", 1).want("J1")

	operator, account, resolver := must(nkeys.CreateOperator()), must(nkeys.CreateAccount()), &natsserver.MemAccResolver{}
	system, claims := jwt.NewAccountClaims(must(must(nkeys.CreateAccount()).PublicKey())), jwt.NewAccountClaims(must(account.PublicKey()))
	claims.Limits.DiskStorage = jwt.NoLimit
	check(resolver.Store(system.Subject, must(system.Encode(operator))))
	check(resolver.Store(claims.Subject, must(claims.Encode(operator))))
	creds := must(jwt.FormatUserConfig(must(jwt.NewUserClaims(public).Encode(account)), seed))
	b = startNATSWith(t, &natsserver.Options{
		TrustedKeys: []string{must(operator.PublicKey())}, AccountResolver: resolver, SystemAccount: system.Subject,
	}, nats.UserCredentialBytes(slices.Clone(creds)))
	b.spec.Credentials = secret(string(creds))
	newSender(t, b.open(loopback())).admit("m", 1).want("J1")
}
