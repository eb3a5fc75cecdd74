package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/s3"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/stateversion"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// ErrShardsLost means that no given data directory has a usable replica of some shards.
var ErrShardsLost = errors.New("backup: no usable replica")

var errNoControlGroup = errors.New("no data directory has a usable replica of the control group; " +
	"add the directory of another node, or restore an earlier backup")

// SalvageOptions configure Salvage.
type SalvageOptions struct {
	// DataDirs belong to stopped nodes of one cluster. They are not changed.
	DataDirs []string
	// AllowLostShards writes an empty state for a shard of which no directory has a usable replica.
	AllowLostShards bool
	// AcceptLoss uses the readable parts of a damaged directory, instead of refusing the directory. It also gives up a
	// log entry that no replica can apply, and the entries of its group that follow it.
	AcceptLoss bool
	// CreatedBy names the program.
	CreatedBy string
	Progress  Reporter
}

// workName is the subdirectory of the backup that holds copies of the data directories while Salvage runs. For a backup
// in a bucket, the copies go to the system's temporary directory instead.
const workName = "work"

// Salvage writes an ordinary backup from the data directories of stopped nodes, for a cluster that has lost its
// majority. Each group is taken from its most advanced replica. After an error, the partial backup is removed. Errors:
// ErrNotEmpty, ErrShardsLost, storage.ErrLocked, one that names the entries that cannot be applied, and errors of the
// disk and the context.
func Salvage(ctx context.Context, dir string, o SalvageOptions) (*Salvaged, error) {
	for _, data := range o.DataDirs {
		if !s3.IsURL(dir) && files.Within(dir, data) {
			return nil, fmt.Errorf("%s is inside the data directory %s, and would be lost with it", dir, data)
		}
	}
	f, err := openFolder(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	w, err := create(ctx, f, o.CreatedBy)
	if err != nil {
		return nil, err
	}
	work := filepath.Join(dir, workName)
	if _, local := f.(directory); !local {
		if work, err = os.MkdirTemp("", "sealane-backup-"); err != nil {
			return nil, errors.Join(err, w.abandon(ctx))
		}
	}
	s := &salvaging{SalvageOptions: o, w: w, work: work}
	err = s.run(ctx)
	if err == nil {
		s.noteKeys()
	}
	for _, store := range s.stores {
		err = errors.Join(err, store.Close())
	}
	err = errors.Join(err, os.RemoveAll(work))
	if err == nil {
		w.manifest.Began = s.out.completeUntil(time.Unix(0, int64(s.cluster.FoundedAt)).UTC())
		w.manifest.Salvaged = true
		s.out.Manifest, err = w.finish(ctx, time.Now())
	}
	if err != nil {
		return nil, errors.Join(cmp.Or(ctx.Err(), err), w.abandon(ctx))
	}
	return &s.out, nil
}

// salvaging holds the state of one call of Salvage.
type salvaging struct {
	SalvageOptions
	w       *writer
	work    string           // the directory of the copies
	stores  []*storage.Store // the copies
	damaged []string         // the nodes of which a directory was copied only in part
	control catalog.Reader
	cluster catalog.Cluster
	out     Salvaged
}

// survivor is the replica, in one of the stopped nodes' data directories, whose state goes into the backup for a Raft
// group.
type survivor struct {
	replica
	usable []replica
	nodes  []string     // all nodes that have a usable replica of the group
	lost   *LostEntries // nil if the whole log is applied
}

// replica is a group's replica in one of the copies.
type replica struct {
	*replication.Stopped
	store *storage.Store
}

func (r replica) node() string {
	node, _, _ := r.store.Node()
	return node
}

func (s *salvaging) run(ctx context.Context) error {
	for _, dir := range s.withSetAside() {
		if err := s.openCopy(ctx, dir); err != nil {
			return err
		}
	}
	chosen, err := s.chooseAll(ctx)
	if err != nil {
		return err
	}
	if err := s.applyShards(ctx, chosen); err != nil {
		return err
	}
	if err := s.warnOfUnknownShards(); err != nil {
		return err
	}
	for i, from := range chosen {
		number := uint32(i)
		if from.Stopped == nil {
			from.store, err = s.emptyShard(ctx, number)
		}
		if err == nil {
			err = errors.Join(s.describe(number, from), s.write(ctx, number, from.store))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", catalog.GroupName(number), err)
		}
	}
	return nil
}

func (s *salvaging) openCopy(ctx context.Context, dir string) error {
	to := filepath.Join(s.work, strconv.Itoa(len(s.stores)))
	var copied int64
	whole, err := s.copyDir(ctx, dir, to, func(n int64) {
		copied += n
		s.Progress.Report(Progress{File: dir, Done: copied})
	})
	if errors.Is(err, storage.ErrLocked) {
		return fmt.Errorf("%w: stop the node of %s first", storage.ErrLocked, dir)
	}
	if err != nil {
		return err
	}
	store, err := openStore(storage.Options{
		Dir:       to,
		CreatedBy: s.CreatedBy,
		Logger:    slog.New(slog.DiscardHandler),
		// Setting Refillable makes Open check the copy as thoroughly as a node's start does.
		Refillable: func([]byte) bool { return false },
	})
	if err != nil {
		return fmt.Errorf("open the copy of %s: %w", dir, adviseOnDamage(err))
	}
	s.stores = append(s.stores, store)
	if node, _, _ := store.Node(); !whole {
		s.damaged = append(s.damaged, node)
	}
	_, first, _ := s.stores[0].Node()
	switch _, incarnation, _ := store.Node(); incarnation {
	case 0:
		return fmt.Errorf("%s never belonged to a cluster", dir)
	case first:
		return nil
	default:
		return fmt.Errorf("%s belongs to cluster %016x, but %s to cluster %016x", dir, incarnation,
			s.DataDirs[0], first)
	}
}

// chooseAll reads the cluster from the control group, and returns a survivor for each group by number.
func (s *salvaging) chooseAll(ctx context.Context) ([]survivor, error) {
	control, err := s.choose(catalog.ControlGroup)
	if err != nil {
		return nil, err
	}
	if control.Stopped == nil {
		return nil, errNoControlGroup
	}
	if err := s.applyLog(ctx, catalog.ControlGroup, &control); err != nil {
		return nil, fmt.Errorf("control group: %w", err)
	}
	s.control = control.store.State(catalog.ControlGroup)
	var founded bool
	s.cluster, founded, err = catalog.GetCluster(s.control)
	if !founded && control.lost != nil {
		return nil, fmt.Errorf("the cluster was never founded: %s", control.lost.Cause)
	}
	if !founded {
		return nil, cmp.Or(err, errors.New("the cluster was never founded"))
	}
	chosen := []survivor{control}
	var lost []string
	for number := uint32(1); number <= s.cluster.Shards; number++ {
		from, err := s.choose(number)
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, from)
		if from.Stopped == nil {
			lost = append(lost, catalog.GroupName(number))
		}
	}
	if len(lost) > 0 && !s.AllowLostShards {
		return nil, fmt.Errorf("%w of %s", ErrShardsLost, strings.Join(lost, ", "))
	}
	return chosen, nil
}

