package driver

import (
	"fmt"
	"maps"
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
	t      *testnode.T
	nodes  *testnode.Cluster
	conns  []*grpc.ClientConn
	backup string
	keys   trust.Shared // as they were at the backup
}

// simulate plays a story on new nodes. A story with an upgrade begins at the previous apply version.
func simulate(t *testing.T, s story, departures []model.Departure, watch ...func(*play)) (failed *failure) {
	testnode.Simulate(t, func(t *testnode.T) {
		held := func(cfg *server.Config) { cfg.HoldUpgrade = s.upgrades() }
		c := &simulated{t: t}
		c.nodes = t.Init(time.Now(), testnode.DefaultShards, testnode.Persistent, held).Crashable().Grow(3)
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
		c.backup = c.t.Backup(c.nodes.Client().Cluster())
		var err error
		c.keys, err = c.nodes.Machines["n1"].Credentials.Shared()
		c.t.Must(err)
		p.backedUpKeys = maps.Clone(p.keys)
	case model.Restore:
		c.nodes.StopAll()
		c.nodes = c.nodes.InitRestored(c.backup, c.keys).Grow(3)
		c.connect()
		p.keys = maps.Clone(p.backedUpKeys)
	default:
		return "", false
	}
	return model.Accepted, true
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
