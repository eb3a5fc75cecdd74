package history

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/realnode"
)

// archive fills three empty nodes that have the log archive, and then restores all messages by replaying it. It uses no
// kept data, because the release has no archive.
func archive(b *testing.B) {
	c := newCluster(b, stage{nodes: 3})
	location := filepath.Join(c.dir, "backups")
	c.start(c.nodes.Founders(), "--backup-to", location, "--backup-continuous")
	awaitArchive := func() {
		c.awaitStatus(func(s *sealanev1.Cluster) error {
			if p := s.RecoveryPoint; !p.GetContinuous() || p.Age.AsDuration() > 0 {
				return fmt.Errorf("the recovery point is %v", p)
			}
			return nil
		})
	}
	awaitArchive()
	var share, behind float64
	began := time.Now()
	filling := c.meter.measure(func() {
		share = c.archiveShare(func() {
			repeatDuring(c.fill, time.Second, func() {
				status, _ := c.client.Cluster().GetCluster(c.ctx, &sealanev1.GetClusterRequest{})
				behind = max(behind, status.GetCluster().GetRecoveryPoint().GetAge().AsDuration().Seconds())
			})
		})
	})
	b.ReportMetric(float64(*messages)/time.Since(began).Seconds(), "messages/s")
	c.idle(2 * time.Second)
	awaitArchive()
	var rounds, bytes float64
	for _, n := range c.nodes {
		rounds += n.Metrics()["sealane_archive_rounds_total"]
		bytes += n.Metrics()["sealane_archive_bytes_total"]
	}
	c.stop()

	restored := filepath.Join(c.dir, "restored")
	var output string
	began = time.Now()
	replay := c.meter.measure(func() { output = c.run("backup", "restore", location, "--data-dir", restored) })
	if !strings.Contains(output, "log entries up to round 1-") {
		b.Errorf("the restore has not replayed the first chain:\n%s", output)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(filling.cpu.Seconds(), "fill-cpu-s")
	b.ReportMetric(100*share, "archive-cpu-%")
	b.ReportMetric(behind, "most-behind-s")
	b.ReportMetric(rounds, "rounds")
	b.ReportMetric(bytes/float64(*messages), "bytes/message")
	b.ReportMetric(time.Since(began).Seconds(), "replay-s")
	b.ReportMetric(replay.cpu.Seconds(), "replay-cpu-s")
	b.ReportMetric(float64(filling.peak)/mib, "node-peak-MiB")
	b.ReportMetric(float64(replay.peak)/mib, "replay-peak-MiB")
	if peak := max(filling.peak, replay.peak); peak > memoryLimit {
		b.Errorf("a process reached %d MiB, and the limit is %d", peak/mib, memoryLimit/mib)
	}
}

// archiveShare returns the part of the nodes' CPU profiles that the archive has during some work. Two runs with and
// without the archive would differ by more than that from noise alone.
func (c *cluster) archiveShare(work func()) float64 {
	ctx, stop := context.WithCancel(c.ctx)
	var profiling sync.WaitGroup
	dir := c.b.TempDir()
	for _, n := range c.nodes {
		url := "http://" + fmt.Sprintf(nodeAddress, n.ID[1:], 3) + "/debug/pprof/profile?seconds=10"
		profiling.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if err := download(url, filepath.Join(dir, fmt.Sprint(n.ID, "-", i))); err != nil {
					c.b.Error(err)
					return
				}
			}
		})
	}
	func() {
		defer profiling.Wait()
		defer stop()
		work()
	}()
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	must(c.b, err)
	args := []string{"tool", "pprof", "-top", "-nodefraction=0", "-symbolize=none", `-focus=management/archiver\.|ReadLog`}
	top := realnode.Run(c.b, exec.CommandContext(c.ctx, "go", append(args, files...)...))
	found := regexp.MustCompile(`accounting for \S+, ([\d.]+)% of`).FindStringSubmatch(top)
	if found == nil {
		c.b.Fatalf("pprof has printed no share:\n%s", top)
	}
	percent, err := strconv.ParseFloat(found[1], 64)
	must(c.b, err)
	return percent / 100
}

func download(url, path string) error {
	response, err := http.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}
