package driver

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/model"
	"github.com/sealane/sealane/test/support/postgres"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestMain(m *testing.M) {
	programs.PrepareForCheck(programs.Node)
	m.Run()
}

// TestOutboxStories plays random stories on three processes, whose events come from the outbox.
func TestOutboxStories(t *testing.T) {
	programs.Find(t, "postgres")
	playRandomStories(t, playWithOutbox, canPlayInRealTime, 2)
}

// canPlayInRealTime leaves out the steps that need time to pass, and those after which a timer decides when a request is
// sent. On a busy machine no pause could keep such a request from meeting the next step.
func canPlayInRealTime(step model.Step) bool {
	if s, ok := step.(model.Receiver); ok {
		return s.Becomes == model.Healthy || s.Host == workersHost && (s.Becomes == model.Away || s.Becomes == model.Refusing)
	}
	leftOut := []string{"publish", "submit", "repeat", "wait", "set grace", "upgrade"}
	return !slices.Contains(leftOut, kindOf(step))
}

// processes is three nodes from init and a separate relay, each of which relays the outbox of every customer. A second
// cluster has the same database.
type processes struct {
	t     *testing.T
	site  *realnode.Site
	conns []*grpc.ClientConn
	key   string
	db    *pgx.Conn
	rows  map[string]string // the name of each row's event, by the row's ID
	url   string
	relay *realnode.Process
	restorer
}

func playWithOutbox(t *testing.T, s story, departures []model.Departure, watch ...func(*play)) (failed *failure) {
	programs.Find(t, "postgres")
	// The subtest ends the processes before the next story begins.
	t.Run("processes", func(t *testing.T) {
		p := newPlay(t, startProcesses(t, s), time.Minute, departures)
		p.note = t.Logf
		for _, f := range watch {
			f(p)
		}
		failed = p.run(s)
	})
	return failed
}

func startProcesses(t *testing.T, s story) *processes {
	dir, err := os.MkdirTemp("", "sealane-model-")
	testcheck.NoError(t, err)
	t.Cleanup(func() { testcheck.NoError(t, os.RemoveAll(dir)) })
	server := postgres.New(t, dir)
	server.Init(t, "--auth=trust")
	server.Start(t)
	t.Cleanup(server.Crash)
	url := fmt.Sprintf("postgres://app@/postgres?host=%s&port=5432", dir)

	c := &processes{t: t, restorer: newRestorer(t, s), rows: map[string]string{}, url: url}
	var flags []string
	if c.archive != "" {
		flags = []string{"--set", "backup-to=" + c.archive, "--set", "backup-continuous=true"}
	}
	c.site = realnode.InitCluster(t, 3, flags...)
	c.db, err = pgx.Connect(t.Context(), url)
	testcheck.NoError(t, err)
	c.site.CLI("outbox", "init", "--database", url)
	roles := "submitter,consumer,reader,operator,admin,platform,cluster"
	created := c.site.CLI("api-key", "create", "driver", "--role", roles, "--reason", "a story")
	c.key = strings.TrimSpace(created)
	for _, n := range c.site.Nodes {
		n.Stop()
		c.start(n)
	}
	testwait.Until(t, "the table's owner", func() bool {
		return strings.Contains(c.site.CLI("outbox", "status", "--database", url), "belongs to cluster")
	})
	c.startRelay()
	staging := realnode.New(t, "--shards=1", "--outbox-database", url, "--outbox-namespace", "*")
	staging.Start()
	staging.Await(t, "takes no rows")
	return c
}

// start starts a node that relays the outbox, and connects to it.
func (c *processes) start(n *realnode.Node) {
	n.Flags = []string{"--outbox-database", c.url, "--outbox-namespace", "*"}
	n.Start()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testfile.Read(c.t, c.site.CA))
	conn, err := grpc.NewClient(n.GRPC, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: roots})))
	testcheck.NoError(c.t, err)
	c.t.Cleanup(func() { testcheck.NoError(c.t, conn.Close()) })
	c.conns = append(c.conns, conn)
}

// restore replaces the cluster by the manual's commands.
func (c *processes) restore(location string, goal backup.Goal) {
	testcheck.NoError(c.t, c.relay.Kill())
	for _, n := range c.site.Nodes {
		n.Kill()
	}
	keys := c.t.TempDir()
	for _, name := range []string{realnode.SettingsFile, "auth.yaml", "credentials/authority.pem"} {
		testfile.Write(c.t, filepath.Join(keys, filepath.Base(name)), string(c.file(name)))
	}
	testfile.Write(c.t, filepath.Join(keys, "cluster.keys"), c.keepKeys(c.file(clusterKeys)))
	c.site = realnode.NewSite(c.t)
	c.conns = nil
	first := c.site.Add(c.site.Binary)
	c.site.Init(first, "--keys", keys)
	restore := []string{"backup", "restore", location, "--data-dir", first.Dir, "--node-id", first.ID}
	if goal.Cluster != "" {
		restore = append(restore, "--cluster", goal.Cluster, "--until", goal.Until.Format(time.RFC3339Nano))
	}
	c.t.Log(c.site.CLI(restore...))
	c.start(first)
	for range 2 {
		n := c.site.Add(c.site.Binary)
		c.site.Init(n, "--set", "allow-loopback-destinations=true")
		c.start(n)
	}
	c.startRelay()
}

