package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/shardtest"
)

const catalogShards = 4

func (g *controlGroup) check(err error) { g.err = cmp.Or(g.err, err) }

// upgrade raises the group, and opens the version's features.
func (g *controlGroup) upgrade(version uint32) {
	g.apply(&catalog.RaiseVersion{To: version, Confirmed: []string{founder.Replica}})
	g.apply(&catalog.OpenFeatures{Version: version})
}

func (g *controlGroup) cluster() catalog.Cluster {
	c, _, err := catalog.GetCluster(g.state)
	g.check(err)
	return c
}

// define returns the command that applies a stream or a subscription.
func (g *controlGroup) define(namespace, key, kind string, spec any) *catalog.ApplyDestination {
	encoded, err := json.Marshal(spec)
	g.check(err)
	return &catalog.ApplyDestination{Namespace: namespace, Spec: catalog.Destination{
		Name: key, Lane: catalog.LaneLimits{Spread: 1}, Target: &catalog.Target{Kind: kind, Spec: encoded},
	}}
}

// signUp creates a namespace with the stream "events:".
func (g *controlGroup) signUp(name string) {
	settings := catalog.NamespaceSettings{Description: "a customer", Labels: "plan=gold\n"}
	g.apply(&catalog.CreateNamespace{Name: name, Actor: "ada", Reason: "signed up", Settings: settings})
	g.apply(g.define(name, "events:", stream.KindStream, stream.Stream{Name: "events"}))
}

func workOrder(id string, w controlops.Work) *catalog.RegisterOperation {
	return &catalog.RegisterOperation{ID: id, Kind: catalog.OperationKind(w.Kind), Work: &w, Actor: "ada", Reason: "test"}
}

// complete reports that the present targets of an operation have done their work.
func (g *controlGroup) complete(id string) {
	o, _, err := catalog.GetOperation(g.state, id)
	g.check(err)
	for i := range o.Targets {
		o.Targets[i].State = catalog.TargetCompleted
	}
	g.apply(&catalog.RecordTargets{ID: id, ExpectVersion: o.Version, Targets: o.Targets})
}

// definitions changes an endpoint that is older than version 14: its written fields, its choice of versions and its
// switch. It then changes the limits of the stream, and deletes the namespace.
func definitions() error {
	g := newControlGroup(catalogShards)
	g.apply(&catalog.ApplyDestination{Namespace: "default", Spec: catalog.Destination{Name: "unindexed"}})
	g.upgrade(13)
	g.signUp("acme")
	spec := catalog.Destination{Name: "hook", Lane: catalog.LaneLimits{Spread: 1}}
	var version uint64
	change := func(subscribe catalog.Subscribe) {
		version++
		g.now = g.now.Add(time.Hour)
		spec.Subscribe = &subscribe
		filter := stream.Filter{None: spec.SwitchedOff, Versions: stream.Versions{OptIn: subscribe.OptIn}}
		push := stream.Subscription{Type: stream.Push, Destination: "hook", Owned: true, Filter: filter}
		g.apply(&catalog.ApplyDestination{
			Namespace:    "acme",
			Spec:         spec,
			Edit:         catalog.Edit{Version: version, Request: fmt.Sprint("request ", version)},
			Subscription: &g.define("acme", "events:hook", stream.KindSubscription, push).Spec,
		})
	}
	change(catalog.Subscribe{Stream: "events"})
	spec.Written = []string{"http.timeout"}
	change(catalog.Subscribe{Stream: "events"})
	g.upgrade(14)
	spec.RecordsWritten = true
	change(catalog.Subscribe{Stream: "events"})
	spec.Written = []string{"follow_newest", "http.timeout", "retry.lifetime"}
	change(catalog.Subscribe{Stream: "events", OptIn: []string{"order.v2"}})
	g.apply(&catalog.RemoveVersions{Namespace: "acme", Name: "hook", Versions: []uint64{1, 2}})
	spec.SwitchedOff = true
	change(catalog.Subscribe{Stream: "events"})
	g.apply(&catalog.DeleteDestination{Namespace: "acme", Name: "hook"})

	// A profile's cap needs no consent. The options are a sealane.v1.Subscription whose sources name the profile.
	group := stream.Subscription{Type: stream.Group}
	g.apply(g.define("acme", "events:workers", stream.KindSubscription, group))
	group.Maxlen = 10
	group.Options = []byte("\xda\x02\x1b\n\x10retention_maxlen\x12\x07profile")
	g.apply(g.define("acme", "events:workers", stream.KindSubscription, group))

	// A written age removes the unread entries that the same built-in age spares.
	aged := stream.Stream{Name: "events", MaxAge: stream.BuiltInAge, AgeSource: stream.AgeBuiltIn}
	builtIn := g.define("acme", "events:", stream.KindStream, aged)
	builtIn.Accepted.MaxAge = aged.MaxAge
	g.apply(builtIn)
	aged.AgeSource = stream.AgeWritten
	g.expect(catalog.ErrStale, g.define("acme", "events:", stream.KindStream, aged))

	// The index of shards is not complete, so any shard may have the namespace's usage.
	g.apply(workOrder("/delete", controlops.Work{Kind: controlops.DeleteNamespace, Destination: "acme"}))
	g.complete("/delete")
	return g.err
}

