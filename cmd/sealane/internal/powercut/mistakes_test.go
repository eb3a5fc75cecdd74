package powercut

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/test/support/testscale"
)

// Each of these mistakes would end a key that is needed, or leave the host a way in.
func TestLockOutRefusesMistakes(t *testing.T) {
	testscale.Check(t)
	atSite(t, func(s *site) {
		s.grow(s.initFirst(" --set shards=1"))
		s.stopTraffic()
		dir := s.t.TempDir()
		lockOut := func(flags string) command {
			if !strings.Contains(flags, "--new-key") {
				flags += " --new-key " + filepath.Join(dir, "new.key")
			}
			return command{line: "cluster lock-out --reason test " + flags}
		}
		refused := func(flags, why string) {
			s.t.Helper()
			if _, err := s.try(lockOut(flags)); !strings.Contains(fmt.Sprint(err), why) {
				s.t.Errorf("lock-out %s: %v; want %q", flags, err, why)
			}
			s.run(command{line: "cluster status"}) // the key still works
		}
		refused("n3", "has answered")
		refused("n3 --replaced", "no removal of n3 is on record")
		refused("n9", "has no node")
		if output := s.run(lockOut("n3 --dry-run")); !strings.Contains(output, "n3 would be removed") {
			s.t.Errorf("the dry run prints %s", output)
		}

		s.destroy(s.members()[2])
		s.t.Pause(10 * time.Second)
		refused("n3 --keep 0123456789", "no key has that ID")
		refused("n3 --since 2999-01-01", "in the future")
		used := filepath.Join(dir, "backend.key")
		s.t.Must(os.WriteFile(used, []byte(s.createKey("backend", "submitter")), 0o600))
		refused("n3 --new-key "+used, "name a new file")

		principals := filepath.Join(s.members()[1].dir, "auth.yaml")
		before, err := os.ReadFile(principals)
		s.t.Must(err)
		key := access.NewKey()
		extra := fmt.Sprintf("  - {name: bob, roles: [cluster], keys: [{id: %q, sha256: %q}]}\n", key.ID, key.SHA256)
		s.t.Must(os.WriteFile(principals, []byte(string(before)+extra), 0o600))
		s.t.Pause(10 * time.Second)
		refused("n3", "give every node the same auth.yaml")
		s.t.Must(os.WriteFile(principals, before, 0o600))
		s.t.Pause(10 * time.Second)

		s.begin()
		s.operate("cluster remove --gone n3")
		s.join("n3")
		s.awaitHealthy()
		refused("n3", "add --replaced")
		if output := s.replaceAdminKey(command{line: "cluster lock-out n3 --replaced"}); !strings.Contains(output, "No node was removed") {
			s.t.Errorf("the command prints %s", output)
		}
		s.awaitHealthy()
	})
}
