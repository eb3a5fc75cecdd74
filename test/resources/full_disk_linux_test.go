package resources

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// mountVolume makes a directory with a file system of its own, whose size is in MiB.
func mountVolume(t testing.TB, dir string, size int) {
	must(t, os.MkdirAll(dir, 0o750))
	testscale.Check(t) // make test mounts nothing
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", size)); err != nil {
		t.Skipf("a small volume needs the right to mount one: %v", err)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
}

// startOnVolumes starts one node on each of some volumes, whose sizes are in MiB.
func startOnVolumes(t *testing.T, sizes ...int) *cluster {
	dir := t.TempDir()
	for i, size := range sizes {
		mountVolume(t, filepath.Join(dir, fmt.Sprint("n", i+1)), size)
	}
	c := startCluster(t, dir, len(sizes), 0)
	c.dial(c.entry, 30*time.Second) // half of the shortest idempotency window
	return c
}

// space returns what is used and what is free of a volume, in MiB.
func (c *cluster) space(dir string) (used, free int) {
	var fs syscall.Statfs_t
	must(c.t, syscall.Statfs(dir, &fs))
	return int(int64(fs.Blocks-fs.Bfree) * int64(fs.Bsize) / mib), int(int64(fs.Bavail) * int64(fs.Bsize) / mib)
}

// put applies a definition, such as "streams/orders".
func (c *cluster) put(path, format string, args ...any) {
	c.t.Helper()
	c.until(func() error {
		return c.rest(http.MethodPut, "/v1/"+path, "", fmt.Appendf(nil, format, args...), new(emptypb.Empty))
	})
}

// command runs the CLI against the entry node.
func (c *cluster) command(args ...string) (string, error) {
	out, err := realnode.Command(c.t, append(args, "--addr", c.entry.GRPC)...).CombinedOutput()
	return string(out), err
}

// awaitOutput repeats a command until its output has some words.
func (c *cluster) awaitOutput(words string, args ...string) {
	c.t.Helper()
	c.until(func() error {
		if out, _ := c.command(args...); !strings.Contains(out, words) {
			<-time.After(500 * time.Millisecond) // each try starts a process
			return fmt.Errorf("want %q from %v, got\n%s", words, args, out)
		}
		return nil
	})
}

func isDiskLow(err error) bool { return err != nil && strings.Contains(err.Error(), "DISK_LOW") }

// nextPayload returns a part of the noise, another one each time.
func (c *cluster) nextPayload(size int) []byte {
	at := int(c.payloads.Add(1)) * size % (len(noise()) - size)
	return noise()[at : at+size]
}

func (c *cluster) submitOne(size int) error {
	_, err := c.client.Submit(c.ctx, client.Message{Destination: name, Payload: c.nextPayload(size)})
	return err
}

func (c *cluster) publishOne(size int) error {
	_, err := c.client.Publish(c.ctx, client.Entry{Stream: name, Payload: c.nextPayload(size)})
	return err
}

// fill sends from several callers until each is refused with DISK_LOW, or most were accepted. It returns how many were.
func (c *cluster) fill(most, size int, send func(size int) error) int {
	c.t.Helper()
	var begun, accepted atomic.Int64
	c.parallel(8, func() error {
		for begun.Add(1) <= int64(most) {
			if err := send(size); isDiskLow(err) {
				return nil
			} else if err != nil {
				return err
			}
			accepted.Add(1)
		}
		return nil
	})
	return int(accepted.Load())
}

// fillVolume sends until the node goes on refusing although it has had time to cut its logs.
func (c *cluster) fillVolume(size int, send func(size int) error) (accepted int) {
	c.t.Helper()
	for {
		n := c.fill(math.MaxInt32, size, send)
		if accepted += n; n == 0 {
			return accepted
		}
		<-time.After(4 * time.Second)
	}
}

// consumer is a worker of one group.
type consumer struct {
	seen    sync.Map // of entry IDs
	handled atomic.Int64
}

// run handles entries until the returned function is called.
func (w *consumer) run(c *cluster, subscription string) (stop func()) {
	ctx, cancel := context.WithCancel(c.ctx)
	ended := make(chan error, 1)
	go func() {
		ended <- c.client.Consume(ctx, subscription, func(_ context.Context, d *client.Delivery) error {
			if _, again := w.seen.LoadOrStore(d.EntryId, true); !again {
				w.handled.Add(1)
			}
			return nil
		}, client.WithConcurrency(8))
	}()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			c.t.Errorf("consume %s: %v", subscription, err)
		}
	}
}

