package history

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// keptFor is a day less than the default retention, after which the nodes would remove the messages.
const keptFor = 6 * 24 * time.Hour

// ampleMemory is for the release while it prepares data, which is not measured. With less, compactions take a third of
// the fill, and a comparison by 0.11 does little but collect garbage.
const ampleMemory = "--memory-limit=4GiB"

// stage names the kept data directories of a stopped cluster.
type stage struct {
	nodes    int
	released bool // the data is at the release's apply version
}

// measured returns the stage of the binary that this run measures.
func measured(nodes int) stage { return stage{nodes: nodes, released: *ofRelease} }

func dataRoot() string {
	if *ofMonth {
		return filepath.Join(*keepIn, fmt.Sprint("month-", *messages))
	}
	return filepath.Join(*keepIn, fmt.Sprint(*messages))
}

func (s stage) path() string {
	if s.released {
		return filepath.Join(dataRoot(), fmt.Sprint("released-", s.nodes))
	}
	return filepath.Join(dataRoot(), fmt.Sprint("upgraded-", s.nodes))
}

func (s stage) exists() bool {
	_, err := os.Stat(s.path())
	return err == nil
}

// copyOf returns a stopped cluster with a copy of a stage's data. It first makes the stage, if no run has.
func copyOf(b *testing.B, s stage) *cluster {
	filled, err := os.Stat(stage{nodes: 1, released: true}.path())
	if err == nil && time.Since(filled.ModTime()) > keptFor {
		b.Fatalf("the messages in %s are near the end of their retention; remove that directory", dataRoot())
	}
	if !s.exists() {
		s.make(b)
	}
	c := newCluster(b, s)
	must(b, copyData(s.path(), c.dir))
	return c
}

// make works in a scratch directory and renames it, so that an interrupted run leaves no half of a stage.
func (s stage) make(b *testing.B) {
	var c *cluster
	switch {
	case *ofMonth && s.nodes == 1:
		c = newCluster(b, s)
		c.fillAMonth(s.released)
		c.start(ampleMemory)
		c.awaitCompactions()
	case !s.released && !*ofMonth:
		c = copyOf(b, stage{nodes: s.nodes, released: true})
		c.start()
		c.upgrade()
	case s.nodes > 1:
		c = copyOf(b, stage{nodes: 1, released: s.released})
		c.start(ampleMemory)
		c.join("n2", "n3")
		// A cluster that was never compared would begin a comparison during some other step.
		c.stop()
		began := time.Now()
		c.start(compareAlways, ampleMemory)
		c.awaitCompared(began)
	default:
		c = newCluster(b, s)
		c.start(ampleMemory)
		c.fill()
	}
	c.keepAs(s)
}

// keepAs stops the cluster, and makes its data that of a stage.
func (c *cluster) keepAs(s stage) {
	c.stop()
	c.receiver.close()
	must(c.b, os.Rename(c.dir, s.path()))
	progress("kept %s", s.path())
}

// copyData copies a directory. Pebble never changes a table or a blob file, so the copy links to those.
func copyData(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, d fs.DirEntry, err error) error {
		source, target := filepath.Join(from, name), filepath.Join(to, name)
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.MkdirAll(target, 0o700)
		case filepath.Ext(name) == ".sst" || filepath.Ext(name) == ".blob":
			return os.Link(source, target)
		}
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		return os.WriteFile(target, content, 0o600)
	})
}

// sizeOf returns the bytes of the files in a directory. It leaves out a file that a running node removes meanwhile.
func sizeOf(dir string) (size int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			size += info.Size()
		}
		return nil
	})
	return size
}
