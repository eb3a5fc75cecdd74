package backup_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// machine returns a machine whose node has its data in dir, or in memory if dir is empty.
func machine(t testing.TB, dir string) *testnode.Machine {
	return testnode.OnSockets(t).NewMachine(server.DefaultConfig().NodeID, func(cfg *server.Config) {
		cfg.DataDir, cfg.InMemory, cfg.DrainTimeout = dir, dir == "", 0
	})
}

// start runs a node for the length of the test.
func start(t testing.TB, m *testnode.Machine) *grpc.ClientConn {
	t.Helper()
	return testnode.OnSockets(t).Conn(m.Start().GRPCAddr())
}

// taken makes a small backup of one node that has some messages for an unreachable receiver.
func taken(t testing.TB) string {
	t.Helper()
	host := machine(t, "")
	host.Config.Shards = 2
	conn := start(t, host)
	testapi.New(t, testapi.Direct{Conn: conn}).Apply(testapi.Webhook("hook", "http://127.0.0.1:1/"))
	for i := range 20 {
		if _, err := sealanev1.NewDeliveryServiceClient(conn).Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "hook", Payload: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(t.TempDir(), "backup")
	if _, err := backup.Take(t.Context(), sealanev1.NewClusterServiceClient(conn), dir, backup.TakeOptions{CreatedBy: "test", BytesPerSecond: 100 << 20}); err != nil {
		t.Fatal(err)
	}
	return dir
}

func restore(ctx context.Context, dir, data string) (*backup.Restored, error) {
	return (&backup.Point{Backup: dir}).Restore(ctx, backup.RestoreOptions{DataDir: data, NodeID: "r1", CreatedBy: "test", Logger: slog.New(slog.DiscardHandler)})
}

// Whatever changes in a backup, Verify names the file, and Restore leaves nothing that could be started.
func TestDamageIsNamed(t *testing.T) {
	testscale.Check(t)
	dir := taken(t)
	if _, problems, err := backup.Verify(t.Context(), dir, backup.VerifyOptions{}); err != nil {
		t.Fatal(problems, err)
	}
	names, err := os.ReadDir(dir)
	if err != nil || len(names) != 4 {
		t.Fatalf("%d files, want a manifest, two shards and the control group: %v", len(names), err)
	}
	for _, name := range names {
		path := filepath.Join(dir, name.Name())
		whole, err := os.ReadFile(path)
		must(t, err)
		step := 1
		if name.Name() != backup.ManifestName {
			step = len(whole)/200 + 1 // TestArchiveDamage changes every byte
		}
		for at := 0; at < len(whole); at += step {
			damaged := bytes.Clone(whole)
			damaged[at] ^= 1 << (at % 8)
			testfile.Write(t, path, damaged)
			if _, _, err := backup.Verify(t.Context(), dir, backup.VerifyOptions{}); err == nil || strings.Count(err.Error(), name.Name()) != 1 {
				t.Fatalf("%s, byte %d of %d changed: %v", name.Name(), at, len(whole), err)
			}
		}
		data := filepath.Join(t.TempDir(), "data")
		testfile.Write(t, path, whole[:len(whole)-1])
		began := func(backup.Progress) { t.Errorf("the restore began with a short %s", name.Name()) }
		_, err = (&backup.Point{Backup: dir}).Restore(t.Context(), backup.RestoreOptions{DataDir: data, NodeID: "n1", Progress: began})
		if !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("restore with a short %s: %v", name.Name(), err)
		}
		if _, err := machine(t, data).Open(t.Context()); name.Name() != backup.ManifestName && !errors.Is(err, storage.ErrRestoring) {
			t.Errorf("start after that: %v", err)
		}
		testfile.Write(t, path, whole)
	}
	must(t, os.Remove(filepath.Join(dir, backup.ManifestName)))
	if _, _, err := backup.Verify(t.Context(), dir, backup.VerifyOptions{}); !errors.Is(err, backup.ErrUnfinished) {
		t.Errorf("without a manifest: %v", err)
	}
}

// A state in an older or newer format is not mistaken for a readable one.
func TestOtherVersions(t *testing.T) {
	dir := taken(t)
	path := filepath.Join(dir, backup.ManifestName)
	whole, err := os.ReadFile(path)
	must(t, err)
	body := whole[:bytes.LastIndex(bytes.TrimSpace(whole), []byte("\n"))+1]
	now := fmt.Sprintf(`"format_version": %d`, storage.FormatVersion)
	for _, other := range []int{storage.FormatVersion - 1, storage.FormatVersion + 1} {
		text := strings.Replace(string(body), now, fmt.Sprintf(`"format_version": %d`, other), 1)
		testfile.Write(t, path, fmt.Appendf([]byte(text), "sha256 %x\n", sha256.Sum256([]byte(text))))
		if _, _, err := backup.Verify(t.Context(), dir, backup.VerifyOptions{}); !errors.Is(err, backup.ErrVersion) {
			t.Errorf("format %d: %v", other, err)
		}
	}
}

