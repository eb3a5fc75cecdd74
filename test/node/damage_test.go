package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// injury is one case of the damage matrix.
type injury struct {
	files  string // a pattern within the data directory
	how    string // flip, truncate or remove
	killed bool
}

func (i injury) String() string { return fmt.Sprintf("%s %s, killed %t", i.how, i.files, i.killed) }

// injuries returns a sample of the matrix, or all of it at the full scale.
func injuries(t *testnode.T, sample int) ([]injury, *rand.Rand) {
	patterns := []string{"IDENTITY", "IDENTITY.copy", "MEMBERSHIP", "log/*.log"}
	for _, instance := range []string{"log/", "state/"} {
		for _, kind := range []string{"*.sst", "*.blob", "MANIFEST-*", "OPTIONS-*", "SYNCED", "marker.manifest.*", "marker.format-version.*"} {
			patterns = append(patterns, instance+kind)
		}
	}
	var all []injury
	for _, files := range patterns {
		for _, how := range []string{"flip", "truncate", "remove"} {
			if how == "remove" || !strings.Contains(files, "marker") { // markers are empty
				all = append(all, injury{files, how, false}, injury{files, how, true})
			}
		}
	}
	seed, chosen := testscale.Chosen(t)
	if testscale.Full() && !chosen {
		seed = testscale.Seed(t)
	}
	rng := rand.New(rand.NewPCG(seed, 1))
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:testscale.Pick(sample, len(all))], rng
}

// matching lists the files of a data directory that match a pattern, oldest first.
func matching(t *testnode.T, fs vfs.FS, dir, pattern string) (files []string) {
	names, err := fs.List(path.Join(dir, path.Dir(pattern)))
	t.Must(err)
	for _, name := range names {
		if ok, _ := path.Match(path.Base(pattern), name); ok {
			files = append(files, path.Join(path.Dir(pattern), name))
		}
	}
	slices.Sort(files)
	return files
}

// rewrite changes a file in place, so that a node that has it open sees the change.
func rewrite(t *testnode.T, fs vfs.FS, file string, change func([]byte) []byte) {
	f, err := fs.OpenReadWrite(file, vfs.WriteCategoryUnspecified)
	t.Must(err)
	b, err := io.ReadAll(f)
	t.Must(err)
	changed := change(b)
	if len(changed) < len(b) {
		t.Must(f.Close())
		f, err = fs.Create(file, vfs.WriteCategoryUnspecified)
		t.Must(err)
	}
	_, err = f.WriteAt(changed, 0)
	t.Must(errors.Join(err, f.Close()))
}

// inflict damages the newest file of the kind, since older ones may be obsolete, and returns its name.
func (i injury) inflict(t *testnode.T, fs vfs.FS, dir string, rng *rand.Rand) string {
	files := matching(t, fs, dir, i.files)
	if len(files) == 0 {
		t.Fatalf("%s: there is no such file", i)
	}
	file := files[len(files)-1]
	if i.how == "remove" {
		t.Must(fs.Remove(path.Join(dir, file)))
		return file
	}
	rewrite(t, fs, path.Join(dir, file), func(b []byte) []byte {
		at := rng.IntN(len(bytes.TrimRight(b, "\x00")))
		if i.how == "truncate" {
			return b[:at]
		}
		b[at] ^= 1 << rng.IntN(8)
		return b
	})
	return file
}

// damageRun is a cluster with the messages that it has acknowledged.
type damageRun struct {
	*trio
	t       *testnode.T
	ctx     context.Context
	acked   map[string][]byte
	repeats int // of the key in a large payload
}

func startDamageRun(t *testnode.T, size int) *damageRun {
	d := &damageRun{t: t, ctx: t.Context(), acked: map[string][]byte{}, repeats: 100}
	cluster := t.NewCluster(size, func(cfg *server.Config) {
		cfg.Shards = 2
		cfg.VerifyInterval = 0
	}, testnode.Persistent).Crashable()
	cluster.StartAll()
	d.trio = &trio{cluster, t}
	d.apply(d.ctx, "n1", "hook", newReceiver(t).URL+"/ok")
	return d
}

