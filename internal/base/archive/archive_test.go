package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/sealane/sealane/internal/base/location"
	"github.com/sealane/sealane/test/support/testcheck"
)

const cluster = "0123456789abcdef"

var (
	must  = testcheck.NoError
	epoch = time.Date(2027, time.March, 2, 14, 0, 0, 0, time.UTC)
)

func onDisk(disk vfs.FS) *Archive {
	return In(location.Directory{FS: disk, Dir: "/mount/backups"}, cluster)
}

// roundAfter returns a restore point with one entry for each of two groups.
func roundAfter(previous *Round, name Name, ended time.Time) *Round {
	r := &Round{Header: Header{
		Chain: name.Chain, Sequence: name.Sequence, LastPoint: name.Sequence, SteadySince: name.Sequence, Ended: ended,
	}}
	if previous != nil {
		r.Previous = previous.Checksum
		if !ended.Before(previous.Ended) {
			r.SteadySince = previous.SteadySince
		}
	}
	for group := range 2 {
		r.Groups = append(r.Groups, Group{After: Mark{Index: name.Sequence - 1}, Last: Mark{Index: name.Sequence}})
		r.Entries = append(r.Entries, []Entry{{Term: 3, Data: fmt.Append(nil, "entry ", group, " of ", name)}})
	}
	return r
}

// fill appends rounds, one every five seconds, until it has stored the last or fails. It returns the last stored name.
func fill(ctx context.Context, a *Archive, first Name, last uint64) (stored Name, err error) {
	var r *Round
	for name := first; name.Sequence <= last; name = name.Next() {
		r = roundAfter(r, name, epoch.Add(time.Duration(name.Sequence)*5*time.Second))
		if err := a.Append(ctx, r); err != nil {
			return stored, err
		}
		stored = name
	}
	return stored, nil
}

func TestEveryByteOfARoundIsChecked(t *testing.T) {
	a, name := onDisk(vfs.NewMem()), Name{1, 1}
	written := roundAfter(nil, name, epoch)
	must(t, a.Append(t.Context(), written))
	if err := a.Append(t.Context(), roundAfter(nil, name, epoch.Add(time.Hour))); !errors.Is(err, fs.ErrExist) {
		t.Fatalf("a second round of the same name: %v", err)
	}
	read, err := a.Read(t.Context(), name, Whole)
	if err != nil || fmt.Sprint(read) != fmt.Sprint(written) {
		t.Fatalf("read %v, want %v: %v", read, written, err)
	}
	folder := a.folder.Child(name.folder())
	good, err := location.ReadAll(t.Context(), folder, name.file(), 1<<20)
	must(t, err)
	faults := [][]byte{append(slices.Clone(good), 0)}
	for i := range good {
		flipped := slices.Clone(good)
		flipped[i] ^= 1 << (i % 8)
		faults = append(faults, flipped, good[:i])
	}
	for _, data := range faults {
		must(t, folder.Put(t.Context(), name.file(), data))
		if _, err := a.Read(t.Context(), name, Whole); !errors.Is(err, location.ErrDamaged) || !strings.Contains(err.Error(), a.Path(name)) {
			t.Fatalf("%x: %v", data, err)
		}
	}

	later := roundAfter(nil, Name{1, 2}, epoch)
	later.LogVersion = 1000
	must(t, a.Append(t.Context(), later))
	if _, err := a.Read(t.Context(), later.Name(), Front); !errors.Is(err, location.ErrVersion) {
		t.Errorf("a round of a later release: %v", err)
	}
}

// A store without conditional writes lets a second writer replace a round that has a successor.
func TestReplacedRoundBreaksTheChain(t *testing.T) {
	a := onDisk(vfs.NewMem())
	_, err := fill(t.Context(), a, Name{1, 1}, 3)
	must(t, err)
	first, err := a.Read(t.Context(), Name{1, 1}, Front)
	must(t, err)
	second := roundAfter(first, Name{1, 2}, epoch.Add(time.Hour))
	must(t, a.folder.Child(second.Name().folder()).Remove(t.Context(), second.Name().file()))
	must(t, a.Append(t.Context(), second))
	var broken []string
	for step := range a.Walk(t.Context(), Name{1, 1}, Name{1, 3}, Front) {
		if step.Err != nil {
			broken = append(broken, step.Name.String()+": "+FaultOf(step.Err).Error())
		}
	}
	if want := "1-3: it does not follow round 1-2, so one of the two was replaced"; !slices.Equal(broken, []string{want}) {
		t.Errorf("%q, want %q", broken, want)
	}
}

