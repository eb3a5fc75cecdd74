package node

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

func TestStatusShowsAStateArriving(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3, oneShardWithoutKeptLogs)
		c.Stop("n3")
		s := c.through()
		s.put("streams/large", `{}`)
		noise, payload := rand.NewChaCha8([32]byte{}), make([]byte, 128<<10)
		for range 128 {
			_, _ = noise.Read(payload) // it never fails
			s.publish("large", string(payload))
		}
		for _, from := range []string{"n1", "n2"} {
			t.Network.Slow(from, "n3", 200*time.Millisecond, 0) // flow control then spreads the state over time
		}
		c.Start("n3")
		s.until("a part of the state", func() bool {
			findings := fmt.Sprint(c.status(t.Context(), "n1").GetFindings())
			_, progress, _ := strings.Cut(findings, "receiving a copy: ")
			var received, size float64
			_, err := fmt.Sscanf(progress, "%f of about %f MiB", &received, &size)
			return err == nil && received > 0 && received < size && size < 32
		})
		t.Network.Heal()
		absence{c}.awaitHealthy()
		for _, g := range partsOf(c.Node("n3")).Groups.Report().GetGroups() {
			s.equal("the bytes that are still reported", g.GetReceivedBytes(), 0)
		}
	})
}
