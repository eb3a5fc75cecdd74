package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testnode"
)

const (
	withSecret    = `{"name": "hook", "http": {"url": "http://127.0.0.1:1", "secret_headers": {"X-Key": {"value": "v"}}}}`
	withoutSecret = `{"name": "hook", "http": {"url": "http://127.0.0.1:1"}}`
)

// plainHost is the host of a stopped node that has run without TLS, and with the flag --cluster-key ~/old.keys.
type plainHost struct {
	t         *testing.T
	home, key string
}

// newPlainHost runs a node that applies the definitions. If the node is killed, only its log has them.
func newPlainHost(t *testing.T, killed bool, definitions ...string) *plainHost {
	h := &plainHost{t: t, home: t.TempDir(), key: strings.TrimSpace(secret.NewKey())}
	h.write("old.keys", h.key)
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1", func(cfg *server.Config) {
			cfg.Shards = 1
			cfg.ClusterKey = filepath.Join(h.home, "old.keys")
		})
		m.Disk = vfs.NewCrashableMem()
		c := t.Client(m.Start().GRPCAddr(), client.Options{})
		for _, text := range definitions {
			testapi.New(t, c).Define("%s", text)
		}
		if !killed {
			m.Stop()
		}
		disk := m.Disk.CrashClone(vfs.CrashCloneCfg{})
		_, err := vfs.Clone(disk, vfs.Default, testnode.DataDir, filepath.Join(h.home, "data"))
		t.Must(err)
	})
	h.write("data/LOCK", "") // the disk in memory may have lost this file, which nothing syncs
	if killed {
		report, err := offline.Verify(t.Context(), filepath.Join(h.home, "data"), nil)
		if err != nil || report.Groups[0].DurableApplied >= report.Groups[0].LastIndex {
			t.Fatalf("the control group has no log tail: %+v, error %v", report, err)
		}
	}
	return h
}

func (h *plainHost) write(name, content string) {
	testfile.Write(h.t, filepath.Join(h.home, name), content)
}

// files returns the contents of the host's files by their paths.
func (h *plainHost) files() map[string]string { return testfile.ReadAll(h.t, h.home) }

func (h *plainHost) adopt(flags string, wantCode int, want string) {
	h.t.Helper()
	line := "init --adopt --advertise 127.0.0.1 --dir ~ --set data-dir=~/data " + flags
	if !strings.Contains(flags, "--node-id") {
		line += " --node-id n1"
	}
	words := strings.Fields(strings.ReplaceAll(line, "~", h.home))
	out, errOut, code := runWithEnv([]string{"HOME=" + h.home}, "", words...)
	if code != wantCode || !strings.Contains(out+errOut, want) {
		h.t.Fatalf("%s: exit code %d, %s%s; want %d and %q", line, code, out, errOut, wantCode, want)
	}
}

func (h *plainHost) refused(flags, why string) {
	h.t.Helper()
	before := h.files()
	h.adopt(flags, cli.ExitUsage, why)
	if !maps.Equal(before, h.files()) {
		h.t.Fatalf("the refusal of %q has changed files", flags)
	}
}

func (h *plainHost) keyID() string { return strings.TrimPrefix(h.key, "sck_")[:8] }

func TestAdoptionKeepsTheClusterKeyOfAFlag(t *testing.T) {
	for name, killed := range map[string]bool{"stopped": false, "killed": true} {
		t.Run(name, func(t *testing.T) {
			h := newPlainHost(t, killed, withSecret)
			h.write("wrong.keys", secret.NewKey())
			h.write("empty.keys", "")
			h.refused("", h.keyID()+" (used by default/hook)")
			h.refused("--set cluster-key=~/wrong.keys", h.keyID())
			h.refused("--set cluster-key=~/empty.keys", "empty.keys")
			h.refused("--set cluster-key=~/no.keys", "no such file")

			h.adopt("--set cluster-key=~/old.keys", cli.ExitDone, "is set up")
			files := h.files()
			if strings.TrimSpace(files["credentials/cluster.keys"]) != h.key {
				t.Error("the node has another cluster key")
			}
			if strings.Contains(files["sealane.yaml"], "cluster-key") {
				t.Error("the settings name the old file")
			}
			must(t, os.Remove(filepath.Join(h.home, "old.keys")))
			h.adopt("--set cluster-key=~/old.keys", cli.ExitDone, "Nothing was changed")
		})
	}
}

// The first node was behind, and knew of no secret.
func TestAdoptionOfAFurtherNodeNeedsTheClusterKey(t *testing.T) {
	first := newPlainHost(t, false)
	first.adopt("", cli.ExitDone, "a new cluster key")
	first.adopt("--set cluster-key=~/old.keys", cli.ExitDone, "lacks a key of")

	h := newPlainHost(t, true, withSecret)
	keys := "--keys " + filepath.Join(first.home, "credentials")
	h.refused(keys, h.keyID())
	h.adopt(keys+" --set cluster-key=~/old.keys", cli.ExitDone, "that --keys lacks")
	if !strings.Contains(h.files()["credentials/cluster.keys"], h.key) {
		t.Error("the node's own key is gone")
	}
}

// Waiting messages and dead letters keep the version under which they were accepted.
func TestAdoptionNeedsTheKeyOfAnOlderVersionUnlessItIsLost(t *testing.T) {
	h := newPlainHost(t, false, withSecret, withoutSecret)
	h.refused("", h.keyID())
	h.refused("--lost-key 00000000", h.keyID())
	h.adopt("--lost-key "+h.keyID(), cli.ExitDone, "is set up")
}

func TestAdoptionCanBeCorrectedAfterAWrongNodeID(t *testing.T) {
	h := newPlainHost(t, false, withSecret)
	h.adopt("--set cluster-key=~/old.keys --node-id other", 1, `belongs to node "n1"`)
	h.adopt("--set cluster-key=~/old.keys", cli.ExitDone, "is set up")
}

func TestAdoptionReadsAKeyFileFromWindows(t *testing.T) {
	h := newPlainHost(t, false, withSecret)
	h.write("old.keys", "\ufeff"+h.key+"\r\n")
	h.adopt("--set cluster-key=~/old.keys", cli.ExitDone, "is set up")
	if strings.TrimSpace(h.files()["credentials/cluster.keys"]) != h.key {
		t.Error("the node has another cluster key")
	}
}
