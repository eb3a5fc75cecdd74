package powercut

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// procedure is one task of the manual.
type procedure struct {
	name string
	// prepare runs without cuts, and returns the procedure's steps.
	prepare func(s *site) (steps func())
	// writes is about how many syncs, and how many changes of files, the steps make on all hosts together.
	writes writes
}

var procedures = []procedure{
	{"founding", founding, writes{900, 120}},
	{"joining", joining, writes{300, 20}},
	{"removing", removing, writes{800, 20}},
	{"replacing", replacing, writes{1200, 35}},
	{"renaming", renaming, writes{650, 37}},
	{"rotating-keys", rotating(""), writes{300, 18}},
	{"rotating-the-authority", rotating(" --authority"), writes{300, 21}},
	{"upgrading", upgrading, writes{650, 37}},
	{"restoring", restoring, writes{1500, 280}},
	{"refilling", refilling, writes{400, 45}},
	{"resetting-the-clock", resettingTheClock, writes{300, 0}},
	{"locking-out", lockingOut, writes{1500, 55}},
	{"recovering-access", recoveringAccess, writes{40, 7}},
	{"adding-shards", addingShards, writes{400, 20}},
	{"setting-replicas", settingReplicas, writes{800, 20}},
}

func TestMain(m *testing.M) {
	durable.BeforeChange = beforeRealWrite
	// Commands that wait listen for signals. The first listener starts a goroutine, which must not belong to a simulation.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGUSR1)
	os.Exit(m.Run())
}

// TestPowerCuts gives the procedures the seeds in turn.
func TestPowerCuts(t *testing.T) {
	testscale.Check(t)
	for _, seed := range testscale.Seeds(t, len(procedures), 200) {
		p := procedures[(seed-1)%uint64(len(procedures))]
		t.Run(fmt.Sprintf("%s-seed=%d", p.name, seed), func(t *testing.T) {
			if seed%2 == 0 {
				testscale.Nightly(t) // make check has time for every other procedure
			}
			p.simulate(t, seed)
		})
	}
}

// The replay has its own seeds, because one more entry in procedures would give every seed another procedure.
func TestPowerCutsInAReplay(t *testing.T) {
	testscale.Check(t)
	p := procedure{"replaying", replaying, writes{1500, 280}}
	for _, seed := range testscale.Seeds(t, 1, 12) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { p.simulate(t, seed) })
	}
}

func (p procedure) simulate(t *testing.T, seed uint64) {
	t.Parallel()
	testnode.SimulateSeeded(t, seed, func(t *testnode.T) { p.run(t, seed) })
	if t.Failed() {
		t.Log(testscale.Repeat(t, seed))
	}
}

func (p procedure) run(t *testnode.T, seed uint64) {
	s := newSite(t, seed)
	defer s.close()
	steps := p.prepare(s)

	s.begin()
	s.arm(p.writes)
	steps()
	s.cutWithinAMinute()
	s.outages.Wait()
	s.awaitHealthy()
	s.audit()
}

// found sets up a cluster of three nodes as the README does, and submits to it from the start.
func (s *site) found() { s.grow(s.initFirst("")) }

func (s *site) grow(first *host) {
	s.enable(first)
	s.awaitHealthy()
	s.applyDestination()
	s.startTraffic()
	s.join("n2")
	s.join("n3")
	s.awaitHealthy()
	s.startTraffic()
}

func founding(s *site) func() { return s.found }

func joining(s *site) func() {
	s.found()
	return func() {
		s.join("n4")
		s.awaitHealthy()
	}
}

// addingShards ends with a destination that has a lane in every shard, old and new, for the audit's messages.
func addingShards(s *site) func() {
	s.grow(s.initFirst(" --set shards=2"))
	return func() {
		s.operate("cluster add-shards --to 20")
		s.applyDestinationAs("wide", 20)
		s.startTraffic()
		s.awaitHealthy()
	}
}

func settingReplicas(s *site) func() {
	s.grow(s.initFirst(" --set shards=4"))
	s.join("n4")
	s.join("n5")
	s.awaitHealthy()
	return func() {
		s.operate("cluster set-replicas 5")
		s.await("two nodes may fail", func() error {
			status, err := s.try(command{line: "cluster status"})
			if err == nil && !strings.Contains(status, "it can lose any 2 nodes now") {
				err = errors.New(status)
			}
			return err
		})
	}
}

