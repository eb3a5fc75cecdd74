package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery/egressrule"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/group"
)

// A data directory that belongs to a cluster overrides the settings initial-cluster and join. Members keep those
// settings for years, while the nodes named in them are replaced. So a setting is reported as ignored only if the node
// cannot have been created with it. A shard count or node ID that differs from the data directory's fails the start
// instead.

const settingsEvery = 10 * time.Second

// IgnoredSettings says which settings of this node have no effect, and what to do. It is empty if there are none.
func (mb *Member) IgnoredSettings() string {
	text, _ := mb.ignored.Load().(string)
	return text
}

// watchSettings keeps IgnoredSettings up to date, and logs each change.
func (mb *Member) watchSettings(ctx context.Context) {
	egress := config.Egress(mb.cfg).Rules
	outbox := ignoredOutbox(mb.cfg)
	join := ""
	joinKnown := !mb.proc.HadState || mb.cfg.Join == "" || config.JoinsItself(mb.cfg) != ""
	for {
		if !joinKnown {
			join, joinKnown = mb.ignoredJoin(ctx)
		}
		sentences := []string{
			mb.ignoredFounders(ctx), join, mb.ignoredReplicas(), mb.ignoredShards(ctx),
			mb.ignoredEgressRules(ctx, egress), outbox,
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

// ignoredOutbox returns a warning if the node relays another database than the one for which it copied a namespace.
func ignoredOutbox(cfg *config.Config) string {
	relayed := config.RelayedOutbox(cfg)
	copied, _ := config.OfferedOutbox(cfg) // an error has kept the node from starting
	if relayed.Database == "" || copied.Namespace == "" || copied.Namespace == relayed.Namespace {
		return ""
	}
	origin := fmt.Sprintf("for the database %q", copied.Database)
	if copied.Database == "" {
		origin = "from a node without an outbox-database"
	}
	return fmt.Sprintf("outbox-namespace %q is ignored: it was copied %s, so the node relays the namespace %q of the "+
		"database %q; give it an outbox-namespace of its own",
		copied.Namespace, origin, relayed.Namespace, relayed.Database)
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
	if len(mb.groups.Cluster.Restores) > 0 || len(mb.unknownFounders()) == 0 || !mb.readyToWarn(ctx) {
		return ""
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

// readyToWarn refreshes the control state before a first warning, since a record may be missing only because of lag.
func (mb *Member) readyToWarn(ctx context.Context) bool {
	if mb.IgnoredSettings() != "" {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, group.RefreshWait)
	defer cancel()
	return mb.groups.Control.Refresh(ctx) == nil
}

// unknownFounders returns the nodes of initial-cluster that are known never to have been members.
func (mb *Member) unknownFounders() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(config.Founders(mb.cfg))), func(node string) bool {
		member, err := catalog.WasMember(mb.groups.Control.State, node)
		return member || err != nil // keepRegistered deals with a state that cannot be read
	})
}

// ignoredEgressRules returns a warning if allow-destinations names a misspelt or deleted namespace.
func (mb *Member) ignoredEgressRules(ctx context.Context, egress []egressrule.Rule) string {
	const maxNames = 5
	if len(mb.unknownNamespaces(egress)) == 0 || !mb.readyToWarn(ctx) {
		return ""
	}
	names := mb.unknownNamespaces(egress)
	if len(names) == 0 {
		return ""
	}
	return "allow-destinations has rules for namespaces that do not exist: " + wording.List(names, maxNames) +
		"; create those namespaces, or correct or remove the rules, because whoever gets such a name gets its rules"
}

// unknownNamespaces returns the namespaces of the rules that are known not to exist, or are being deleted.
func (mb *Member) unknownNamespaces(egress []egressrule.Rule) (names []string) {
	for _, rule := range egress {
		n, stored, err := catalog.GetNamespace(mb.groups.Control.State, rule.Namespace)
		if err == nil && (!stored || n.Deletion != "") && !slices.Contains(mb.FileNamespaces(), rule.Namespace) {
			names = append(names, rule.Namespace)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