// submit sends messages, of which every other one is large enough for a blob file.
func (d *damageRun) submit(through string, count int) {
	d.t.Helper()
	delivery := sealanev1.NewDeliveryServiceClient(d.conn(through))
	for range count {
		key := fmt.Sprintf("message-%04d", len(d.acked))
		payload := bytes.Repeat([]byte(key), 1+len(d.acked)%2*d.repeats)
		testwait.Until(d.t, "a submit", func() bool {
			out, err := delivery.Submit(d.ctx, &sealanev1.SubmitRequest{Destination: "hook", Payload: payload, IdempotencyKey: key})
			if err == nil {
				d.acked[out.GetMessageId()] = payload
			}
			return err == nil
		})
	}
}

// wantAll reads every acknowledged message.
func (d *damageRun) wantAll(through string) {
	d.t.Helper()
	query := sealanev1.NewQueryServiceClient(d.conn(through))
	for id, payload := range d.acked {
		testwait.Until(d.t, "message "+string(payload[:12]), func() bool {
			out, _ := query.GetMessage(d.ctx, &sealanev1.GetMessageRequest{Id: id, IncludePayload: true})
			return bytes.Equal(out.GetMessage().GetPayload(), payload)
		})
	}
}

// halt stops a node. A killed one leaves all that it has written, and sends nothing after that.
func (d *damageRun) halt(id string, killed bool) {
	if killed {
		d.Machines[id].Kill()
	} else {
		d.Stop(id)
	}
}

// fill leaves a running node with every kind of file: a start moves the write-ahead log to a table and a blob file.
func (d *damageRun) fill(id string) {
	d.submit(id, 4)
	d.wantAll(id)
	d.Restart(id)
	d.submit(id, 4)
}

// wantRefilled waits until the damaged files are gone, and compares the digests of all replicas.
func (d *damageRun) wantRefilled(id string) {
	d.t.Helper()
	testwait.Until(d.t, "the refill", func() bool {
		_, refilling := partsOf(d.Node(id)).Store.Refill()
		return !refilling
	})
	if _, err := d.Machines[id].Disk.Stat("memory/damaged"); err == nil {
		d.t.Error("the damaged files are still there")
	}
	d.wantAll(id)
	for number := range partsOf(d.Node(id)).Groups.Refs() {
		testwait.Until(d.t, "equal digests of "+catalog.GroupName(number), func() bool { return d.digestsEqual(number) })
	}
}

func (d *damageRun) digestsEqual(number uint32) bool {
	ctx, cancel := context.WithTimeout(d.ctx, patience)
	defer cancel()
	var index uint64
	for _, n := range d.Nodes() {
		if g, err := partsOf(n).Groups.Group(number); err == nil && g.Status().Ready {
			index, _ = g.Digest(ctx)
		}
	}
	sums := map[[32]byte]int{}
	for _, n := range d.Nodes() {
		g, err := partsOf(n).Groups.Group(number)
		if err != nil || index == 0 {
			return false
		}
		sum, _, err := g.DigestAt(ctx, index)
		if err != nil || sum == [32]byte{} {
			return false
		}
		sums[sum]++
	}
	if len(sums) > 1 {
		d.t.Fatalf("the replicas of %s differ", catalog.GroupName(number))
	}
	return true
}

func TestDamageOfOneReplica(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		cases, rng := injuries(t, 3)
		d := startDamageRun(t, 3)
		counts := map[string]int{}
		for _, c := range cases {
			id := fmt.Sprintf("n%d", 1+rng.IntN(3))
			d.fill(id)
			d.halt(id, c.killed)
			t.Logf("%s of %s: %s", c, id, c.inflict(t, d.Machines[id].Disk, "memory", rng))
			report, err := storage.VerifyFS(d.ctx, d.Machines[id].Disk, "memory", nil)
			t.Must(err)
			d.Start(id)
			d.wantRefilled(id)
			counts[map[bool]string{true: "harmless", false: "found and repaired"}[report.OK()]]++
		}
		t.Logf("%d cases, %d messages, none lost, digests equal: %v", len(cases), len(d.acked), counts)
	})
}

