package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const previewCall = "POST definitions:preview"

func previewBody(requests ...string) string {
	return `{"definitions": [` + strings.Join(requests, ", ") + `]}`
}

func applyHook(definition string) string {
	return `{"apply_destination": {"name": "hook", "destination": ` + definition + `}}`
}

func (s *streamer) previewHook(definition string) *sealanev1.DefinitionPreview {
	s.t.Helper()
	return rest(s, &sealanev1.PreviewApplyResponse{}, previewCall, previewBody(applyHook(definition))).Definitions[0]
}

func TestDryRunNeedsTheRoleOfItsApply(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startTenancy(t).newPortalCase(t)
		body := previewBody(applyHook(c.endpoint("events", "/", "")))
		all := c.with(t, "all")
		for _, roles := range []string{"reader operator submitter", "platform reader"} {
			key := all.newKey("default", strings.Fields(roles)[0], roles)
			c.with(t, key.Text).refused(previewCall, body, "ROLE_REQUIRED", "admin")
		}
		c.customer.refused(previewCall, body, "ROLE_REQUIRED", "")
		c.admin.refused(previewCall, previewBody(`{"apply_platform": {"platform": {}}}`), "ROLE_REQUIRED", "platform")
		c.admin.refused(previewCall, previewBody(), "INVALID_REQUEST", "want 1 to 1000")
		c.admin.refused(previewCall, previewBody("{}"), "INVALID_REQUEST", "without apply_destination")
	})
}

func TestDryRunReachesNoShardAndMakesNoKey(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		dir := t.TempDir()
		s := newStreamer(t, startNode(t, func(cfg *server.Config) {
			cfg.InMemory = false
			cfg.DataDir = dir
			cfg.ClusterKey = ""
		}).n)
		s.put("streams/events", "{}")
		hook := `{"http": {"url": "` + newReceiver(t).URL + `"}, "subscribe": {"stream": "events"}}`
		expect(s, "unchanged", s.previewHook(hook).Unchanged, false)
		if _, err := os.Stat(filepath.Join(dir, secret.KeyFileName)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the cluster key after a dry run: %v", err)
		}
		expect(s, "lanes", len(rest(s, &sealanev1.ListLanesResponse{}, "GET lanes", "").Lanes), 0)

		s.put("destinations/hook", hook)
		_, err := os.Stat(filepath.Join(dir, secret.KeyFileName))
		t.Must(err)
		s.previewHook(strings.Replace(hook, "{", `{"switched_off": true, `, 1))
		s.publish("events", "x")
		s.newestMessage("hook", "DELIVERED")
	})
}

func TestDryRunChecksQuotasAndUnreadEntries(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startTenancy(t).newPortalCase(t)
		rest(c.with(t, "all"), &sealanev1.UpdateNamespaceResponse{}, "PATCH namespaces/"+c.namespace, `{"quota": {"streams": 3}}`)
		third, fourth := `{"apply_stream": {"name": "third"}}`, `{"apply_stream": {"name": "fourth"}}`
		c.admin.refused(previewCall, previewBody(third, fourth), "QUOTA_EXCEEDED", "")
		rest(c.admin, &sealanev1.PreviewApplyResponse{}, previewCall, previewBody(fourth))

		c.admin.put("subscriptions/workers", `{"stream": "events"}`)
		c.admin.fill("events", 3)
		capped := `{"apply_stream": {"name": "events", "stream": {"retention_maxlen": 1}}}`
		c.admin.refused(previewCall, previewBody(capped), "STREAM_IN_USE", "2 entries")
	})
}

func TestDryRunAfterDeletions(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startTenancy(t).newPortalCase(t)
		s, hook := c.admin, c.endpoint("events", "/", "")
		s.put("destinations/hook", hook)
		deletion := rest(s, &sealanev1.Operation{}, "DELETE streams/events?force=true", "")
		s.complete("GET operations/"+deletion.GetOperationId(), "")
		s.put("streams/events", "{}")
		expect(s, "the change without a new version", s.previewHook(hook).Changes[0].Field, "subscribe.stream")

		s.deleteDestination("hook")
		expect(s, "the version of a deleted name", s.previewHook(hook).CurrentVersion, 0)
	})
}
