package powercut

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

func atSite(t *testing.T, test func(s *site)) {
	if testing.Short() {
		t.Skip("it runs a cluster of the default size")
	}
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := newSite(t, 1)
		defer s.close()
		test(s)
	})
}

func (s *site) cutAll() {
	s.mu.Lock()
	s.cut(s.hosts...)
	s.mu.Unlock()
	s.outages.Wait()
}

func (s *site) cutAllAndLeaveOff() { s.cutAndLeaveOff(s.members()...) }

func (s *site) cutAndLeaveOff(hosts ...*host) {
	s.mu.Lock()
	for _, h := range hosts {
		h.enabled = false
	}
	s.cut(hosts...)
	s.mu.Unlock()
	s.outages.Wait()
}

// No node has flushed the state that has the addresses of the others.
func TestCutRightAfterFounding(t *testing.T) {
	atSite(t, func(s *site) {
		s.found()
		s.t.Pause(time.Second)
		s.cutAll()
		s.awaitHealthy()
		s.audit()
	})
}

// The first node has lost the invitations from its state, and gets them back only once the others are up.
func TestCutRightAfterInviting(t *testing.T) {
	testscale.Check(t)
	atSite(t, func(s *site) {
		s.found()
		founders := s.members()
		token := s.run(command{line: "cluster invite n5"})
		joiner := s.initHost("n4", " --token-file -", s.run(command{line: "cluster invite n4"}))
		s.cutAllAndLeaveOff()
		s.enable(founders[0])
		s.enable(joiner)
		s.t.Pause(15 * time.Second)

		late := s.newHost("n5")
		init := command{line: "init --token-file - --dir " + late.dir + " --advertise " + late.ip, input: token, on: late}
		if _, err := s.try(init); err == nil || !strings.Contains(err.Error(), "try the same token again") {
			s.t.Errorf("init at a member without a leader: %v", err)
		}
		s.begin()
		s.enable(founders[1])
		s.enable(founders[2])
		s.awaitHealthy()
		s.run(init)
	})
}

func TestInitIsCutBeforeEachFile(t *testing.T) {
	atSite(t, func(s *site) {
		// cutAt reports whether init has as many files as that.
		cutAt := func(file int, init func()) bool {
			s.mu.Lock()
			s.fuse = fuse{kind: files, left: file}
			before := s.cuts
			s.mu.Unlock()
			s.begin()
			init()
			s.mu.Lock()
			defer s.mu.Unlock()
			s.fuse = fuse{}
			return s.cuts > before
		}
		var first *host
		file := 1
		for ; cutAt(file, func() { first = s.initFirst("") }); file++ {
			principals, err := os.ReadFile(filepath.Join(first.dir, "auth.yaml"))
			s.t.Must(err)
			if id := strings.Split(s.admin.APIKey, "_")[1]; !strings.Contains(string(principals), id) {
				s.t.Errorf("after a cut before file %d, the context has a key that the node does not know", file)
			}
		}
		if file < 10 {
			s.t.Errorf("init was cut only %d times", file-1)
		}

		s.enable(first)
		s.awaitHealthy()
		var joiners []*host
		for file, cut := 1, true; cut; file++ {
			node := fmt.Sprint("joiner", file)
			token := s.run(command{line: "cluster invite " + node})
			cut = cutAt(file, func() { joiners = append(joiners, s.initHost(node, " --token-file -", token)) })
		}
		// These two were cut after the cluster had tied their tokens to their keys.
		s.enable(joiners[1])
		s.enable(joiners[len(joiners)-2])
		s.awaitHealthy()
	})
}

func TestVolumeIsNotMounted(t *testing.T) {
	testscale.Check(t)
	atSite(t, func(s *site) {
		s.found()
		for _, h := range s.members()[:2] {
			s.disable(h)
			mountPoint := vfs.NewMem()
			h.machine.Config.Seams = config.Seams{FS: mountPoint}
			_, err := h.machine.Open(s.t.Context())
			if !errors.Is(err, apierr.ErrDirectoryLost) || !strings.Contains(err.Error(), h.dataDir()+" is empty") {
				s.t.Fatalf("%s starts without its volume; error %v", h.node, err)
			}
			if left, _ := mountPoint.List("/"); len(left) > 0 {
				s.t.Errorf("%s leaves %v where its volume belongs", h.node, left)
			}
			s.enable(h)
			s.awaitHealthy()
		}
		s.audit()
	})
}

// A node acts on its flushed placements before it hears from a leader. Those must not make it found a shard that it
// has given away, or destroy one that it has got back.
func TestCutAfterAMove(t *testing.T) {
	testscale.Check(t)
	for name, moves := range map[string][]string{
		"away":          {"--from n1 --to n4"},
		"away-and-back": {"--from n1 --to n4", "--from n4 --to n1"},
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				s.found()
				s.stopTraffic()
				s.join("n4")
				s.t.Pause(35 * time.Second) // every node flushes
				shard := s.shardWithout("n4")
				for _, move := range moves {
					s.operate(fmt.Sprintf("cluster move %d %s", shard, move))
				}
				first := s.members()[0]
				before := s.cutAndListReplicas(first)
				s.enable(first)
				s.t.Pause(5 * time.Second)
				if after := s.cutAndListReplicas(first); !slices.Equal(after, before) {
					s.t.Errorf("n1 had the groups %v, and has %v after a start", before, after)
				}
			})
		})
	}
}

func (s *site) shardWithout(node string) uint32 {
	status := testapi.New(s.t, s.client()).Status()
	for _, shard := range status.GetShards() {
		if !slices.ContainsFunc(shard.GetReplicas(), func(r *sealanev1.Replica) bool { return r.GetNodeId() == node }) {
			return shard.GetNumber()
		}
	}
	s.t.Fatalf("%s has a replica of every shard", node)
	return 0
}

// cutAndListReplicas stops all nodes by a cut, and returns the groups on the disk of one.
func (s *site) cutAndListReplicas(of *host) []uint32 {
	s.cutAllAndLeaveOff()
	store := s.openStore(of)
	groups, err := store.Groups()
	s.t.Must(errors.Join(err, store.Close()))
	return groups
}

// openStore opens the data directory of a node that does not run.
func (s *site) openStore(h *host) *storage.Store {
	store, err := storage.Open(storage.Options{Dir: h.dataDir(), FS: h.machine.Disk, Logger: slog.New(slog.DiscardHandler)})
	s.t.Must(err)
	return store
}

// No node has flushed the state that has the revocation, and one alone cannot apply its log again.
func TestCutRightAfterARevocation(t *testing.T) {
	atSite(t, func(s *site) {
		s.grow(s.initFirst(" --set shards=1"))
		s.stopTraffic()
		s.t.Pause(35 * time.Second) // every node flushes
		s.run(command{line: "api-key revoke --reason test " + strings.Split(s.admin.APIKey, "_")[1]})
		s.t.Pause(100 * time.Millisecond)
		for _, h := range s.members() {
			s.cutAllAndLeaveOff()
			s.enable(h)
			s.t.Pause(5 * time.Second)
			if _, err := s.try(command{line: "cluster status"}); !strings.Contains(fmt.Sprint(err), "CREDENTIAL_INVALID") {
				s.t.Errorf("%s answers the revoked key with %v", h.node, err)
			}
		}
	})
}
