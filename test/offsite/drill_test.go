package offsite

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testwait"
)

func (s *store) apply(addr, definitions string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "definitions.yaml")
	must(s.t, os.WriteFile(file, []byte(definitions), 0o600))
	s.run("destination", "apply", "-f", file, "--addr", addr)
}

func signedBy(name, secret string) string {
	return "name: " + name + "\nhttp:\n  url: http://127.0.0.1:1/\n  signing: {standard_webhooks: {secret: {" + secret + "}}}\n"
}

// A default node generates its cluster key in the data directory, with the first secret.
func TestGeneratedKeyIsAskedForAndDrilled(t *testing.T) {
	t.Parallel()
	s, dir, scratch := &store{t: t}, t.TempDir(), t.TempDir()
	n := realnode.New(t)
	n.Start()
	fill(t, n)
	s.run("subscription", "apply", "workers", "--stream", "events", "--addr", n.GRPC)
	key := filepath.Join(n.Dir, "cluster.keys")
	warning := "copy " + key + " to a safe place"
	if out := s.run("backup", "create", filepath.Join(dir, "first"), "--addr", n.GRPC); strings.Contains(out, "cluster key") {
		t.Errorf("a warning before there is a key:\n%s", out)
	}
	s.run("backup", "drill", dir, "--scratch-dir", filepath.Join(t.TempDir(), "not", "yet"))
	s.apply(n.GRPC, signedBy("billing", "generate: true"))
	s.apply(n.GRPC, signedBy("billing", "value: whsec_"+strings.Repeat("A", 32)))
	s.apply(n.GRPC, signedBy("audit", "env: SEALANE_SECRET_AUDIT"))
	if out := s.run("backup", "create", filepath.Join(dir, "second"), "--addr", n.GRPC); !strings.Contains(out, warning) {
		t.Errorf("backup create does not warn:\n%s", out)
	}
	n.Stop()
	salvaged := t.TempDir()
	if out := s.run("backup", "create", salvaged, "--from-data-dir", n.Dir); !strings.Contains(out, warning) {
		t.Errorf("a backup of the stopped node does not warn:\n%s", out)
	}
	n.Start(schedule(dir, "1h", "1")...)
	n.Await(t, "cluster_key_at_risk")
	awaitBackup(t, n)
	n.Stop()

	other := filepath.Join(t.TempDir(), "other.keys")
	s.run("secret", "new-key", other)
	for _, location := range []string{dir, filepath.Join(dir, "second"), salvaged} {
		s.refused("problem: cluster-key: .*kept in its data directory", nil, "backup", "verify", location)
		s.refused("problem: cluster-key: .*other.keys lacks", nil, "backup", "verify", location, "--cluster-key", other)
		s.run("backup", "verify", location, "--cluster-key", key)
		if out := s.run("backup", "list", location); !strings.Contains(out, "the secrets are lost without the cluster key") {
			t.Errorf("the list does not name the key:\n%s", out)
		}
	}

	drill := []string{"backup", "drill", dir, "--scratch-dir", scratch}
	s.refused("(?s)0 of 1 encrypted.*1 in earlier.*problem: destination default/billing, http.signing.*no cluster key", nil, drill...)
	s.refused("default/billing.*is not in the file", []string{"SEALANE_CLUSTER_KEY=" + other}, drill...)
	s.refused("cluster-key.*no such file", []string{"SEALANE_CLUSTER_KEY=" + other + "x"}, drill...)
	beside := s.command(nil, drill...)
	beside.Dir = n.Dir
	out, err := beside.Output()
	if err != nil || !regexp.MustCompile("(?s)^restored backup.*1 of 1 encrypted.*1 more.*no problems found").Match(out) {
		t.Errorf("a drill beside cluster.keys: %v\n%s", err, out)
	}
	out, err = s.command(nil, append(drill, "--cluster-key", key, "--output", "json")...).Output()
	must(t, err)
	var r offline.DrillReport
	must(t, json.Unmarshal(out, &r))
	if r.Secrets.Opened != 1 || len(r.Verify.Groups) != 2 || r.Restored.BackupID == "" {
		t.Errorf("the report: %s", out)
	}

	state := filepath.Join(dir, "first", "shard-00000.state")
	data, err := os.ReadFile(state)
	must(t, err)
	data[len(data)/2] ^= 1
	must(t, os.WriteFile(state, data, 0o600))
	s.refused("shard-00000.state.*damaged", nil, "backup", "drill", filepath.Dir(state), "--scratch-dir", scratch)
	if left, _ := os.ReadDir(scratch); len(left) > 0 {
		t.Errorf("%v are left in the scratch directory", left)
	}
}

// The steps are those of "A single node's key" in docs/reference/security.md, which the refusal gives too.
func TestSingleNodeIsRestoredWithItsSecrets(t *testing.T) {
	t.Parallel()
	s, receiver := &store{t: t}, testreceiver.Start(t, nil)
	location, keys, signing := t.TempDir(), filepath.Join(t.TempDir(), "cluster.keys"), "whsec_"+strings.Repeat("A", 32)
	n := realnode.New(t, "--backup-to", location)
	s.refused("(?s)sealane secret new-key FILE.*--cluster-key FILE", nil, "serve", "--data-dir", n.Dir, "--backup-to", location,
		"--grpc-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0", "--peer-addr", "127.0.0.1:0")
	s.run("secret", "new-key", keys)
	n.Start("--cluster-key", keys)
	api := testapi.New(t, n.Dial(client.Options{RetryFor: testwait.Limit}))
	awaitArchive(t, api)
	api.Define(`{"name": "billing", "http": {"url": %q, "signing": {"standard_webhooks": {"secret": {"value": %q}}}}}`, receiver.URL, signing)
	testwait.Until(t, "a round has the secret", func() bool {
		return strings.Contains(s.run("backup", "verify", location, "--cluster-key", keys), "their secrets need the cluster keys")
	})
	n.Kill()
	must(t, os.RemoveAll(n.Dir))

	s.run("backup", "restore", location, "--data-dir", n.Dir, "--node-id", n.ID)
	n.Start("--cluster-key", keys)
	n.CLI("cluster", "resume", "--reason", "test", "--wait")
	api.Send("billing", "after the restore")
	must(t, receiver.Await(t, 1, func(testreceiver.Request) bool { return true })[0].SignedBy(signing))
}
