package powercut

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/testfile"
)

// filesOf returns the contents of a host's real files, except the audit log.
func (s *site) filesOf(h *host) map[string]string { return testfile.ReadAll(s.t, h.dir, "audit.log") }

func TestAutomationRepeatsInitAndInvite(t *testing.T) {
	atSite(t, func(s *site) {
		init := func(h *host, flags, token string) command {
			return command{line: "init --dir " + h.dir + " --advertise " + h.ip + s.settings + flags, input: token, on: h}
		}
		changesNothing := func(h *host, flags, token string) {
			s.t.Helper()
			before := s.filesOf(h)
			if output := s.run(init(h, flags, token)); !strings.Contains(output, "Nothing was changed") || !maps.Equal(before, s.filesOf(h)) {
				s.t.Errorf("a repeat of init on %s changes its files, or prints %s", h.node, output)
			}
		}
		const shards, joins = " --set shards=1", " --token-file -"
		first := s.initFirst(shards)
		changesNothing(first, shards, "")
		s.enable(first)
		s.awaitHealthy()
		changesNothing(first, shards, "")
		if _, err := s.try(init(first, " --set shards=2", "")); err == nil {
			s.t.Error("init succeeds with other settings than the node has")
		}

		token := s.run(command{line: "cluster invite n2"})
		second := s.initHost("n2", joins, token)
		changesNothing(second, joins, token)
		s.operate("cluster rotate-keys --authority")
		token = s.run(command{line: "cluster invite n2"})
		s.run(init(second, joins, token))
		s.enable(second)
		s.join("n3")
		s.awaitHealthy()
		changesNothing(second, joins, token)

		s.destroy(second)
		s.t.Pause(recoverWithin / 4)
		s.begin()
		s.operate("cluster remove --gone n2")
		if _, err := s.try(init(second, joins, s.run(command{line: "cluster invite n2"}))); err == nil {
			s.t.Error("init succeeds on the host of a removed node, which cannot start")
		}
	})
}

// The operator has kept what init says to keep, and nothing else.
func TestKeptFilesSufficeForARestore(t *testing.T) {
	atSite(t, func(s *site) {
		old := s.initFirst(" --set shards=1")
		s.enable(old)
		s.awaitHealthy()
		s.applyDestination()
		backup, kept := s.t.TempDir(), s.t.TempDir()
		s.run(command{line: "backup create " + backup})
		credentials := old.credentials()
		for _, path := range []string{
			credentials.Path(trust.ClusterKeysFile), credentials.Path(trust.AuthorityFile), old.settings(), filepath.Join(old.dir, "auth.yaml"),
		} {
			s.copyFile(path, kept)
		}
		s.destroy(old)

		s.settings = "" // the receiver is out of reach without the old cluster's setting
		before := s.admin
		first := s.initFirst(" --keys " + kept)
		s.run(command{line: "backup restore " + backup + " --node-id n1 --data-dir " + first.dataDir(), on: first})
		s.enable(first)
		s.awaitPaused()
		s.admin = before
		s.join("n2")
		s.join("n3")
		s.awaitPaused()
		s.operate("cluster resume")
		s.audit()
	})
}