const clusterKeys = "credentials/cluster.keys"

// file reads one of the first node's files.
func (c *processes) file(name string) []byte {
	return testfile.Read(c.t, filepath.Join(filepath.Dir(c.site.Nodes[0].Config), name))
}

func (c *processes) startRelay() {
	cmd := realnode.Command(c.t, "outbox", "relay", "--database", c.url, "--namespace=*", "--claim-timeout=2s",
		"--addr", c.site.Nodes[1].GRPC, "--tls-ca", c.site.CA)
	cmd.Env = []string{"SEALANE_API_KEY=" + c.key}
	c.relay = realnode.Background(c.t, cmd)
	c.relay.Await(c.t, "relay started")
}

func (c *processes) conn(node int) (grpc.ClientConnInterface, string) { return c.conns[node], c.key }

func (c *processes) intercept(p *play, step model.Step) (model.Answer, bool) {
	switch s := step.(type) {
	case model.Kill:
		c.site.Nodes[s.Node].Kill()
		testcheck.NoError(c.t, c.relay.Kill())
		c.site.Nodes[s.Node].Start()
		c.startRelay()
	case model.Maintain:
		c.keepKeys(c.file(clusterKeys))
		return "", false
	case model.Backup:
		c.backUp(p, func() string {
			dir := c.t.TempDir()
			c.site.CLI("backup", "create", dir)
			return dir
		})
	case model.Restore:
		c.restore(c.pointOf(p, s))
	case model.ChangeRow:
		testcheck.NoError(c.t, c.change(s))
	case model.Insert:
		testcheck.NoError(c.t, pgx.BeginFunc(c.t.Context(), c.db, func(tx pgx.Tx) error { return c.insert(tx, s) }))
	default:
		return "", false
	}
	return model.Accepted, true
}

// insert adds the row of an event.
func (c *processes) insert(tx pgx.Tx, s model.Insert) error {
	row := outbox.Message{Namespace: &s.Customer, Destination: s.Target, EventType: s.Type, OrderingKey: s.OrderingKey}
	row.Attributes = map[string]string{"user": s.User}
	due := now().Add(s.Delay)
	if s.Delay > 0 {
		row.DeliverAt = due
	}
	if s.Expiry > 0 {
		row.ExpireAt = due.Add(s.Expiry)
	}
	row.Payload = payload{s.Event, 1}.bytes()
	if s.Target == "" {
		row.Stream = stream
	}
	if s.BothVersions {
		row.Versions = map[string][]byte{typeIn(2, s.Type): payload{s.Event, 2}.bytes()}
	}
	id, err := outbox.Insert(c.t.Context(), tx, row)
	c.rows[id] = s.Event
	return err
}

// change adds a row that cancels or reschedules that of an event.
func (c *processes) change(s model.ChangeRow) (err error) {
	for id, event := range c.rows {
		switch {
		case event != s.Event:
		case s.Cancel:
			_, err = c.db.Exec(c.t.Context(), "INSERT INTO sealane_outbox (cancels) VALUES ($1)", id)
		default:
			_, err = c.db.Exec(c.t.Context(), "INSERT INTO sealane_outbox (reschedules, deliver_at) VALUES ($1, $2)",
				id, now().Add(s.Delay))
		}
	}
	return err
}

// look reads the state of each row, and the ID of each message that a row has become.
func (c *processes) look(p *play, seen screens) {
	const query = `SELECT id::text, coalesce(published_id, ''), stream IS NOT NULL, deliver_at IS NOT NULL,
		concat_ws(' ',
			CASE WHEN published_id IS NOT NULL THEN 'published' WHEN parked_at IS NOT NULL THEN 'parked'
				WHEN published_at IS NOT NULL THEN split_part(last_error, ':', 1) ELSE 'waiting' END,
			(SELECT string_agg(CASE WHEN published_id IS NOT NULL THEN 'done' WHEN published_at IS NOT NULL THEN 'refused'
				ELSE 'waiting' END, ' ' ORDER BY seq) FROM sealane_outbox WHERE o.id IN (cancels, reschedules)))
		FROM sealane_outbox o WHERE num_nonnulls(stream, destination) = 1 ORDER BY seq`
	rows, _ := c.db.Query(c.t.Context(), query) // ForEachRow returns the error
	var id, publishedID, state string
	var toStream, delayed bool
	_, err := pgx.ForEachRow(rows, []any{&id, &publishedID, &toStream, &delayed, &state}, func() error {
		event := c.rows[id]
		seen.Facts[model.Fact{Event: event, What: "row"}] = state
		if publishedID != "" && p.events[publishedID] != event && (!toStream || delayed) {
			p.identify(event, publishedID)
		}
		return nil
	})
	testcheck.NoError(c.t, err)
}
