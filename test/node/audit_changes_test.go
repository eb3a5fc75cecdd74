package node

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/sealane/sealane/test/support/testnode"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

type auditLine struct {
	Actor   string
	Objects []string
	Created bool
	Changed []string
	Version uint32
	Request struct{ User string }
}

func (c *auditCase) lastLine() (line auditLine) {
	lines := slices.Collect(strings.Lines(c.text()))
	c.t.Must(json.Unmarshal([]byte(lines[len(lines)-1]), &line))
	return line
}

func TestAuditNamesChangedFields(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		all, url := c.with(t, "all"), newReceiver(t).URL
		all.put("streams/events", "{}")
		all.put("subscriptions/workers", `{"stream": "events"}`)
		all.put("destinations/hook?paused=true", `{"http": {"url": "`+url+`"}, "subscribe": {"stream": "events"}}`)
		expect(all, "created in two versions", c.lastLine().Created, true)
		expect(all, "names the second", slices.Contains(c.lastLine().Changed, "subscribe.stream"), true)

		var versions []uint32
		const signing = " http.signing.standard_webhooks."
		const signUp = `{"name": "acme", "reason": "r", "description": "private", "streams": ["events"]}`
		for _, step := range []struct {
			call, body, changed string
			created             bool
		}{
			{call: "PUT destinations/hook", body: `{"http": {"url": "` + url + `/private"}}`, changed: "http.url"},
			{call: "PUT destinations/hook", body: `{"http": {"url": "` + url + `/private"}}`},
			{call: "PATCH destinations/hook", body: `{"switched_off": true}`, changed: "switched_off"},
			{
				call: "POST destinations/hook:rotateSecret", body: withReason,
				changed: signing + "previous_secret" + signing + "previous_secret_expires_at" + signing + "secret",
			},
			{call: previewCall, body: previewBody(`{"apply_stream": {"name": "new"}}`)},
			{call: "PUT streams/events", body: `{"max_bytes": 5000000}`, changed: "max_bytes"},
			{call: "PUT subscriptions/workers", body: `{"stream": "events", "lease": "5s"}`, changed: "lease"},
			{call: "PUT platform", body: `{"https_only": true}`, changed: "https_only", created: true},
			{call: "PUT platform", body: `{"portal": {"name": "private"}}`, changed: "https_only portal.name"},
			{call: "POST namespaces", body: signUp, changed: "description", created: true},
			{call: "PATCH namespaces/acme", body: `{"description": "private", "labels": {"a": "private"}}`, changed: "labels.a"},
		} {
			rest(all, &emptypb.Empty{}, step.call, step.body)
			versions = append(versions, c.lastLine().Version)
			if line := c.lastLine(); !slices.Equal(line.Changed, strings.Fields(step.changed)) || line.Created != step.created {
				t.Errorf("%+v has the line %+v", step, line)
			}
		}
		expect(all, "the versions", versions, []uint32{3, 3, 4, 5, 0, 2, 2, 1, 2, 0, 0})
		c.lacks("private", "sealed:")
	})
}

func TestAuditNamesTheDefinitionsOfADryRun(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		all := c.with(t, "all")
		definitions := []string{`{"apply_platform": {"platform": {}}}`, `{"apply_stream": {"name": "s00"}}`}
		rest(all, &emptypb.Empty{}, previewCall, previewBody(definitions...))
		expect(all, "the objects", c.lastLine().Objects, []string{"platform", "stream/s00"})

		for i := range 66 {
			definitions = append(definitions, fmt.Sprintf(`{"apply_stream": {"name": "s%02d"}}`, i))
		}
		rest(all, &emptypb.Empty{}, previewCall, previewBody(definitions...))
		expect(all, "the end of a long list", c.lastLine().Objects[63:], []string{"stream/s62", "and 3 more"})
	})
}

func TestPortalLinkNamesItsUser(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startAudited(t)
		all := c.with(t, "all")
		all.put("streams/events", "{}")
		all.refused("POST portalLinks", `{"user": "`+strings.Repeat("x", 101)+`"}`, "INVALID_REQUEST", "the limit is 100")
		for _, user := range []string{`a\nb`, `a\u001b[2K`, `a\u202eb`} {
			all.refused("POST portalLinks", `{"user": "`+user+`"}`, "INVALID_REQUEST", "user must be one line")
		}
		link := rest(all, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", `{"user": " sso:Zoë "}`)
		expect(all, "the user in the link's line", c.lastLine().Request.User, " sso:Zoë ")

		const actor = "portal:all:sso:Zoë"
		customer := c.with(t, link.Token)
		customer.put("destinations/hook", `{"http": {"url": "`+newReceiver(t).URL+`"}, "subscribe": {"stream": "events"}}`)
		rest(customer, &emptypb.Empty{}, "PATCH destinations/hook", `{"http": {"headers": {"X-Team": "a"}}}`)
		expect(all, "the line", c.lastLine(), auditLine{Actor: actor, Version: 2, Changed: []string{"http.headers.X-Team"}})
		expect(all, "created_by", rest(all, &sealanev1.Destination{}, "GET destinations/hook", "").CreatedBy, actor)

		customer.complete("POST operations", operationBody(`"pause_lane": {"destination": "hook"}`))
		expect(all, "the pause", rest(all, &sealanev1.ListLanesResponse{}, "GET lanes", "").Lanes[0].GateActor, actor)
		operations := rest(all, &sealanev1.ListOperationsResponse{}, "GET operations?kind=pause_lane", "").Operations
		expect(all, "the operation", operations[0].Actor, actor)

		colleague := rest(all, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", `{"user": "bo"}`)
		c.with(t, colleague.Token).complete("POST operations", operationBody(`"resume_lane": {"destination": "hook"}`))
	})
}
