package driver

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/model"
	"github.com/sealane/sealane/test/support/testnode"
)

// simulated is three nodes from init with default settings, on fake time.
type simulated struct {
	t     *testnode.T
	nodes *testnode.Cluster
	conns []*grpc.ClientConn
	restorer
}

// simulate plays a story on new nodes. A story with an upgrade begins at the previous apply version.
func simulate(t *testing.T, s story, departures []model.Departure, watch ...func(*play)) (failed *failure) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := &simulated{t: t, restorer: newRestorer(t, s)}
		c.nodes = t.Init(time.Now(), testnode.DefaultShards, testnode.Persistent, c.configure).Crashable().Grow(3)
		c.connect()
		p := newPlay(t, c, 12*time.Second, departures)
		p.note = func(format string, args ...any) { t.Note("driver", format, args...) }
		for _, f := range watch {
			f(p)
		}
		failed = p.run(s)
		if failed == nil {
			c.nodes.API().VerifyDigests()
		}
		c.nodes.StopAll()
	})
	return failed
}

func (c *simulated) configure(cfg *server.Config) {
	cfg.HoldUpgrade = c.story.upgrades()
	if c.archive != "" {
		cfg.BackupTo = c.archive
		cfg.BackupContinuous = true
		cfg.BackupKeep = storyLength // each long wait makes one due, and the point must outlast them
	}
}

// connect replaces the connections, which would otherwise wait long before they try a restarted node.
func (c *simulated) connect() {
	for _, conn := range c.conns {
		c.t.Must(conn.Close())
	}
	c.conns = nil
	for _, id := range c.nodes.IDs() {
		c.conns = append(c.conns, c.nodes.Conn(id))
	}
}

func (c *simulated) conn(node int) (grpc.ClientConnInterface, string) {
	return c.conns[node], c.nodes.Credentials.Keys[testnode.Admin.Name].Text
}

func (c *simulated) intercept(p *play, step model.Step) (model.Answer, bool) {
	switch s := step.(type) {
	case model.Wait:
		c.wait(p, s.For)
	case model.Kill:
		id := fmt.Sprint("n", s.Node+1)
		c.nodes.Machines[id].Kill()
		c.nodes.Start(id)
		c.connect()
	case model.Backup:
		c.backUp(p, func() string { return c.t.Backup(c.nodes.Client().Cluster()) })
	case model.Maintain:
		c.copyKeys()
		return "", false
	case model.Restore:
		location, goal := c.pointOf(p, s)
		c.nodes.StopAll()
		c.nodes = c.nodes.InitRestored(location, goal, c.copyKeys()).Grow(3)
		c.connect()
	default:
		return "", false
	}
	return model.Accepted, true
}

func (c *simulated) copyKeys() trust.Shared {
	shared, err := c.nodes.Machines["n1"].Credentials.Shared()
	c.t.Must(err)
	shared.ClusterKeys = []byte(c.keepKeys(shared.ClusterKeys))
	return shared
}

// wait lets time pass. A simulated day of running nodes would take a quarter of an hour, so in a long wait they are
// stopped, and run only when something is due.
func (c *simulated) wait(p *play, span time.Duration) {
	end := now().Add(span)
	for now().Before(end) {
		if span <= time.Minute {
			p.pause(time.Second)
			p.work()
			p.tell(p.arrivals()...)
			continue
		}
		c.nodes.StopAll()
		p.tell(p.arrivals()...)
		p.pause(time.Until(nextStop(p.world(), end)))
		p.tell(func(w *model.World) error {
			w.Outage(now())
			return nil
		})
		c.nodes.StartAll()
		c.connect()
		p.settle()
	}
}

func (*simulated) look(*play, screens) {}

// canSimulate reports whether simulated nodes can make a step. They have no outbox, which needs a real PostgreSQL.
func canSimulate(step model.Step) bool {
	return kindOf(step) != "insert" && kindOf(step) != "change row"
}