// The power fails before each write in turn, while rounds are appended across two folders and old ones are removed.
func TestPowerCutAtEveryWrite(t *testing.T) {
	first, keep := Name{1, roundsPerFolder - 2}, Name{1, roundsPerFolder + 1}
	for name, hasLinks := range map[string]bool{"with links": true, "without links": false} {
		disk := vfs.NewCrashableMem()
		var stored, floor atomic.Pointer[Name] // what the writer was told is durable, and what it may have removed
		stored.Store(&Name{})
		floor.Store(&first)
		cuts := 0
		cutPower := func() {
			for _, keepPercent := range []int{0, 50, 100} {
				cuts++
				random := rand.New(rand.NewPCG(uint64(cuts), 0))
				survivor := onDisk(disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keepPercent, RNG: random}))
				if err := checkContinues(t.Context(), survivor, *floor.Load(), *stored.Load()); err != nil {
					t.Errorf("%s, cut %d: %v", name, cuts, err)
				}
			}
		}
		turn := make(chan struct{}, 1)
		a := onDisk(errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpLink && !hasLinks {
				return errors.ErrUnsupported
			}
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				turn <- struct{}{} // removals run side by side
				cutPower()
				<-turn
			}
			return nil
		})))
		var r *Round
		for name := first; name.Compare(keep.Next()) <= 0; name = name.Next() {
			r = roundAfter(r, name, epoch)
			must(t, a.Append(t.Context(), r))
			stored.Store(&name)
		}
		floor.Store(&keep)
		must(t, a.RemoveBefore(t.Context(), keep))
		cutPower()
		if cuts < 100 {
			t.Errorf("%s: only %d cuts", name, cuts)
		}
	}
}

// checkContinues requires an unbroken chain from first to at least stored, which a new writer can continue.
func checkContinues(ctx context.Context, a *Archive, first, stored Name) error {
	newest, _, err := a.Newest(ctx)
	if err != nil || newest.Compare(stored) < 0 {
		return fmt.Errorf("the newest round is %q, want at least %q: %w", newest, stored, err)
	}
	var head *Round
	next := first
	if newest != (Name{}) {
		for step := range a.Walk(ctx, first, newest, Whole) {
			if step.Err != nil {
				return step.Err
			}
			head = step.Round
		}
		next = newest.Next()
	}
	return a.Append(ctx, roundAfter(head, next, epoch))
}

// versioned is a folder whose listings also step over everything that was ever removed, as in a versioned bucket.
type versioned struct {
	location.Folder
	removed *[]string // the folders of the removed rounds
	cost    *atomic.Int64
	turn    chan struct{}
}

func (v versioned) Child(name string) location.Folder {
	v.Folder = v.Folder.Child(name)
	return v
}

func (v versioned) List(ctx context.Context) ([]location.Entry, error) { return v.ListFrom(ctx, "") }

func (v versioned) ListFrom(ctx context.Context, first string) ([]location.Entry, error) {
	entries, err := v.Folder.ListFrom(ctx, first)
	v.cost.Add(int64(len(entries)))
	for _, folder := range *v.removed {
		if strings.HasPrefix(folder, v.Path("")) && folder >= v.Path(first) {
			v.cost.Add(1)
		}
	}
	return entries, err
}

func (v versioned) Remove(ctx context.Context, name string) error {
	v.turn <- struct{}{}
	*v.removed = append(*v.removed, v.Path(""))
	<-v.turn
	return v.Folder.Remove(ctx, name)
}

func TestRoutineCostDoesNotGrow(t *testing.T) {
	bucket := versioned{location.Directory{FS: vfs.NewMem(), Dir: "/backups"}, new([]string), new(atomic.Int64), make(chan struct{}, 1)}
	a := In(bucket, cluster)
	const days, day, kept = 5, roundsPerFolder, 2
	var costs []int64
	for today := range uint64(days) {
		last, err := fill(t.Context(), a, Name{1, today*day + 1}, (today+1)*day)
		must(t, err)
		bucket.cost.Store(0)
		if today >= kept {
			must(t, a.RemoveBefore(t.Context(), last.At(last.Sequence-kept*day)))
		}
		newest, _, err := a.Newest(t.Context())
		if err != nil || newest != last {
			t.Fatalf("the newest round is %s, want %s: %v", newest, last, err)
		}
		costs = append(costs, bucket.cost.Load())
	}
	if costs[days-1] > costs[days-2] || costs[kept-1] > 10 {
		t.Errorf("listed names for each day: %v", costs)
	}
	chains, err := a.Chains(t.Context())
	if err != nil || len(chains) != 1 || chains[0].First != (Name{1, (days - kept) * day}) || len(chains[0].Missing) > 0 {
		t.Errorf("chains: %+v, %v", chains, err)
	}
}