func TestDamageOfSingleNode(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		cases, rng := injuries(t, 16)
		d := startDamageRun(t, 1)
		d.fill("n1")
		d.submit("n1", 12)
		disks := map[bool]*vfs.MemFS{
			true:  d.Machines["n1"].Disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng}),
			false: d.Machines["n1"].Disk,
		}
		d.Stop("n1")
		counts := map[string]int{}
		for _, c := range cases {
			dir := t.TempDir()
			_, err := vfs.Clone(disks[c.killed], vfs.Default, "memory", dir)
			t.Must(err)
			file := c.inflict(t, vfs.Default, dir, rng)
			t.Log(c, file)
			if strings.Contains(file, "marker") || strings.Contains(file, "OPTIONS") {
				file = c.files
			}
			counts[d.startDamaged(dir, file)]++
		}
		t.Logf("%d cases: %v", len(cases), counts)
	})
}

// startDamaged starts a single node, which must be whole or name the file, and returns which it was.
func (d *damageRun) startDamaged(dir, file string) string {
	t, m := d.t, d.Machines["n1"]
	m.Config.DataDir = dir
	before := contentsOf(t, dir)
	report, _ := offline.Verify(d.ctx, dir, nil)
	_, err := m.Open(d.ctx)
	if err == nil {
		d.wantAll("n1")
		d.Stop("n1")
		return "whole"
	}
	if !strings.Contains(err.Error(), file) || !strings.Contains(fmt.Sprint(report.Problems), file) {
		t.Errorf("%s is not named by both: %v\n%v", file, err, report.Problems)
	}
	if !maps.Equal(before, contentsOf(t, dir)) {
		t.Errorf("a refused start changed the directory: %v", err)
	}
	options := backup.SalvageOptions{DataDirs: []string{dir}, AcceptLoss: true, AllowLostShards: true}
	if _, err := backup.Salvage(d.ctx, t.TempDir(), options); err != nil {
		t.Errorf("no way to go on after damage of %s: %v", file, err)
	}
	return "refused and named"
}

// flipIn flips a bit of a message's payload in the newest write-ahead log.
func flipIn(t *testnode.T, fs vfs.FS, dir, payload string) (file string) {
	file = slices.Max(matching(t, fs, dir, "log/*.log"))
	rewrite(t, fs, path.Join(dir, file), func(b []byte) []byte {
		b[bytes.Index(b, []byte(payload))] ^= 1
		return b
	})
	return file
}

// The log has lost its end, but the state of a clean stop has every message.
func TestSingleNodeGoesOnAfterDamage(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDamageRun(t, 1)
		d.submit("n1", 20)
		d.Stop("n1")
		dir := t.TempDir()
		_, err := vfs.Clone(d.Machines["n1"].Disk, vfs.Default, "memory", dir)
		t.Must(err)
		if outcome := d.startDamaged(dir, flipIn(t, vfs.Default, dir, "message-0000")); outcome == "whole" {
			t.Fatal("the node started")
		}
		options := backup.SalvageOptions{DataDirs: []string{dir}}
		if _, err := backup.Salvage(d.ctx, t.TempDir(), options); !strings.Contains(fmt.Sprint(err), "--accept-loss") {
			t.Fatalf("a backup of the damaged directory: %v", err)
		}
		options.AcceptLoss = true
		salvaged, s, _ := d.salvageAndRestore(t, options)
		if len(salvaged.Warnings) == 0 || len(salvaged.Sources[1].Unread) == 0 {
			t.Errorf("the damage is not reported: %+v", salvaged)
		}
		for id := range d.acked {
			rest(s, &sealanev1.GetMessageResponse{}, "GET messages/"+id, "")
		}
	})
}

// Only n1 and n2 have the messages. n2 loses them, and must not elect n3 while n1 is away.
func TestDamagedReplicaWaitsForTheLastCopy(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDamageRun(t, 3)
		d.Stop("n3")
		d.submit("n1", 20)
		d.wantAll("n2")
		d.Stop("n2")
		d.Stop("n1")
		file := flipIn(t, d.Machines["n2"].Disk, "memory", "message-0000")
		awaitStart := d.Begin("n2", "n3")
		<-time.After(3 * time.Second) // several elections would fit
		if kept := matching(t, d.Machines["n2"].Disk, "memory/damaged/1", "log/*.log"); !slices.Contains(kept, file) {
			t.Errorf("%s is not among the kept files %v", file, kept)
		}
		d.Start("n1")
		awaitStart()
		d.wantRefilled("n2")
		d.wantAll("n3")
		if d.sum("sealane_storage_damaged_time_seconds") == 0 {
			t.Error("no metric shows the damage")
		}
	})
}