// endsAfter is a context that ends after it has been checked a given number of times.
type endsAfter struct {
	context.Context
	left atomic.Int64
}

func (c *endsAfter) Err() error {
	if c.left.Add(-1) < 0 {
		return context.Canceled
	}
	return c.Context.Err()
}

// A restore that ends anywhere leaves a directory that cannot be started and can be restored again; one that is done is not overwritten.
func TestRestoreInterrupted(t *testing.T) {
	dir, data := taken(t), filepath.Join(t.TempDir(), "data")
	for n := int64(0); ; n = n*5/4 + 1 {
		ctx := &endsAfter{Context: t.Context()}
		ctx.left.Store(n)
		if _, err := restore(ctx, dir, data); err == nil {
			break
		} else if !errors.Is(err, context.Canceled) {
			t.Fatalf("ended after %d looks: %v", n, err)
		}
		if _, err := machine(t, data).Open(t.Context()); !errors.Is(err, storage.ErrRestoring) {
			t.Fatalf("start of a restore that ended after %d looks: %v", n, err)
		}
	}
	if _, err := restore(t.Context(), dir, data); !errors.Is(err, storage.ErrNotEmpty) {
		t.Errorf("restore over a restored directory: %v", err)
	}
	host := machine(t, data)
	host.Config.NodeID = "r1"
	c, err := sealanev1.NewClusterServiceClient(start(t, host)).GetCluster(t.Context(), &sealanev1.GetClusterRequest{})
	if err != nil || !c.GetCluster().GetPaused() {
		t.Errorf("the restored node: %v %v", c, err)
	}
}

// oneShard is a cluster whose backup has the fewest files.
func oneShard(t testing.TB) sealanev1.ClusterServiceClient {
	t.Helper()
	host := machine(t, "")
	host.Config.Shards = 1
	return sealanev1.NewClusterServiceClient(start(t, host))
}

// A backup needs its own directory, and leaves nothing behind when it fails.
func TestTakeLeavesNothing(t *testing.T) {
	cluster := oneShard(t)
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	_, err := backup.Take(ctx, cluster, dir, backup.TakeOptions{Progress: func(p backup.Progress) {
		if p.File == "control.state" {
			cancel()
		}
	}})
	if names, _ := os.ReadDir(dir); err == nil || len(names) > 0 {
		t.Errorf("an interrupted backup left %v: %v", names, err)
	}
	testfile.Write(t, filepath.Join(dir, "notes"), "")
	if _, err := backup.Take(t.Context(), cluster, dir, backup.TakeOptions{}); !errors.Is(err, backup.ErrNotEmpty) {
		t.Errorf("a directory with notes in it: %v", err)
	}
}

// during is a cluster that calls a hook before the first request for a state.
type during struct {
	sealanev1.ClusterServiceClient
	once sync.Once
	do   func()
}

func (d *during) Backup(ctx context.Context, in *sealanev1.BackupRequest, o ...grpc.CallOption) (grpc.ServerStreamingClient[sealanev1.BackupResponse], error) {
	d.once.Do(d.do)
	return d.ClusterServiceClient.Backup(ctx, in, o...)
}

// A directory belongs to the backup that is being written into it, from before its first file on: a second one is refused and harms nothing.
func TestTakeTwice(t *testing.T) {
	cluster := oneShard(t)
	dir := t.TempDir()
	second := func() {
		if _, err := backup.Take(t.Context(), cluster, dir, backup.TakeOptions{}); !errors.Is(err, backup.ErrNotEmpty) {
			t.Errorf("a second backup into the same directory: %v", err)
		}
	}
	m, err := backup.Take(t.Context(), &during{ClusterServiceClient: cluster, do: second}, dir, backup.TakeOptions{})
	must(t, err)
	second()
	if got, problems, err := backup.Verify(t.Context(), dir, backup.VerifyOptions{}); err != nil || got.ID != m.ID {
		t.Errorf("the first backup afterwards: %v %v", problems, err)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) != 3 {
		t.Errorf("left in the directory: %v %v", names, err)
	}
}

// What somebody else puts into the directory meanwhile is neither written over nor removed, whatever its name.
func TestTakeLeavesForeignFiles(t *testing.T) {
	cluster := oneShard(t)
	dir := t.TempDir()
	theirs := filepath.Join(dir, "control.state")
	put := func() { testfile.Write(t, theirs, []byte("theirs")) }
	if _, err := backup.Take(t.Context(), &during{ClusterServiceClient: cluster, do: put}, dir, backup.TakeOptions{}); !errors.Is(err, os.ErrExist) {
		t.Errorf("a backup whose file was there: %v", err)
	}
	if b, err := os.ReadFile(theirs); err != nil || string(b) != "theirs" {
		t.Errorf("the other's file: %q %v", b, err)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) != 1 {
		t.Errorf("left in the directory: %v %v", names, err)
	}
}
