package resources

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/test/support/testscale"
)

// TestBytesPerMessage measures the figures of docs/internals/measurements.md: the state of one node, stopped, with
// payloads that do not compress and an idempotency key on each.
func TestBytesPerMessage(t *testing.T) {
	testscale.OnlyFull(t, "the figures need tens of thousands of messages")
	const count = 100_000
	for _, size := range []int{256, 2048} {
		for kind, fill := range map[string]func(*cluster){
			"delivered message": func(c *cluster) {
				must(c.t, submitStream(c, messages(count, size)))
				c.awaitDelivered(count)
			},
			"entry": func(c *cluster) { must(c.t, publishStream(c, messages(count, size))) },
		} {
			t.Run(fmt.Sprint(kind, "-", size), func(t *testing.T) {
				c := startCluster(t, t.TempDir(), 1, 0)
				c.define(1)
				fill(c)
				each := c.stateBytes() / count
				t.Logf("%d bytes for each %s of %d bytes", each, kind, size)
				if each > size+600 {
					t.Errorf("more than 600 bytes are stored beside a payload")
				}
			})
		}
	}
}

// stateBytes stops the entry node, measures its state and starts it again.
func (c *cluster) stateBytes() (total int) {
	c.entry.Stop()
	files, err := os.ReadDir(filepath.Join(c.entry.Dir, "state"))
	must(c.t, err)
	for _, f := range files {
		info, err := f.Info()
		must(c.t, err)
		total += int(info.Size())
	}
	c.entry.Start()
	return total
}

// Entries that are published one after another are the worst case: most reads then write a record for a single entry.
func TestThreeGroupsAddLittleToAStream(t *testing.T) {
	testscale.OnlyFull(t, "the figures need tens of thousands of messages")
	const size = 2048
	measure := func(t *testing.T, groups, count int, publish func(c *cluster, count int)) int {
		c := startCluster(t, t.TempDir(), 1, 0)
		c.put("streams/"+name, `{}`)
		workers, stops := make([]consumer, groups), make([]func(), groups)
		for i := range workers {
			c.put(fmt.Sprint("subscriptions/group", i), `{"stream":%q}`, name)
			stops[i] = workers[i].run(c, fmt.Sprint("group", i))
		}
		publish(c, count)
		for i := range workers {
			workers[i].await(c, count)
			stops[i]()
		}
		return c.stateBytes() / count
	}
	compare := func(count int, publish func(c *cluster, count int)) func(*testing.T) {
		return func(t *testing.T) {
			alone, read := measure(t, 0, count, publish), measure(t, 3, count, publish)
			if t.Logf("%d bytes for each entry, and %d with three groups", alone, read); read*10 >= alone*11 {
				t.Error("the groups add a tenth or more")
			}
		}
	}
	t.Run("streamed", compare(50_000, func(c *cluster, count int) { must(c.t, publishStream(c, messages(count, size))) }))
	t.Run("one after another", compare(10_000, func(c *cluster, count int) {
		for range count {
			must(c.t, c.publishOne(size))
		}
	}))
}
