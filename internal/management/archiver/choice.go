package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/s3"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
)

// A node with backup-to takes part in the archive unless backup-continuous is false. If that setting is not written,
// two cases are left to the operator:
//
//   - The location is a directory, and no other node is known to see it. Nobody could continue the archive then.
//   - A definition limited the life of its payloads before the archive was the default. The archive would keep them.

// mode says whether a node takes part in the archive.
type mode uint8

const (
	off mode = iota
	// undecided means that the node may have written an archive before its start. It keeps its logs and writes nothing.
	undecided
	on
)

// choice is a mode with its explanation.
type choice struct {
	mode mode
	why  string // for a default that is off
	asks bool   // the default stays off until the operator chooses
}

var awaitsBackup = choice{why: "the log archive begins once a backup shows that the nodes share the directory"}

// unsharedAfter is how long the nodes may list different backups before a directory counts as a node's own.
const unsharedAfter = time.Minute

func firstChoice(cfg *config.Config) choice {
	switch {
	case cfg.BackupContinuous:
		return choice{mode: on}
	case cfg.BackupContinuousOff:
		return choice{mode: off}
	case cfg.BackupTo == "":
		return choice{mode: off, why: "node " + cfg.NodeID + " has no --backup-to"}
	}
	return choice{mode: undecided}
}

func (a *Archiver) chosen() choice {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.choice
}

// chooser makes the choice for a node without a written backup-continuous. It belongs to the writer's goroutine.
type chooser struct {
	*Archiver
	permitted   bool            // the definitions permit the default
	objection   catalog.Version // the version whose payload_retention stood against it at the last look
	shared      bool            // another node has listed the same backup
	differSince time.Time       // since when the other nodes have listed other backups; zero if they do not
}

// choose brings the choice up to date, and returns its mode.
func (c *chooser) choose(ctx context.Context) mode {
	last := c.chosen()
	if c.cfg.BackupContinuous {
		return last.mode
	}
	next, err := c.next(ctx, last)
	if err != nil {
		c.log.Debug("the default of backup-continuous cannot be chosen", "error", err)
		return last.mode
	}
	if next != last {
		c.update(func() { c.choice = next })
	}
	return next.mode
}

func (c *chooser) next(ctx context.Context, last choice) (choice, error) {
	if c.permitted {
		return c.byLocation(last), nil
	}
	cluster, _, err := catalog.GetCluster(c.groups.ControlState())
	if err != nil {
		return last, err
	}
	found, err := c.findObjection(ctx, cluster.UpgradedAt)
	if err != nil {
		return last, err
	}
	if found {
		const text = "the log archive is off, because it would keep payloads beyond the payload_retention of %s/%s"
		name := c.objection.Spec.Name
		if stream.IsKey(name) {
			name = stream.Name(name)
		}
		return choice{why: fmt.Sprintf(text, c.objection.Namespace, name), asks: true}, nil
	}
	c.permitted = true
	return c.byLocation(choice{mode: undecided}), nil
}

// errFound ends a search of the definitions.
var errFound = errors.New("archiver: found")

// findObjection looks for a definition that had a payload_retention when the cluster was upgraded, and still has one.
// A later payload_retention does not count, so that no edit turns a running archive off.
func (c *chooser) findObjection(ctx context.Context, upgradedAt policy.Time) (found bool, err error) {
	if upgradedAt == 0 {
		return false, nil
	}
	state := c.groups.ControlState()
	check := func(v catalog.Version) error {
		if v.CreatedAt > upgradedAt || !limitsPayloads(&v) {
			return ctx.Err()
		}
		newest, _, err := catalog.Newest(state, v.Namespace, v.Spec.Name)
		if err != nil || !limitsPayloads(&newest) {
			return err
		}
		c.objection = v
		return errFound
	}
	// All definitions are read only if the last objection has ended.
	if err = check(c.objection); err == nil {
		err = catalog.All(state, check)
	}
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

func limitsPayloads(v *catalog.Version) bool {
	if v.Deleted {
		return false
	}
	if !stream.IsSubscription(v.Spec.Name) {
		return v.Spec.PayloadRetention != 0
	}
	s, _ := stream.Decode[stream.Subscription](v.Spec.Target.Spec) // the shards refuse one that does not decode
	return s.PayloadRetention != nil
}

// byLocation chooses by whether another node could continue what this node writes. Until that is known, the last
// choice stays, so that neither a joining node nor a failing location interrupts an archive.
func (c *chooser) byLocation(last choice) choice {
	if c.shared || s3.IsURL(c.cfg.BackupTo) {
		return choice{mode: on}
	}
	others := c.peers.Others()
	same, different := c.compareListings(others)
	c.shared = same
	if !different {
		c.differSince = time.Time{}
	} else if c.differSince.IsZero() {
		c.differSince = time.Now()
	}
	base, listed := c.listedBase()
	switch {
	case same || len(others) == 0:
		return choice{mode: on}
	case different && time.Since(c.differSince) >= unsharedAfter:
		const text = "the log archive is off on node %s, because no other node sees the backups in its directory %q"
		return choice{why: fmt.Sprintf(text, c.cfg.NodeID, c.cfg.BackupTo) + c.unscheduled(others), asks: true}
	case last.mode == undecided && listed && base.Chain == 0: // there is no archive to keep the logs for
		return awaitsBackup
	}
	return last
}

// unscheduled returns a clause that names the running nodes without backup-to, or "" if there are none.
func (c *chooser) unscheduled(others []string) string {
	hellos := c.peers.LastHellos()
	nodes := slices.DeleteFunc(slices.Sorted(slices.Values(others)), func(node string) bool {
		hello := hellos[node]
		return !hello.Reachable() || hello.Answer.GetBackupSchedule() != nil
	})
	if len(nodes) == 0 {
		return ""
	}
	return "; --backup-to is not set on " + strings.Join(nodes, ", ")
}

// compareListings compares the newest backup in this node's directory with those that the running nodes have found in
// theirs. A backup's time is exact to the nanosecond, so an equal one shows that the directory is shared.
func (c *chooser) compareListings(others []string) (same, different bool) {
	own, hellos := c.proc.BackupSchedule.Load(), c.peers.LastHellos()
	for _, node := range others {
		hello := hellos[node]
		theirs := hello.Answer.GetBackupSchedule()
		switch {
		case !hello.Reachable():
		case theirs.GetNewestUnixNanos() == own.GetNewestUnixNanos():
			same = same || own.GetNewestUnixNanos() != 0
		case !own.GetFailing() && !theirs.GetFailing():
			different = true
		}
	}
	return same, different
}