func TestLastUntilFindsTheClosestRound(t *testing.T) {
	for seed := range uint64(50) {
		random, a := rand.New(rand.NewPCG(seed, 0)), onDisk(vfs.NewMem())
		var r *Round
		var readable []*Round
		at, last := epoch, Name{1, 1 + random.Uint64N(30)}
		for name := (Name{1, 1}); name.Compare(last) <= 0; name = name.Next() {
			at = at.Add(5 * time.Second)
			if random.IntN(8) == 0 { // a clock jumps, by an amount that makes no two times equal
				at = at.Add(time.Duration(random.Int64N(int64(4*time.Minute))) - 2*time.Minute)
			}
			r = roundAfter(r, name, at)
			must(t, a.Append(t.Context(), r))
			if random.IntN(6) == 0 {
				must(t, a.folder.Child(name.folder()).Remove(t.Context(), name.file()))
			} else {
				readable = append(readable, r)
			}
		}
		for range 10 {
			until := epoch.Add(time.Duration(random.Int64N(int64(4*time.Minute))) - time.Minute)
			var want Header
			for _, r := range readable {
				if !r.Ended.After(until) && r.Ended.After(want.Ended) {
					want = r.Header
				}
			}
			got, err := a.LastUntil(t.Context(), Name{1, 1}, last, until)
			if err != nil || got == nil && want.Chain != 0 || got != nil && got.Name() != want.Name() {
				t.Fatalf("seed %d, until %s: %v, want round %q: %v", seed, until, got, want.Name(), err)
			}
		}
	}
}

// FuzzRound gives the parser raw bytes, and also sections under right checksums, which raw bytes would never have.
func FuzzRound(f *testing.F) {
	c := newCodec()
	r := roundAfter(nil, Name{1, 1}, epoch)
	stored, err := c.encode(r)
	must(f, err)
	front, err := c.decoder.DecodeAll(stored[prefixBytes:][:binary.BigEndian.Uint32(stored[len(magic):])], nil)
	must(f, err)
	f.Add(stored, []byte{})
	f.Add(front, appendEntries(nil, r.Entries[1:]))
	f.Fuzz(func(t *testing.T, first, body []byte) {
		packed, body := c.encoder.EncodeAll(first, nil), c.encoder.EncodeAll(body, nil)
		sealed := binary.BigEndian.AppendUint32([]byte(magic), uint32(len(packed)))
		sealed = append(binary.BigEndian.AppendUint32(sealed, uint32(len(body))), packed...)
		sum := sha256.Sum256(sealed)
		for _, data := range [][]byte{first, slices.Concat(sealed, sum[:], body)} {
			in := bytes.NewReader(data)
			r, _, err := c.readFront(in, int64(len(data)))
			if err == nil {
				rest, _ := io.ReadAll(in)
				r.BodySHA256 = checksum(rest)
				err = c.decodeBody(r, rest)
			}
			if err != nil {
				if FaultOf(err) == nil && !errors.Is(err, location.ErrVersion) {
					t.Fatalf("the error is not one of the content: %v", err)
				}
				continue
			}
			for number, g := range r.Groups {
				if uint64(len(r.Entries[number])) != g.Last.Index-g.After.Index {
					t.Fatalf("group %d has %d entries for %+v", number, len(r.Entries[number]), g)
				}
			}
		}
	})
}

func FuzzName(f *testing.F) {
	f.Add("000001-0000004711.round")
	f.Add("1-4711")
	f.Fuzz(func(t *testing.T, text string) {
		for _, parse := range []func(string) (Name, bool){ParseName, parseFile} {
			if n, ok := parse(text); ok {
				if again, _ := parseFile(n.file()); again != n {
					t.Fatalf("%q is %v, whose file is of %v", text, n, again)
				}
			}
		}
	})
}
