package destinations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

// Installer records versions of destinations and installs them in the shards that need them.
type Installer struct {
	// Refused is called with the error whenever the control group does not accept a definition. It must be set before
	// the Installer is used.
	Refused func(namespace string, err error)

	cfg         *config.Config
	log         *slog.Logger
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	peers       *peers.Peers

	installs  installs
	secrets   secretUses
	makingKey sync.Mutex // keeps a call from mistaking a half-written key file for a damaged one
	// rehearsedKey stands in for the cluster key that a dry run would have had to generate.
	rehearsedKey *secret.Ring
}

// New returns an installer. Its background work begins with Run.
func New(
	proc *process.Process, others *peers.Peers, groups *group.Set, defs *definitions.Cache, reader *read.Reader,
) *Installer {
	return &Installer{
		cfg:         proc.Config,
		log:         proc.Log,
		peers:       others,
		groups:      groups,
		definitions: defs,
		reader:      reader,
		installs:    installs{wake: make(chan struct{}, 1)},
		secrets:     secretUses{uses: map[string]secretUse{}},
	}
}

// ApplyCommand records a definition in the control group, with the actor of ctx. Before it returns, it installs the new
// version in every shard that can hold its lanes, so the caller can submit at once. If the version was recorded but not
// installed, it returns the version with the error.
func (ins *Installer) ApplyCommand(ctx context.Context, c *catalog.ApplyDestination) (catalog.Version, bool, error) {
	party, err := auth.PartyOf(ctx, ins.groups.ControlState())
	if err != nil {
		return catalog.Version{}, false, err
	}
	c.Actor = auth.ActorOf(ctx)
	c.Party = party
	if err := ins.findStreams(ctx, c.Namespace, &c.Spec); err != nil {
		return catalog.Version{}, false, err
	}
	return ins.ApplyAsIs(ctx, c)
}

// ApplyAsIs is ApplyCommand for a command that has its actor, and the internal names of its streams.
func (ins *Installer) ApplyAsIs(ctx context.Context, c *catalog.ApplyDestination) (catalog.Version, bool, error) {
	if err := ins.refuseFailedShards(c); err != nil {
		return catalog.Version{}, false, err
	}
	c.Avoid = ins.groups.FailedShards()
	r, err := ins.record(ctx, c)
	if err != nil {
		ins.Refused(c.Namespace, err)
		return catalog.Version{}, false, err
	}
	if !ins.groups.Rehearsing() && ins.Settled(ctx, &r) {
		return r.Version, false, nil
	}
	if err := ins.installExportTarget(ctx, &r.Version); err != nil {
		return r.Version, r.Changed, err
	}
	// Most changes of an endpoint leave its subscription as it is.
	subscriptions := slices.DeleteFunc(slices.Clone(r.Subscriptions), func(v catalog.Version) bool {
		return v.CreatedAt < r.Version.CreatedAt && !ins.groups.Rehearsing() && ins.installed(ctx, &v)
	})
	return r.Version, r.Changed, ins.installAll(ctx, append([]catalog.Version{r.Version}, subscriptions...))
}

