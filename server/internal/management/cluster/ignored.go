package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server/internal/base/config"
	"github.com/sealane/sealane/server/internal/base/wait"
	"github.com/sealane/sealane/server/internal/replica/group"
)

// A data directory that belongs to a cluster overrides the settings initial-cluster and join. Members keep those
// settings for years, while the nodes named in them are replaced. So a setting is reported as ignored only if the node
// cannot have been created with it. A shard count or node ID that differs from the data directory's fails the start
// instead.

const (
	settingsEvery = 10 * time.Second
	// upgradeGrace is the time that a new or restarted cluster gets to reach the apply version that a setting needs.
	upgradeGrace = time.Minute
)

// IgnoredSettings says which settings of this node have no effect, and what to do. It is empty if there are none.
func (mb *Member) IgnoredSettings() string {
	text, _ := mb.ignored.Load().(string)
	return text
}

// watchSettings keeps IgnoredSettings up to date, and logs each change.
func (mb *Member) watchSettings(ctx context.Context) {
	join := ""
	joinKnown := !mb.proc.HadState || mb.cfg.Join == "" || config.JoinsItself(mb.cfg) != ""
	for {
		if !joinKnown {
			join, joinKnown = mb.ignoredJoin(ctx)
		}
		sentences := []string{
			mb.ignoredFounders(ctx), join, mb.ignoredZone(), mb.ignoredReplicas(), mb.ignoredShards(ctx),
		}
		text := strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), "; ")
		if text != "" && text != mb.IgnoredSettings() {
			mb.log.Warn(text)
		}
		mb.ignored.Store(text)
		if !wait.Idle(ctx, nil, settingsEvery) {
			return
		}
	}
}

// ignoredJoin returns a warning if the node at the join address belongs to another cluster. known is false if that node
// did not reveal its cluster.
func (mb *Member) ignoredJoin(ctx context.Context) (sentence string, known bool) {
	foreign, known := mb.isForeign(ctx, config.JoinName)
	if !foreign {
		return "", known
	}
	return fmt.Sprintf("join is ignored: the node at %s is of another cluster than this data directory; "+
		"to join it, start with an empty data directory, or else remove the setting", mb.cfg.Join), true
}

// ignoredFounders returns a warning if initial-cluster names nodes that were never members of this cluster. A restored
// cluster never warns, because a restore drops the records of all nodes.
func (mb *Member) ignoredFounders(ctx context.Context) string {
	if len(mb.groups.Cluster.Restores) > 0 || len(mb.unknownFounders()) == 0 {
		return ""
	}
	if mb.IgnoredSettings() == "" {
		// The local state may not have reached the nodes' registrations yet.
		ctx, cancel := context.WithTimeout(ctx, group.RefreshWait)
		defer cancel()
		if err := mb.groups.Control.Refresh(ctx); err != nil {
			return ""
		}
	}
	unknownFounders := mb.unknownFounders()
	if len(unknownFounders) == 0 {
		return ""
	}
	return fmt.Sprintf("initial-cluster is ignored: the data directory already belongs to a cluster without %s; "+
		"start each of them with an empty data directory and --join %s in place of initial-cluster, "+
		"or else remove the setting",
		strings.Join(unknownFounders, ", "), mb.peers.Address())
}

// unknownFounders returns the nodes of initial-cluster that are known never to have been members.
func (mb *Member) unknownFounders() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(config.Founders(mb.cfg))), func(node string) bool {
		member, err := catalog.WasMember(mb.groups.Control.State, node)
		return member || err != nil // keepRegistered deals with a state that cannot be read
	})
}

func (mb *Member) ignoredZone() string {
	if mb.cfg.Zone == "" || !mb.awaitsUpgrade(rules.Zones) {
		return ""
	}
	return "zone" + untilUpgraded
}

const untilUpgraded = " is ignored until the cluster's upgrade is done; " +
	"`sealane cluster status` says what that waits for"

// awaitsUpgrade reports whether the cluster lacks a rule, although it has had time for an upgrade.
func (mb *Member) awaitsUpgrade(rule rules.Rule) bool {
	return time.Since(mb.proc.Started) >= upgradeGrace && !mb.hasRule(rule)
}