// namespaceLives pauses, suspends, restores and deletes namespaces, with a restore of the cluster in between. It ends
// when the records of the former namespaces are removed.
func namespaceLives() error {
	g := newControlGroup(catalogShards)
	g.upgrade(14)
	pause := func(kind catalog.OperationKind, namespace string, grace time.Duration) {
		g.register(fmt.Sprint("pause-", g.index), kind, catalog.OperationParams{Namespace: namespace, Grace: grace}, nil)
		version := g.cluster().Pauses.Version
		g.apply(&catalog.ReachPauses{Version: version, Shards: catalogShards, Waiting: "no leader", Behind: []uint32{0}})
		g.apply(&catalog.ReachPauses{Version: version, Shards: catalogShards})
		g.apply(&catalog.ReachPauses{Version: version, Shards: catalogShards})
	}
	live := func(d time.Duration) {
		for range d / catalog.GraceTick {
			g.now = g.now.Add(catalog.GraceTick)
			g.apply(&catalog.AgeGraces{Elapsed: catalog.GraceTick})
		}
	}
	for _, name := range []string{"gone", "back"} {
		g.signUp(name)
		pause(controlops.PauseNamespace, name, 0)
		pause(controlops.SuspendNamespace, name, time.Hour)
	}
	pause(controlops.PauseCluster, "", 0)
	pause(controlops.RestoreNamespace, "back", 0)
	pause(controlops.ResumeNamespace, "back", 0)
	pause(controlops.ResumeCluster, "", 0)
	g.expect(catalog.ErrNamespaceDeleted, &catalog.CreateNamespace{Name: "gone"})
	live(30 * time.Minute)

	g.restore()
	live(25 * time.Hour)
	deletions, err := catalog.Deletions(g.state, 2)
	if err != nil || len(deletions) != 1 {
		return cmp.Or(g.err, err, fmt.Errorf("the end of the graces has begun %d deletions", len(deletions)))
	}
	g.complete(deletions[0].ID)
	g.now = g.now.Add(time.Hour)
	g.signUp("gone")

	// The tap does not see a state of another type. So the next log begins after these ticks, which add only bytes.
	recorded := g.state
	g.state = struct{ catalog.State }{recorded}
	live(401*24*time.Hour - time.Hour)
	g.state = recorded
	live(2 * time.Hour)
	return g.err
}

// restore makes the group that of a cluster which was restored from a backup, and resumes it.
func (g *controlGroup) restore() {
	last := make([]uint64, catalogShards+1)
	last[0] = g.index
	g.index = catalog.FirstIndex(last)
	c := &catalog.RestoreCluster{From: 7, Incarnation: 8, Began: g.now, Last: last, First: g.index, Founder: founder}
	g.check(catalog.Restore(g.state, &catalog.Entry{Index: g.index, Stamp: g.now}, c))
	g.register("resume", controlops.ResumeCluster, catalog.OperationParams{}, nil)
	done := catalog.OperationTarget{Group: catalog.ControlGroup, State: catalog.TargetCompleted, Applied: 1}
	g.apply(&catalog.AdvanceOperation{ID: "resume", ExpectVersion: 1, Target: &done})
}

// erasureTargets registers erasures of many entries and messages, which visit only the shards of their namespace.
func erasureTargets() error {
	g := newControlGroup(catalogShards)
	g.upgrade(13)
	g.signUp("acme")
	many := controlops.Work{
		Kind:      controlops.Erase,
		Namespace: "acme",
		Entries:   []command.EntryToErase{{Stream: "events:", Offset: 1, AsOf: g.now}},
		Messages:  []record.MessageID{record.NewMessageID(7, shardtest.ShardNumber, 1, [10]byte{})},
	}
	g.expect(catalog.ErrUpgradeRequired, workOrder("acme/early", many))
	g.upgrade(14)
	g.apply(workOrder("acme/listed", many))
	g.complete("acme/listed")

	// A search by attribute has stopped early. The namespace spreads to every shard before its erasure ends.
	many.Messages = nil
	many.AsOf = g.now
	many.NextPage = "next"
	many.Urgent = true
	g.apply(workOrder("acme/searched", many))
	wide := catalog.Destination{Name: "wide", Lane: catalog.LaneLimits{Spread: catalogShards}}
	g.apply(&catalog.ApplyDestination{Namespace: "acme", Spec: wide})
	g.complete("acme/searched")
	g.complete("acme/searched")

	g.apply(workOrder("unused/nothing", controlops.Work{Kind: controlops.Erase, Namespace: "unused"}))
	g.complete("unused/nothing")
	return g.err
}