// choose returns the most advanced usable replica of a group. The result's Stopped is nil if no directory has one.
func (s *salvaging) choose(number uint32) (best survivor, err error) {
	for _, store := range s.stores {
		node, _, _ := store.Node()
		r, err := replication.OpenStopped(store, number)
		if err != nil {
			return best, fmt.Errorf("%s on %s: %w", catalog.GroupName(number), node, err)
		}
		if r.Quarantined {
			s.out.warn("%s on %s was not used: its state differs from the other replicas",
				catalog.GroupName(number), node)
		}
		if r.Index == 0 || r.Quarantined {
			continue
		}
		best.nodes = append(best.nodes, node)
		best.usable = append(best.usable, replica{Stopped: r, store: store})
		if best.Stopped == nil || r.Compare(best.Stopped) > 0 {
			best.Stopped = r
			best.store = store
		}
	}
	return best, nil
}

// emptyShard makes the state of a shard that has applied one entry without commands.
func (s *salvaging) emptyShard(ctx context.Context, number uint32) (*storage.Store, error) {
	store := s.stores[0]
	if err := store.DestroyGroup(number); err != nil { // the store may have a quarantined replica of the shard
		return nil, err
	}
	b := store.State(number).NewBatch()
	defer b.Close()
	apply := group.OfflineApply(ctx, number, s.cluster.Incarnation)
	if _, err := apply(b, replication.Entry{Index: 1, Term: 1}); err != nil {
		return nil, err
	}
	b.SetApplied(1)
	return store, b.Commit()
}

func (s *salvaging) write(ctx context.Context, number uint32, store *storage.Store) (err error) {
	version, err := stateversion.Read(store, number)
	if err != nil {
		return err
	}
	var e *storage.Export
	digester := storage.NewDigester()
	if version.Has(rules.FramedStates) {
		e, err = store.ExportFramed(ctx, number, digester.Add)
	} else {
		e, err = store.Export(ctx, number, digester.Add, func(p storage.ExportProgress) {
			s.Progress.Report(Progress{File: fileOf(number), Done: int64(p.Bytes)})
		})
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	h := &sealanev1.BackupHeader{
		Incarnation: fmt.Sprintf("%016x", s.cluster.Incarnation),
		Shards:      s.cluster.Shards,
		Index:       e.Applied(),
		Bytes:       uint64(e.Size()),
		LogVersion:  version.LogVersion(),
	}
	if err := s.w.begin(ctx, number, h); err != nil {
		return err
	}
	in := &watchedReader{ctx: ctx, in: e, at: Progress{File: fileOf(number)}, progress: s.Progress}
	if _, err := io.Copy(s.w, in); err != nil {
		return err
	}
	digest := digester.Sum()
	h.Bytes = uint64(e.Size())
	h.Digest = hex.EncodeToString(digest[:])
	s.w.describe(h)
	return s.w.end()
}