func removing(s *site) func() {
	s.found()
	s.join("n4")
	s.awaitHealthy()
	return func() {
		h := s.anyMember()
		s.mu.Lock()
		h.removed = true
		s.mu.Unlock()
		s.operate("cluster remove " + h.node)
		s.await("the removed node stops", func() error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if h.enabled {
				return fmt.Errorf("%s runs", h.node)
			}
			s.forget(h)
			return nil
		})
		s.awaitHealthy()
	}
}

func replacing(s *site) func() {
	s.found()
	return func() {
		h := s.anyMember()
		s.destroy(h)
		s.t.Pause(10 * time.Second) // the removal is refused while the node may still answer
		s.operate("cluster remove --gone " + h.node)
		s.join(h.node)
		s.awaitHealthy()
	}
}

// renaming gives every host another address, so that all recorded addresses change within seconds.
func renaming(s *site) func() {
	s.found()
	return func() {
		s.restartEach(func(h *host) {
			ip := s.nextIP()
			s.edit(h, "advertise-peer-addr: "+h.ip+":", "advertise-peer-addr: "+ip+":")
			s.mu.Lock()
			defer s.mu.Unlock()
			h.ip = ip
		})
	}
}

// restartEach changes one stopped node after another.
func (s *site) restartEach(change func(*host)) {
	for _, h := range s.members() {
		s.disable(h)
		change(h)
		s.enable(h)
		s.awaitHealthy()
		s.startTraffic()
	}
}

func rotating(flags string) func(*site) func() {
	return func(s *site) func() {
		s.found()
		before := s.sharedFiles(s.members()[0])
		return func() {
			s.operate("cluster rotate-keys" + flags)
			after := s.sharedFiles(s.members()[0])
			ring, err := secret.Parse(after.ClusterKeys)
			s.t.Must(err)
			if len(ring.IDs()) != 1 || string(after.ClusterKeys) == string(before.ClusterKeys) {
				s.t.Errorf("the cluster keys are %v, want one new key", ring.IDs())
			}
			if keeps := strings.Contains(string(after.Trusted), string(before.Trusted)); keeps != (flags == "") {
				s.t.Errorf("the old authority is trusted: %t", keeps)
			}
			for _, h := range s.members() {
				has := s.sharedFiles(h)
				if string(has.ClusterKeys) != string(after.ClusterKeys) || string(has.Trusted) != string(after.Trusted) {
					s.t.Errorf("%s has other keys or authorities than the first node", h.node)
				}
			}
		}
	}
}

func (h *host) credentials() trust.Dir { return trust.Dir(filepath.Join(h.dir, "credentials")) }

func (s *site) sharedFiles(h *host) trust.Shared {
	shared, err := h.credentials().Shared()
	s.t.Must(err)
	return shared
}

// upgrading starts from a cluster at the last release's apply version. Each restart without the hold stands for a new
// binary. test/compat kills the real binaries of both releases.
func upgrading(s *site) func() {
	s.settings += " --set hold-upgrade=true"
	first := s.initFirst("")
	s.grow(first)
	s.awaitVersion(rules.Newest - 1)
	return func() {
		s.restartEach(func(h *host) { s.edit(h, `hold-upgrade: "true"`, "") })
		s.awaitVersion(rules.Newest)
	}
}

func (s *site) awaitVersion(want rules.Version) {
	s.await("the apply version", func() error {
		status, err := s.try(command{line: "cluster status"})
		if err == nil && !strings.Contains(status, fmt.Sprint("\napply version ", want)) {
			err = fmt.Errorf("want %d:\n%s", want, status)
		}
		return err
	})
}

// restoring loses all hosts. The backup has waiting messages, and no request was sent after it, so that the ledger of
// the new cluster must explain every request.
func restoring(s *site) func() {
	s.found()
	backup := s.t.TempDir()
	return s.loseAndRestore(backup, func() { s.run(command{line: "backup create " + backup}) })
}

// replaying is restoring from the log archive, whose base is older than the messages.
func replaying(s *site) func() {
	s.found()
	location := s.t.TempDir()
	for _, h := range s.members() {
		s.disable(h)
		s.edit(h, "data-dir:", "backup-to: "+location+"\nbackup-continuous: true\ndata-dir:")
		s.enable(h)
		s.awaitHealthy()
	}
	s.t.Pause(10 * time.Second)
	return s.loseAndRestore(location, func() { s.t.Pause(6 * time.Second) })
}

