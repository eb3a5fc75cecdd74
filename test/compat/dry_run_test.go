package compat

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/rules"
)

func TestDryRunsAndPortalUsersAreNeverIgnored(t *testing.T) {
	t.Parallel()
	current := currentBinary(t)
	c, m := newSingleNode(t, release{"0.11", 11}.binary(t))
	must(t, c.Start(step(t)))
	refused := func(words string, args ...string) {
		t.Helper()
		_, err := current.output(step(t), "", append(args, "--addr", m.Site.GRPC)...)
		if err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%v: %v, want %q", args, err, words)
		}
	}
	refused("needs a node of release 0.12", "stream", "apply", "events", "--dry-run")
	refused("STREAM_NOT_FOUND", "stream", "get", "events")
	current.call(t, m.Site.GRPC, "stream", "apply", "events")
	refused("does not know user", "portal", "link", "--user", "u-1")

	must(t, c.Terminate(step(t), m))
	c.Use(string(current), "--hold-upgrade")
	must(t, c.Start(step(t)))
	current.call(t, m.Site.GRPC, "stream", "apply", "events", "--dry-run", "--exit-code")
	refused("UPGRADE_REQUIRED", "portal", "link", "--user", "u-1")

	current.call(t, m.Site.GRPC, "cluster", "upgrade", "--reason", "test")
	awaitVersion(t, c, rules.Newest)
	current.call(t, m.Site.GRPC, "portal", "link", "--user", "u-1")
}
