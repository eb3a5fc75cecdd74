package node

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestADefinitionGoesToItsNamespace(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		c, other, platform := s.newPortalCase(t), s.newPortalCase(t), s.with(t, "all")
		for call, fields := range map[string]string{
			"PUT streams/s":       `"retention_maxlen": 5`,
			"PUT subscriptions/s": `"stream": "events"`,
			"PUT destinations/s":  `"http": {"url": "https://example.com/"}`,
		} {
			body, path := fmt.Sprintf(`{"namespace": %q, %s}`, c.namespace, fields), call[len("PUT "):]
			platform.refused(call, body, "INVALID_REQUEST", "the call acts in", inNamespace("default")...)
			platform.refused(call, body, "INVALID_REQUEST", "the call acts in", inNamespace(other.namespace)...)
			other.admin.refused(call, body, "ROLE_REQUIRED", c.namespace)
			platform.put(path, body)
			c.admin.contains(path, c.admin.text("GET "+path), c.namespace)
			expect(platform, "the platform's own "+path, callHTTP(t, platform.node(), "GET", "/v1/"+path, "", "").code, "404")
		}
		platform.patchDestination("s", fmt.Sprintf(`{"namespace": %q, "description": "theirs"}`, c.namespace))
		expect(platform, "an update", c.admin.getDestination("s").Description, new("theirs"))
	})
}

// giveToNextOwner deletes a customer for good, and signs its name up again with the stream events.
func (s *streamer) giveToNextOwner(namespace string) {
	s.deleteNamespace(namespace, "&now=true")
	s.newNamespace(namespace)
	s.putIn(namespace, "streams/events", "{}")
}

// A response of the API has the signing secret in its own field, where it counts as written.
func TestAResponseKeepsItsSecretFromTheNextOwner(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		c, platform := s.newPortalCase(t), s.with(t, "all")
		c.admin.putDestination("hook", c.endpoint("events", "/", ""))
		saved := c.admin.getDestination("hook")
		platform.giveToNextOwner(c.namespace)
		platform.refused("PUT destinations/hook", platform.jsonOf(saved), "INVALID_REQUEST", "namespace_creation_id")
		saved.NamespaceCreationId = ""
		expect(platform, "a new secret in spite of the wish", platform.putDestination("hook", platform.jsonOf(saved)).GeneratedSecret, "")
	})
}

func TestAFormerFileRedirectsNoEndpointOfTheNextOwner(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s := startTenancy(t)
		c, platform := s.newPortalCase(t), s.with(t, "all")
		c.admin.putDestination("hook", c.endpoint("events", "/former", ""))
		saved := c.admin.getDestination("hook")
		saved.GetHttp().Signing = nil
		platform.giveToNextOwner(c.namespace)
		for range 2 { // the same file may be applied again
			platform.putDestination("hook", platform.jsonOf(saved))
		}
		platform.putIn(c.namespace, "destinations/hook", c.endpoint("events", "/next", ""))
		platform.refused("PUT destinations/hook", platform.jsonOf(saved), "INVALID_REQUEST", "would get this one's events")
	})
}

func TestFormerDeadLettersGoToAnotherReceiverOnlyByID(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		s, former, next := newStreamer(t, startNode(t).n), newReceiver(t), newReceiver(t)
		s.putDestination("d", fmt.Sprintf(`{"http": {"url": "%s/refuse", "status_rules": {"422": "dead_letter"}}}`, former.URL))
		id := s.submitTo("d", "private").MessageId
		s.awaitState(id, "DEAD_LETTERED")
		s.deleteDestination("d")
		s.putDestination("d", fmt.Sprintf(`{"http": {"url": "%s/secret-path"}}`, next.URL))

		expect(s, "left out by a recover", s.outcome(`"recover": {"destination": "d"}`).Progress.Recover.LeftOut.Other, 1)
		expect(s, "left out by a replay", s.outcome(`"replay": {"filter": {}}`).Progress.Applied, 0)
		s.contains("the preflight", s.replayPreflight(id, sealanev1.PreflightQuestion_MAKES_NEW_GENERATION).Explanation,
			"another receiver than before, at "+next.URL[len("http://"):]+".")
		expect(s, "the requests so far", len(next.requests()), 0)
		s.operate(fmt.Sprintf(`"replay": {"message_ids": [%q]}`, id))
		s.arrives(next, "/secret-path", "private")
	})
}
