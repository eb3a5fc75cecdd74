package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"
)

// jetStreams returns the configurations of NATS JetStream.
func jetStreams() (out []*contender) {
	for _, a := range []natsArrangement{
		{replicas: 1, streams: 1}, {replicas: 1, streams: 8}, {replicas: 1, streams: 8, confirmed: true},
		{replicas: 3, streams: 1}, {replicas: 3, streams: 1, confirmed: true},
		{replicas: 3, streams: 8}, {replicas: 3, streams: 8, confirmed: true},
	} {
		out = append(out, a.contender())
	}
	return out
}

// natsArrangement is one configuration of JetStream.
type natsArrangement struct {
	replicas  int
	streams   int
	confirmed bool // the forwarder waits until the server has confirmed its ack
	ids       bool // each message has a Nats-Msg-Id, by which the stream drops a repeat
}

func (a natsArrangement) contender() *contender {
	name := fmt.Sprintf("nats-r%d-%d", a.replicas, a.streams)
	title := fmt.Sprintf("NATS JetStream R%d, %d stream", a.replicas, a.streams)
	if a.streams > 1 {
		title += "s"
	}
	if a.ids {
		name, title = name+"-dedup", title+", Nats-Msg-Id"
	}
	acks := "one-way acks, which promise less than a recorded result"
	if a.confirmed {
		name, title = name+"-double", title+", DoubleAck"
		acks = "every ack confirmed by the server; nobody waits for one before the next POST"
	}
	return &contender{
		product: productJetStream, nodes: a.replicas,
		name: name, title: title, peer: true, holds: !a.confirmed, // the ack mode does not affect accepting, so only one mode measures it
		settings: []string{fmt.Sprintf("nats-server %s with sync_interval always, file storage, limits retention (a work queue deletes on ack and costs more), "+
			"asynchronous publishes, clients connected to the leader of each stream and consumer, one pull consumer for each stream, 512 messages fetched ahead, %d POSTs under way", server.VERSION, forwardWorkers), acks},
		open: func(ctx context.Context, s site) (engine, error) { return openNATS(ctx, s, a) },
	}
}

// serveNATS is the child process role of one server. The first argument is its configuration file.
func serveNATS(ctx context.Context, args []string, ready func(string)) error {
	o, err := server.ProcessConfigFile(args[0])
	if err != nil {
		return err
	}
	o.NoSigs = true
	s, err := server.NewServer(o)
	if err != nil {
		return err
	}
	s.ConfigureLogger()
	s.Start()
	if !s.ReadyForConnections(30 * time.Second) {
		return errors.New("the server does not take connections")
	}
	ready(s.ClientURL())
	<-ctx.Done()
	s.Shutdown()
	s.WaitForShutdown()
	return nil
}

type natsEngine struct {
	natsArrangement
	servers []*child
	forward *child
	links   map[string]jetstream.JetStream // by the name of the server
	leaders []natsLeaders                  // by stream
	waiting sync.Map                       // *nats.Msg to func(error)
	next    int
}

// natsLeaders are connections to the servers that lead a stream and its consumer. Using them saves a hop, as Sealane's
// client does.
type natsLeaders struct{ stream, consumer jetstream.JetStream }

func openNATS(ctx context.Context, s site, a natsArrangement) (engine, error) {
	e := &natsEngine{natsArrangement: a, links: map[string]jetstream.JetStream{}, leaders: make([]natsLeaders, a.streams)}
	if err := e.open(ctx, s); err != nil {
		for _, c := range e.servers {
			err = fmt.Errorf("%w\n%s", err, c.out)
		}
		return nil, errors.Join(err, e.close())
	}
	return e, nil
}

func (e *natsEngine) open(ctx context.Context, s site) error {
	urls, err := e.serve(ctx, s.dir, s.zones)
	if err != nil {
		return err
	}
	var js jetstream.JetStream
	for _, url := range urls {
		js, err = dialJetStream(url, jetstream.WithPublishAsyncMaxPending(2*unanswered),
			jetstream.WithPublishAsyncAckHandler(func(_ jetstream.JetStream, m *nats.Msg, _ *jetstream.PubAck) { e.answer(m, nil) }),
			jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, m *nats.Msg, err error) { e.answer(m, err) }))
		if err != nil {
			return err
		}
		e.links[js.Conn().ConnectedServerName()] = js
	}
	args := []string{"forward-nats", s.receiver.String(), strconv.FormatBool(e.confirmed)}
	for i := range e.streams {
		if err := e.createStream(ctx, js, i); err != nil {
			return err
		}
		args = append(args, e.leaders[i].consumer.Conn().ConnectedUrl())
	}
	if s.deliver {
		e.forward, _, err = startRole(ctx, args...)
	}
	return err
}

func dialJetStream(url string, options ...jetstream.JetStreamOpt) (jetstream.JetStream, error) {
	conn, err := nats.Connect(url)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(conn, options...)
	if err != nil {
		conn.Close()
	}
	return js, err
}

