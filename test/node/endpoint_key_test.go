package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestSingleNodeMakesItsClusterKey(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		dir, r := t.TempDir(), newReceiver(t)
		key, copied := filepath.Join(dir, secret.KeyFileName), filepath.Join(t.TempDir(), "copy")
		start := func(keyFile string) *streamer {
			return newStreamer(t, openNode(t, t.Logger(""), func(cfg *server.Config) {
				cfg.InMemory, cfg.DataDir, cfg.Shards, cfg.ClusterKey = false, dir, 1, keyFile
			}))
		}
		s := start("")
		s.putDestination("plain", `{"http": {"url": "`+r.URL+`"}}`)
		_, err := os.Stat(key)
		s.equal("no key before one is needed", os.IsNotExist(err), true)
		signing := s.putDestination("hook", signedHook(r.URL, generated)).GeneratedSecret
		s.enqueue("hook", "first")
		r.wantSigned(t, "first", signing)
		info, err := os.Stat(key)
		s.must(err)
		s.equal("its mode", info.Mode(), "-rw-------")

		// A restored node has the secrets and lacks the key. It must not make another.
		s.must(os.Rename(key, copied))
		s.refused("PUT destinations/second", signedHook(r.URL, generated), "CLUSTER_KEY_REQUIRED", "a key that this node lacks")
		s.must(s.nodes[0].n.Close(t.Context()))
		s = start(copied)
		s.enqueue("hook", "with the copy")
		r.wantSigned(t, "with the copy", signing)
	})
}