// loseAndRestore destroys all hosts, once save has left everything in the location backup.
func (s *site) loseAndRestore(backup string, save func()) func() {
	s.run(command{line: "lane pause orders --reason test"})
	s.t.Pause(2 * time.Second)
	s.stopTraffic()
	s.awaitNoMessage("in flight", func(state sealanev1.GenerationState_Value) bool {
		return state == sealanev1.GenerationState_IN_FLIGHT
	})
	save()
	keys := s.t.TempDir()
	for _, name := range []string{trust.ClusterKeysFile, trust.AuthorityFile} {
		s.copyFile(s.members()[0].credentials().Path(name), keys)
	}
	for _, h := range s.members() {
		s.destroy(h)
	}
	return func() {
		first := s.initFirst(" --keys " + keys)
		s.run(command{
			line:        "backup restore " + backup + " --node-id n1 --data-dir " + first.dataDir(),
			on:          first,
			alreadyDone: "it is complete",
		})
		s.enable(first)
		s.awaitPaused()
		s.startTraffic()
		s.join("n2")
		s.join("n3")
		s.awaitPaused()
		s.operate("cluster resume")
		s.run(command{line: "lane resume orders --reason test --operation-id resume"})
		s.awaitHealthy()
	}
}

// refilling takes the log or the state from a stopped node.
func refilling(s *site) func() {
	s.found()
	h := s.anyMember()
	s.disable(h)
	s.lose(h, []string{"log", "state"}[s.choices.IntN(2)])
	return func() {
		s.enable(h)
		s.awaitHealthy()
	}
}

// lose removes a part of the data directory of a node that does not run.
func (s *site) lose(h *host, part string) {
	s.t.Must(h.machine.Disk.RemoveAll(filepath.Join(h.dataDir(), part)))
	dir, err := h.machine.Disk.OpenDir(h.dataDir())
	s.t.Must(err)
	s.t.Must(dir.Sync())
	s.t.Must(dir.Close())
}

// resettingTheClock corrects clocks that were ahead from the start.
func resettingTheClock(s *site) func() {
	s.clockError = 5 * time.Minute
	s.found()
	s.stopTraffic()
	for _, h := range s.members() {
		h.machine.Clock.Correct()
	}
	s.t.Pause(time.Minute) // the nodes trust a clock that has stepped only once it is steady
	s.startTraffic()
	return func() {
		if result := s.operate("cluster reset-clock"); strings.Count(result, "set back by") != 1+config.DefaultShards {
			s.t.Errorf("not every group was set back:\n%s", result)
		}
		s.awaitHealthy()
	}
}

// lockingOut ends the access of a lost host, and replaces that host.
func lockingOut(s *site) func() {
	s.found()
	s.useBackendKey()
	return func() {
		h := s.anyMember()
		s.destroy(h)
		s.t.Pause(10 * time.Second) // the command refuses a node that may still answer
		s.replaceAdminKey(command{line: "cluster lock-out " + h.node})
		s.join(h.node)
		s.awaitHealthy()
	}
}

func recoveringAccess(s *site) func() {
	s.found()
	s.useBackendKey()
	return func() {
		h := s.anyMember()
		s.replaceAdminKey(command{line: "cluster recover-access --config " + h.settings(), on: h})
	}
}

// createKey returns a new key that the administrator has made.
func (s *site) createKey(name, roles string) string {
	return strings.TrimSpace(s.run(command{line: "api-key create " + name + " --reason test --role " + roles}))
}

// useBackendKey gives the traffic a key of its own.
func (s *site) useBackendKey() {
	s.backendKey = s.createKey("backend", "submitter")
	s.startTraffic()
}

// replaceAdminKey runs a command that has --new-key, and goes on with that key. No node may accept the old one afterwards.
func (s *site) replaceAdminKey(c command) (output string) {
	old, file := s.admin.APIKey, filepath.Join(s.t.TempDir(), "admin.key")
	c.line += " --reason test --new-key " + file
	output = s.run(c)
	key, err := os.ReadFile(file)
	s.t.Must(err)
	s.await("the old key is refused", func() error {
		for _, address := range s.clientAddresses() {
			if _, err := s.try(command{line: "cluster status --addr " + address}); !strings.Contains(fmt.Sprint(err), "CREDENTIAL_INVALID") {
				return fmt.Errorf("%s answers %.12s… with %v", address, old, err)
			}
		}
		return nil
	})
	s.admin.APIKey = strings.TrimSpace(string(key))
	return output
}
