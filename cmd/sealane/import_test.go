package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/server/secret"
)

func TestOverwriteOfAnUnchangedEndpointAddsNoVersion(t *testing.T) {
	svix := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, map[string]string{
			"event-type":     `{"data": [], "done": true}`,
			"app":            `{"data": [{"id": "acme"}], "done": true}`,
			"endpoint":       `{"data": [{"id": "hook", "url": "http://` + r.Host + `"}], "done": true}`,
			"secret":         `{"key": "whsec_` + strings.Repeat("abcd", 8) + `"}`,
			"headers":        `{"headers": {"X-Tenant": "7"}, "sensitive": []}`,
			"transformation": `{"enabled": false}`,
		}[path.Base(r.URL.Path)])
	}))
	defer svix.Close()
	key, err := secret.EnsureKeyFile(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	addr := startNode(t, func(c *server.Config) {
		c.ClusterKey = key
		c.AllowLoopbackDestinations = false
	}).GRPCAddr()
	destinations := dialTest(t, addr).In("acme").Destinations()
	importedVersion := func() uint32 {
		out := mustRun(t, addr, "token", "import svix --overwrite --token-file - --url "+svix.URL)
		if !strings.Contains(out, "private address") {
			t.Errorf("the cluster's warning is missing in\n%s", out)
		}
		found, err := destinations.GetDestination(t.Context(), &sealanev1.GetDestinationRequest{Name: "hook"})
		if err != nil {
			t.Fatal(err)
		}
		return found.GetDestination().GetVersion()
	}
	first := importedVersion()
	if second := importedVersion(); second != first {
		t.Errorf("the overwrite has made version %d of version %d", second, first)
	}
}