// refuseFailedShards refuses a definition that has a lane in a failed shard, or reads a stream that has a partition
// there. After the definition is recorded it is too late: the change would take effect in spite of the error.
func (ins *Installer) refuseFailedShards(c *catalog.ApplyDestination) error {
	if len(ins.groups.FailedShards()) == 0 {
		return nil
	}
	names := []string{c.Spec.Name, stream.Of(c.Spec.Name), c.Home}
	if c.Subscription != nil {
		names = append(names, stream.Of(c.Subscription.Name))
	}
	for _, name := range names {
		if name == "" {
			continue
		}
		shards, err := ins.groups.ShardsOf(c.Namespace, name)
		for _, sh := range shards {
			err = cmp.Or(err, sh.Ref.Failure())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// NotClosed prepares to reuse the name of a deleted destination, by arranging for its closed lanes to reopen. It
// returns an error if a lane would stay closed, because the new destination would look healthy but accept no messages.
// The caller has caught up with the control group.
func (ins *Installer) NotClosed(ctx context.Context, namespace, name string) error {
	last, known, err := catalog.Newest(ins.groups.Control.State, namespace, name)
	if err != nil || !known || !last.Deleted {
		return err
	}
	for slot := range last.Spec.Lane.Spread {
		l, ok, err := ins.reader.LaneIn(ctx, ins.groups.ShardOfSlot(&last, slot), namespace, name, slot,
			read.Linearizable)
		if err != nil {
			return err
		}
		if ok && l.Gate == lane.GateClosed {
			if err := ins.prepareReopen(ctx, last, &l); err != nil {
				return err
			}
		}
	}
	return nil
}

// prepareReopen makes sure that a closed lane's shard has the version that deleted the destination. The shard then
// reopens the empty lane when the next version is installed.
func (ins *Installer) prepareReopen(ctx context.Context, deleted catalog.Version, l *record.LaneRecord) error {
	if n := l.Counts.Pending(); n > 0 {
		return fmt.Errorf("%w: the deleted %q has %d", apierr.ErrDestinationInUse, l.Destination, n)
	}
	return ins.installTo(ctx, ins.groups.ShardOfSlot(&deleted, l.Slot), deleted)
}

// Delete deletes a destination, so that it accepts no new messages. It refuses while the destination has pending
// messages or held dead letters. accepted is the risk of loss that the caller agrees to for the subscription that the
// destination owns, which is deleted with it.
func (ins *Installer) Delete(ctx context.Context, namespace, name string, accepted catalog.Exposure) error {
	last, err := ins.definitions.Destination(ctx, namespace, name)
	if err != nil {
		return err
	}
	if err := ins.nothingPending(ctx, last); err != nil {
		return err
	}
	party, err := auth.PartyOf(ctx, ins.groups.ControlState())
	if err != nil {
		return err
	}
	r, err := ins.groups.Control.Do(ctx, &catalog.DeleteDestination{
		Namespace: namespace,
		Name:      name,
		Actor:     auth.ActorOf(ctx),
		Party:     party,
		Accepted:  accepted,
	})
	if errors.Is(err, catalog.ErrExportedTo) {
		return apierr.FieldError("dead_letter.export.destination", err)
	}
	if err != nil {
		return err
	}
	if err := ins.installAll(ctx, append(r.Subscriptions, r.Version)); err != nil {
		return err
	}
	if len(r.Subscriptions) > 0 {
		// An endpoint is never reopened, because its subscription would miss what was published in the meantime.
		return nil
	}
	// A message may have been accepted between the check above and the install. It keeps its pinned version and is
	// delivered. The deletion is then undone, so that the destination is not hidden while it has work.
	pending := ins.nothingPending(ctx, last)
	if pending == nil {
		return nil
	}
	if err := ins.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	now, _, err := catalog.Newest(ins.groups.Control.State, namespace, name)
	if err != nil {
		return err
	}
	if now.Version == r.Version.Version { // otherwise it was applied again meanwhile, and that version wins
		again := &catalog.ApplyDestination{Namespace: namespace, Spec: last.Spec}
		if _, _, err := ins.ApplyCommand(ctx, again); err != nil {
			return err
		}
	}
	return pending
}

func (ins *Installer) nothingPending(ctx context.Context, v catalog.Version) error {
	fresh := read.Linearizable
	for slot := range v.Spec.Lane.Spread {
		l, ok, err := ins.reader.LaneIn(ctx, ins.groups.ShardOfSlot(&v, slot), v.Namespace, v.Spec.Name, slot, fresh)
		if err != nil {
			return err
		}
		if ok && l.Counts.Pending() > 0 {
			return fmt.Errorf("%w: %q has %d, which a deletion with force turns into dead letters",
				apierr.ErrDestinationInUse, v.Spec.Name, l.Counts.Pending())
		}
		if ok && l.Counts.Held > 0 {
			return pinnedByExports("%d dead letters of %q are held for it", l.Counts.Held, v.Spec.Name)
		}
	}
	return ins.nothingExported(ctx, v, fresh)
}

// Install makes a version known to the shards that need it. It leaves a failed shard to its next leader, which installs
// what is missing. The version is recorded, so an error would only keep the caller from the secret that came with it.
func (ins *Installer) Install(ctx context.Context, v catalog.Version) error {
	holders, err := ins.holders(nil, &v)
	if err != nil {
		return err
	}
	failed := func(sh *group.Shard) bool { return sh.Ref.Failure() != nil }
	return ins.installIn(ctx, slices.DeleteFunc(holders, failed), v)
}

// installTo makes a version known to one shard, if the shard needs it.
func (ins *Installer) installTo(ctx context.Context, sh *group.Shard, v catalog.Version) error {
	holders, err := ins.holders([]*group.Shard{sh}, &v)
	if err != nil {
		return err
	}
	return ins.installIn(ctx, holders, v)
}

func (ins *Installer) installIn(ctx context.Context, holders []*group.Shard, v catalog.Version) error {
	if ins.groups.Rehearsing() {
		return nil
	}
	return wait.Each(holders, func(_ int, sh *group.Shard) error {
		if err := ins.propose(ctx, sh, v, read.Linearizable); err != nil {
			return fmt.Errorf("install %q version %d in shard %d: %w", v.Spec.Name, v.Version, sh.Number, err)
		}
		return nil
	})
}

// holders returns the shards in which a version of a definition must be installed. among limits them, unless it is nil.
func (ins *Installer) holders(among []*group.Shard, v *catalog.Version) ([]*group.Shard, error) {
	numbers, err := catalog.Holders(ins.groups.Control.State, v, ins.groups.Cluster.FoundingShards())
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(ins.groups.Recorded(numbers), func(sh *group.Shard) bool {
		return among != nil && !slices.Contains(among, sh)
	}), nil
}

// maxInstallTries bounds how often an install is retried after a concurrent erasure or key rotation has made it stale.
const maxInstallTries = 16

// propose installs a version, unless the control group has removed it or is erasing its definition.
func (ins *Installer) propose(ctx context.Context, sh *group.Shard, v catalog.Version, fresh read.Freshness) error {
	if err := ins.awaitPause(ctx, sh, v.Namespace); err != nil {
		return err
	}
	for try := 1; ; try++ {
		if err := ins.pauseExports(ctx, sh, &v, fresh); err != nil {
			return err
		}
		epoch, ok, err := catalog.Installable(ins.groups.Control.State, &v)
		if err != nil || !ok {
			return err
		}
		d, err := convert.ShardDestination(v)
		if err != nil {
			return err
		}
		res, err := sh.Do(ctx, replication.Engine, &command.InstallDestination{Destination: d, Epoch: epoch})
		if err != nil || !errors.Is(res.Err(), record.ErrStale) || try == maxInstallTries {
			return cmp.Or(err, res.Err())
		}
		if err := ins.groups.Control.Refresh(ctx); err != nil {
			return err
		}
	}
}

// InstallBefore runs before a step of an operation that moves messages to a version of their destination, and makes
// sure that the shard has that version. The shard may have had no leader when the version was created, and a step that
// it refuses is never retried.
func (ins *Installer) InstallBefore(ctx context.Context, sh *group.Shard, c *command.ControlStep) error {
	v, ok, err := catalog.GetVersion(ins.groups.ControlState(), c.Namespace, c.Selection.Destination, c.Version)
	if err != nil || !ok {
		return err // the shard reports a version that does not exist
	}
	return ins.installTo(ctx, sh, v)
}
