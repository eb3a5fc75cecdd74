package node

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
)

// Profiles are served on their own loopback port, and only if configured.
func TestProfiles(test *testing.T) {
	t := testnode.OnSockets(test)
	b := startNode(t, func(cfg *server.Config) { cfg.ProfileAddr = "127.0.0.1:0" })
	fetch := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: patience}
	r, err := fetch.Get("http://" + partsOf(b.n).Profiles.Addr + "/debug/pprof/allocs")
	t.Must(err)
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK || !bytes.HasPrefix(body, []byte{0x1f, 0x8b}) {
		t.Errorf("%s, %d bytes (%v), want a compressed profile", r.Status, len(body), err)
	}
	if r, err = fetch.Get("http://" + b.n.HTTPAddr() + "/debug/pprof/"); err != nil || r.StatusCode != http.StatusNotFound {
		t.Errorf("the door for clients answers %v (%v)", r, err)
	}
	r.Body.Close()

	for _, addr := range []string{"0.0.0.0:6060", "192.0.2.1:6060", "6060", "localhost:99999"} {
		cfg := server.DefaultConfig()
		cfg.DataDir, cfg.ProfileAddr = "somewhere", addr
		if err := cfg.Validate(); !errors.Is(err, apierr.ErrConfig) || !strings.Contains(err.Error(), "profile-addr") {
			t.Errorf("%s: %v", addr, err)
		}
	}
}