func TestDamageMetWhileRunning(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDamageRun(t, 3)
		d.repeats = 4000 // blocks of their own
		n := d.Node("n2")
		testwait.Until(t, "the damage is met", func() bool { // a block that is in the cache is not read again, so each try adds some
			d.submit("n1", 2)
			if partsOf(n).Store.Flush(d.ctx) != nil {
				return n.Damaged()
			}
			for _, file := range matching(t, d.Machines["n2"].Disk, "memory", "state/*.blob") {
				rewrite(t, d.Machines["n2"].Disk, "memory/"+file, func(b []byte) []byte { return bytes.Repeat([]byte{1}, len(b)) })
			}
			req := verifyRequest() // it reads every block; its end is not awaited, since a failed node gives no digest
			req.OperationId = fmt.Sprint("verify-", rand.Uint64())
			_, _ = sealanev1.NewControlServiceClient(d.conn("n1")).CreateOperation(d.ctx, req) // applying it may meet the damage
			select {
			case <-n.Failed():
			case <-time.After(3 * time.Second):
			}
			return n.Damaged()
		})
		if err := d.Machines["n2"].Close(); !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("close: %v", err)
		}
		d.Start("n2")
		d.wantRefilled("n2")
	})
}

// A node that is being refilled has its old messages in damaged/1, and may have newer ones in its own directory.
func TestRescueReadsEveryDirectoryOfANode(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDamageRun(t, 1)
		d.submit("n1", 2)
		d.Stop("n1")
		dir := t.TempDir()
		aside := path.Join(dir, "damaged", "1")
		_, err := vfs.Clone(d.Machines["n1"].Disk, vfs.Default, "memory", aside)
		t.Must(err)
		d.Start("n1")
		d.submit("n1", 2)
		d.Stop("n1")
		_, err = vfs.Clone(d.Machines["n1"].Disk, vfs.Default, "memory", dir)
		t.Must(err)
		if got := storage.DirsOfNode(dir); !slices.Equal(got, []string{dir, aside}) {
			t.Errorf("the node's directories are %v", got)
		}
		_, s, _ := d.salvageAndRestore(t, backup.SalvageOptions{DataDirs: []string{aside}, AcceptLoss: true})
		for id := range d.acked {
			rest(s, &sealanev1.GetMessageResponse{}, "GET messages/"+id, "")
		}
	})
}

// While a replica cannot be refilled, the status and a comparison name its node and its file.
func TestDamageIsNamedDuringRefill(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		d := startDamageRun(t, 3)
		d.fill("n2")
		d.Stop("n2")
		file := injury{files: "state/*.blob", how: "remove"}.inflict(t, d.Machines["n2"].Disk, "memory", nil)
		held := make(chan struct{})
		d.Machines["n2"].Config.Seams.Dial = func(ctx context.Context, address string) (net.Conn, error) { // it cannot ask a leader
			select {
			case <-held:
				return t.Dial(ctx, address)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		peer := d.Node("n1")
		awaitStart := d.Begin("n2")
		defer awaitStart()
		defer close(held)
		names := func(text string) bool { return strings.Contains(text, "node n2") && strings.Contains(text, file) }
		testwait.Until(t, "the status", func() bool {
			c, _ := partsOf(peer).Surveyor.Describe(d.ctx)
			return names(c.GetControlGroup().GetTrouble())
		})
		testwait.Until(t, "the comparison", func() bool {
			result := d.compare("n1")
			return names(result) && strings.Count(result, `"DAMAGED"`) == 2
		})
	})
}

// compare runs `cluster verify` and returns its result as text.
func (d *damageRun) compare(through string) string {
	req := testapi.Request(fmt.Sprint("verify-", rand.Uint64()), `"verify_digests": {}`)
	conn := d.conn(through)
	var result *sealanev1.Operation
	testwait.Until(d.t, "the end of the comparison", func() bool {
		out, _ := sealanev1.NewControlServiceClient(conn).CreateOperation(d.ctx, req)
		result = out.GetOperation()
		return result.GetCompletedAt() != nil
	})
	return result.String()
}
