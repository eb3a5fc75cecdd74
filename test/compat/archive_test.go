package compat

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testwait"
)

// The last release before the log archive shares a location with it.
func TestReleaseUsesALocationWithAnArchive(t *testing.T) {
	t.Parallel()
	old, current, location := release{"0.12", 12}.binary(t), currentBinary(t), t.TempDir()
	c, m := newSingleNode(t, old)
	c.Use(string(old), "--backup-to", location)
	must(t, c.Start(step(t)))
	awaitStatus := func(words string) {
		t.Helper()
		testwait.Until(t, words, func() bool {
			return strings.Contains(current.run(t, "cluster", "status", "--addr", m.Site.GRPC), words)
		})
	}
	testwait.Until(t, "the release's backup", func() bool { return strings.Contains(old.run(t, "backup", "list", location), "unverified") })
	backups, err := filepath.Glob(filepath.Join(location, "*"))
	must(t, err)
	must(t, c.Terminate(step(t), m))

	c.Use(string(current), "--backup-to", location, "--backup-continuous")
	must(t, c.Start(step(t)))
	awaitVersion(t, c, rules.Newest)
	awaitStatus("(log archive, round")
	current.call(t, m.Site.GRPC, "stream", "apply", "events")
	must(t, c.Terminate(step(t), m))

	if list := old.run(t, "backup", "list", location); !strings.Contains(list, backups[0]) || strings.Contains(list, "archive-") {
		t.Errorf("the release lists:\n%s", list)
	}
	old.run(t, "backup", "verify", backups[0])
	old.run(t, "backup", "restore", backups[0], "--data-dir", t.TempDir())
	if out := current.run(t, "backup", "drill", location, "--scratch-dir", t.TempDir()); !strings.Contains(out, "up to round 1-") {
		t.Errorf("the drill has not replayed the archive:\n%s", out)
	}
}
