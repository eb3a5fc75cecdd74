package resources

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// simulateOnVolume runs a test with one node of the default sizes on a real volume, whose size is in MiB. Time is fake,
// because space returns only after timers of a minute or more.
func simulateOnVolume(t *testing.T, size int, test func(c *cluster, dir string)) {
	dir := t.TempDir()
	mountVolume(t, dir, size)
	testnode.Simulate(t, func(t *testnode.T) {
		node := t.StartNode(testnode.DefaultSizes, func(cfg *server.Config) {
			cfg.DataDir = dir
			cfg.MinFreeBytes = server.DefaultConfig().MinFreeBytes
		})
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		defer cancel()
		c := &cluster{
			t: t, ctx: ctx, client: t.Client(node.GRPCAddr(), client.Options{}),
			url: "http://" + node.HTTPAddr(), http: &http.Client{Transport: t.Transport()},
		}
		c.startReceiver()
		test(c, dir)
	})
}

// paced makes sending take fake time. Writing takes none, so a volume would otherwise fill between two checks of its
// free space.
func paced(send func(size int) error) func(size int) error {
	const bytesPerSecond = 8 * mib // of each caller
	return func(size int) error {
		<-time.After(time.Duration(size) * time.Second / bytesPerSecond)
		return send(size)
	}
}

func (c *cluster) awaitUsed(dir string, most int) {
	c.t.Helper()
	c.until(func() error {
		if used, _ := c.space(dir); used > most {
			return fmt.Errorf("%d MiB are used, want at most %d", used, most)
		}
		return nil
	})
}

func TestSpaceReturnsAfterRetention(t *testing.T) {
	for _, size := range []int{128 << 10, 16 << 10}[:testscale.Pick(1, 2)] {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			simulateOnVolume(t, testscale.Pick(256, 512), func(c *cluster, dir string) {
				c.put("destinations/"+name, destinationWith, c.receiver.URL, `"retention":"1h"`)
				accepted := c.fillVolume(size, paced(c.submitOne))
				c.awaitDelivered(accepted)
				full, _ := c.space(dir)
				shorter := testscale.Pick(`"payload_retention":"1s"`, `"retention":"60s"`)
				c.put("destinations/"+name, destinationWith, c.receiver.URL, shorter)
				accepts := c.timed(func() { c.until(func() error { return c.submitOne(size) }) })
				halved := c.timed(func() { c.awaitUsed(dir, full/2) })
				c.t.Logf("%d messages filled %d MiB; submits were accepted after %v, and half was free %v later",
					accepted, full, accepts, halved)
			})
		})
	}
}

func TestTrimmedStreamShrinks(t *testing.T) {
	simulateOnVolume(t, 4096, func(c *cluster, dir string) {
		published := testscale.Pick(64, 287) // MiB
		c.put("streams/"+name, `{}`)
		c.fill(published*8, 128<<10, paced(c.publishOne))
		before, _ := c.space(dir)
		c.put("streams/"+name+"?force=true", `{"retention_maxlen":8}`)
		took := c.timed(func() { c.awaitUsed(dir, published/2+32) }) // the write-ahead logs stay
		after, _ := c.space(dir)
		c.t.Logf("from %d MiB to %d MiB in %v", before, after, took)
	})
}
