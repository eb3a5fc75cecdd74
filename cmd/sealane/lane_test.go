package main

import (
	"fmt"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
)

// For a destination with several lanes, "lane get" shows the others beside the first. If only one lane has had
// messages, it shows that one, whichever slot it has.
func TestLaneGetShowsAllLanes(t *testing.T) {
	n := startNode(t, func(c *server.Config) { c.Shards = 4 })
	c := dialTest(t, n.GRPCAddr())
	_, err := c.Destinations().ApplyDestination(t.Context(), &sealanev1.ApplyDestinationRequest{Destination: &sealanev1.Destination{
		Name: "wide", Adapter: &sealanev1.Destination_Http{Http: &sealanev1.HttpTarget{Url: "http://127.0.0.1:9/"}}, Lane: &sealanev1.LaneLimits{Spread: 2},
	}})
	must(t, err)
	get := func(flags ...string) (string, string, int) {
		return command(n.GRPCAddr(), "", append([]string{"lane", "get", "wide"}, flags...)...)
	}
	slots := map[uint32]bool{}
	for i := 0; len(slots) < 2; i++ {
		if _, err := c.Delivery().Submit(t.Context(), &sealanev1.SubmitRequest{Destination: "wide", Payload: []byte("x"), IdempotencyKey: fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
		for l, err := range c.Lanes(t.Context(), &sealanev1.ListLanesRequest{Destination: "wide"}) {
			must(t, err)
			slots[l.GetSlot()] = true
		}
		if out, errOut, code := get(); len(slots) == 1 && (code != 0 || !strings.Contains(out, "wide slot ") || errOut != "") {
			t.Fatalf("the only lane with messages: exit %d, %s%s", code, out, errOut)
		}
	}
	out, errOut, code := get()
	if code != 0 || !strings.Contains(out, "wide slot 0, in shard") || !strings.Contains(out, "\nwide         1 ") || !strings.Contains(errOut, "wide has 1 more lane") {
		t.Errorf("exit %d, %s%s", code, out, errOut)
	}
	if out, errOut, _ := get("--slot", "1"); !strings.Contains(out, "wide slot 1, in shard") || strings.Contains(out, "slot 0") || errOut != "" {
		t.Errorf("%s%s", out, errOut)
	}
	if out, errOut, _ := get("--output", "json"); strings.Count(out, `"destination"`) != 1 || !strings.Contains(errOut, "1 more lane") {
		t.Errorf("%s%s", out, errOut)
	}
}