// serve starts the servers.
func (e *natsEngine) serve(ctx context.Context, dir string, z *zones) (urls []string, err error) {
	var routes []string
	ports := make([]int, e.replicas)
	advertised := make([]string, e.replicas)
	for i := range ports {
		if ports[i], err = freePort(); err != nil {
			return nil, err
		}
		if advertised[i], err = z.peerAddress(fmt.Sprintf("127.0.0.1:%d", ports[i])); err != nil {
			return nil, err
		}
		routes = append(routes, "nats://"+advertised[i])
	}
	type started struct {
		c   *child
		url string
	}
	nodes := make([]started, e.replicas)
	err = parallel(e.replicas, e.replicas, func(i int) error {
		conf := fmt.Sprintf("server_name: n%d\nlisten: \"127.0.0.1:-1\"\njetstream { store_dir: %q, sync_interval: always }\n", i+1, filepath.Join(dir, fmt.Sprintf("n%d", i+1)))
		if e.replicas > 1 {
			// Omit the server's own route. The server would not recognize its relay's address, and would dial itself.
			others := slices.Concat(routes[:i], routes[i+1:])
			conf += fmt.Sprintf("cluster { name: bench, listen: \"127.0.0.1:%d\", advertise: %q, routes: [%s] }\n",
				ports[i], advertised[i], strings.Join(others, ", "))
		}
		path := filepath.Join(dir, fmt.Sprintf("n%d.conf", i+1))
		if err := os.WriteFile(path, []byte(conf), 0o644); err != nil {
			return err
		}
		return z.onDisk(func() (err error) {
			nodes[i].c, nodes[i].url, err = startRole(ctx, "nats-server", path)
			return err
		})
	})
	for _, n := range nodes {
		if n.c != nil {
			e.servers, urls = append(e.servers, n.c), append(urls, n.url)
		}
	}
	return urls, err
}

// createStream creates a stream and its consumer. It retries, because a new cluster needs a moment to be ready.
func (e *natsEngine) createStream(ctx context.Context, js jetstream.JetStream, i int) error {
	leader := func(c *jetstream.ClusterInfo) jetstream.JetStream {
		if e.replicas == 1 || c == nil {
			return js
		}
		return e.links[c.Leader]
	}
	var last error
	err := poll(ctx, 50*time.Millisecond, func() (bool, error) {
		try, cancel := context.WithTimeout(ctx, 500*time.Millisecond) // a request before the election gets no answer
		defer cancel()
		s, err := js.CreateOrUpdateStream(try, jetstream.StreamConfig{
			Name: natsStream(i), Subjects: []string{natsStream(i)}, Storage: jetstream.FileStorage, Replicas: e.replicas, Retention: jetstream.LimitsPolicy,
		})
		var c jetstream.Consumer
		if err == nil {
			c, err = s.CreateOrUpdateConsumer(try, jetstream.ConsumerConfig{Durable: "forward", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 10_000, Replicas: e.replicas})
		}
		if err != nil {
			last = err
			return false, nil
		}
		e.leaders[i] = natsLeaders{leader(s.CachedInfo().Cluster), leader(c.CachedInfo().Cluster)}
		return e.leaders[i].stream != nil && e.leaders[i].consumer != nil, nil
	})
	if err != nil {
		return errors.Join(err, last)
	}
	return nil
}

func natsStream(i int) string { return fmt.Sprintf("s%d", i) }

func (e *natsEngine) answer(m *nats.Msg, err error) {
	if done, ok := e.waiting.LoadAndDelete(m); ok {
		done.(func(error))(err)
	}
}

func (e *natsEngine) submit(_ context.Context, payload []byte, done func(error)) error {
	i := e.next % e.streams
	m := &nats.Msg{Subject: natsStream(i), Data: payload}
	if e.ids {
		m.Header = nats.Header{jetstream.MsgIDHeader: {nuid.Next()}}
	}
	e.next++
	e.waiting.Store(m, done)
	if _, err := e.leaders[i].stream.PublishMsgAsync(m); err != nil {
		e.waiting.Delete(m)
		return err
	}
	return nil
}

func (e *natsEngine) settled(ctx context.Context, n uint64) (bool, error) {
	var acked uint64
	for i := range e.streams {
		c, err := e.leaders[i].consumer.Consumer(ctx, natsStream(i), "forward")
		if err != nil {
			return false, err
		}
		acked += c.CachedInfo().AckFloor.Stream // the consumer's own sequence counts retries too
	}
	return acked >= n, nil
}

func (e *natsEngine) processes() []int {
	out := pids(e.servers)
	if e.forward != nil {
		out = append(out, pids([]*child{e.forward})...)
	}
	return out
}

func (e *natsEngine) syncs(context.Context) (float64, bool, error) { return 0, false, nil }

func (e *natsEngine) close() error {
	for _, js := range e.links {
		js.Conn().Close()
	}
	children := e.servers
	if e.forward != nil {
		children = append(children, e.forward)
	}
	return stopAll(children)
}

// forwardNATS is the child process role of the consumer. Its arguments are the receiver, whether acks are confirmed,
// and a URL for each stream.
func forwardNATS(ctx context.Context, args []string, ready func(string)) error {
	confirmed, urls := args[1] == "true", args[2:]
	forward, err := newForwarder(args[0])
	if err != nil {
		return err
	}
	links := map[string]jetstream.JetStream{}
	for i, url := range urls {
		if links[url] == nil {
			if links[url], err = dialJetStream(url); err != nil {
				return err
			}
			defer links[url].Conn().Close()
		}
		c, err := links[url].Consumer(ctx, natsStream(i), "forward")
		if err != nil {
			return err
		}
		consuming, err := c.Consume(func(m jetstream.Msg) {
			ack := m.Ack
			if confirmed {
				ack = func() error {
					go func() { complain("acknowledging", m.DoubleAck(ctx)) }()
					return nil
				}
			}
			forward.take(ctx, m.Data(), ack, func() error { return m.NakWithDelay(retryAfter) })
		}, jetstream.PullMaxMessages(forward.ahead(512, len(urls))))
		if err != nil {
			return err
		}
		defer consuming.Stop()
	}
	ready("ready")
	<-ctx.Done()
	return nil
}
