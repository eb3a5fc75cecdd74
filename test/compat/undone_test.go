package compat

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// The archive of a fixture begins with an empty cluster, so each of its definitions and keys is a later change.
func TestChangesInAReleasesArchiveAreRepeated(t *testing.T) {
	testscale.Check(t)
	withArchive := slices.DeleteFunc(slices.Clone(releases), func(r release) bool { return !r.version.Has(rules.LogArchive) })
	forEach(t, withArchive, func(t *testing.T, r release) {
		f := loadFixture(t, r, archived)
		want := f.restoreAndRepeat(t, backup.Goal{})
		got := f.restoreAndRepeat(t, backup.Goal{Round: "1-2"})
		for name := range want {
			if !reflect.DeepEqual(got[name], want[name]) {
				t.Errorf("%s is\n%v\nand at the newest point\n%v", name, got[name], want[name])
			}
		}
		if len(got) != len(want) || len(want) < 20 {
			t.Errorf("there are %d definitions, and %d at the newest point", len(got), len(want))
		}
	})
}

// restoreAndRepeat returns the definitions and keys of a cluster that was restored to a point, with its later changes.
func (f *fixture) restoreAndRepeat(t *testing.T, goal backup.Goal) map[string]string {
	machine := testnode.OnSockets(t).NewMachine(nodeID, testnode.DefaultSizes)
	cfg, now := &machine.Config, f.Written.Add(2*time.Minute)
	cfg.DataDir = filepath.Join(t.TempDir(), nodeID)
	cfg.ClusterKey = f.path("cluster.keys")
	cfg.Seams.Clock = resumedClock{from: now, began: time.Now()}
	point, err := backup.FindPoint(step(t), f.path("data"), goal, nil)
	must(t, err)
	_, err = point.Restore(step(t), backup.RestoreOptions{DataDir: cfg.DataDir, NodeID: nodeID, Now: now, Logger: machine.Log})
	must(t, err)
	s := session{fixture: f, t: t}.at(machine.Start().GRPCAddr())
	defer machine.Stop()
	api := testapi.New(t, s.client)
	api.Operate(`"upgrade_cluster": {}`)
	api.Operate(`"repeat_changes": {}`)

	all := map[string]string{}
	namespaces, err := s.client.Access().ListNamespaces(t.Context(), &sealanev1.ListNamespacesRequest{})
	must(t, err)
	for _, n := range namespaces.Namespaces {
		all[n.Name] = fmt.Sprint(n.Created, n.Labels, n.Quota, n.Suspended != nil, n.Paused != nil)
		if n.Suspended != nil {
			continue
		}
		c := s.client.In(n.Name)
		destinations, err := c.Destinations().ListDestinations(t.Context(), &sealanev1.ListDestinationsRequest{})
		must(t, err)
		for _, d := range destinations.Destinations {
			d.CreatedAt, d.FirstAppliedAt = nil, nil
			all[n.Name+"/"+d.Name] = d.String()
		}
		streams, err := c.Streams().ListStreams(t.Context(), &sealanev1.ListStreamsRequest{})
		must(t, err)
		for _, s := range streams.Streams {
			all[n.Name+"/stream "+s.Name] = fmt.Sprint(s.Partitions, s.RetentionMaxAge, s.MaxBytes, s.SetByDefault)
		}
		keys, err := c.Access().ListApiKeys(t.Context(), &sealanev1.ListApiKeysRequest{})
		must(t, err)
		all[n.Name+"/keys"] = keys.String()
	}
	return all
}