func (w *consumer) await(c *cluster, want int) {
	c.t.Helper()
	c.until(func() error {
		if got := w.handled.Load(); got < int64(want) {
			return fmt.Errorf("%d of %d entries were handled", got, want)
		}
		return nil
	})
}

// destinationWith takes a URL and more fields. Its idempotency keys keep a message as briefly as they can.
const destinationWith = `{"http":{"url":%q},"lane":{"spread":4},"idempotency_window":"60s",%s}`

// The groups keep no acked payloads, so what they have handled makes room again.
func TestBacklogDrainsFromAFullVolume(t *testing.T) {
	testscale.Nightly(t)
	c := startOnVolumes(t, 512)
	c.put("streams/"+name, `{"retention_maxlen":10}`)
	groups := map[string]*consumer{"first": {}, "second": {}}
	for group := range groups {
		c.put("subscriptions/"+group, `{"stream":%q,"payload_retention":"0s"}`, name)
	}
	accepted := c.fillVolume(64<<10, c.publishOne)
	c.awaitOutput("draining the backlog will write", "cluster", "status")
	c.awaitOutput("stream", "cluster", "disk")
	for group, w := range groups {
		defer w.run(c, group)()
	}
	for _, w := range groups {
		w.await(c, accepted)
	}
	c.until(func() error { return c.publishOne(64 << 10) })
	t.Logf("%d MiB of entries were accepted and drained", accepted*64>>10)
}

// Five push subscriptions would copy more than the volume holds. They have to wait, and the nodes must still be able to restart.
func TestRelaysLeaveRoomForARestart(t *testing.T) {
	testscale.Nightly(t)
	c := startOnVolumes(t, []int{256, 256, 288}[:testscale.Pick(1, 3)]...)
	c.put("streams/"+name, `{}`)
	c.put("destinations/"+name, destinationWith, c.receiver.URL, `"retention":"1h"`)
	c.fill(100, 500<<10, c.publishOne)
	for n := range 5 {
		c.put(fmt.Sprint("subscriptions/push", n), `{"stream":%q,"destination":%[1]q,"start":"beginning"}`, name)
	}
	c.awaitOutput("takes only what settles work", "cluster", "status")
	<-time.After(time.Duration(testscale.Pick(2, 30)) * time.Second) // what is under way reaches the disk
	for _, n := range c.nodes {
		n.Stop()
		_, free := c.space(n.Dir)
		t.Logf("%s has %d MiB free", n.ID, free)
		if free < 16 {
			t.Errorf("%s has less than a sixth of its reserve left", n.ID)
		}
	}
	c.nodes.Start()
}

func TestSmallFollowerKeepsItsFloor(t *testing.T) {
	testscale.Nightly(t)
	c := startOnVolumes(t, 4096, 4096, 192)
	small := c.nodes[2]
	c.put("streams/"+name, `{"partitions":8}`)
	leastFree, refusing := 192, time.Duration(0)
	sending := c.timed(func() {
		for sent := 0; sent < 160*8; { // the small node refuses until it has handed over its leaderships
			began := time.Now()
			n := c.fill(32, 128<<10, c.publishOne)
			if sent += n; n < 32 {
				refusing += time.Since(began)
			}
			_, free := c.space(small.Dir)
			leastFree = min(leastFree, free)
		}
	})
	c.awaitOutput("so it follows only the shards that need it", "cluster", "status")
	// After the floor it may flush four memtables each of the log and the state, and store one more request in both.
	const floor, memTable, request = 72, 192 / 64, 4
	if leastFree < floor-8*memTable-2*request {
		t.Errorf("only %d MiB stayed free", leastFree)
	}
	small.Kill()
	restart := c.timed(func() { small.Start() })
	t.Logf("160 MiB were sent in %v, %v of it with refusals; at least %d MiB stayed free; a restart took %v",
		sending, refusing.Round(time.Second), leastFree, restart)

	if testscale.Full() { // it takes a minute or two until the leaders have cut their logs and sent their states
		c.put("streams/"+name+"?force=true", `{"partitions":8,"retention_maxlen":1}`)
	} else {
		must(t, syscall.Mount("", small.Dir, "", syscall.MS_REMOUNT, "size=4096m"))
	}
	took := c.timed(func() {
		c.awaitOutput("healthy", "cluster", "status")
		c.entry.CLI("cluster", "verify", "--reason", "test", "--wait")
	})
	t.Logf("it caught up in %v", took)
}
