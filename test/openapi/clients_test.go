package openapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// orders is how many entries a program publishes and consumes.
const orders = 30

// Each program does the customers' job for the customer "before", runs a worker, and does the job again for "after". It
// prints what it learns as lines of the form "subject: value". In the middle of its work the worker waits, with a lease,
// until the test has killed the node that it talks to.
func TestGeneratedClients(t *testing.T) {
	testscale.OnlyFull(t, "it generates and compiles clients")
	for language, program := range map[string]func(*testing.T) *exec.Cmd{"java": javaProgram, "php": phpProgram} {
		t.Run(language, func(t *testing.T) {
			cmd := program(t)
			c := startCluster(t)
			receiver := testreceiver.Start(t, nil)
			out := c.runAndKill(cmd, receiver.URL)
			for _, customer := range []string{"before", "after"} {
				checkJob(t, out, customer, receiver)
				c.checkPatches(out, customer)
			}
			c.checkWorker(out)
		})
	}
}

// report is the output of a program: the values of each subject, in order.
type report map[string][]string

func (r report) one(t *testing.T, subject string) string {
	t.Helper()
	if len(r[subject]) != 1 {
		t.Fatalf("%s: got %q, want one value", subject, r[subject])
	}
	return r[subject][0]
}

func (r report) expect(t *testing.T, subject, part string) {
	t.Helper()
	if got := r.one(t, subject); !strings.Contains(got, part) {
		t.Errorf("%s: got %q, want %q in it", subject, got, part)
	}
}

func (c *cluster) runAndKill(cmd *exec.Cmd, receiver string) report {
	t := c.t
	cmd.Env = append(cmd.Env, c.credentials()...)
	cmd.Args = append(cmd.Args, strings.Join(c.urls, ","), receiver, fmt.Sprint(orders))
	stdin, err := cmd.StdinPipe()
	check(t, err)
	program := realnode.Background(t, cmd)

	program.Await(t, "waiting for the kill\n")
	used := parseReport(program.Output()).one(t, "node")
	c.Nodes[slices.Index(c.urls, used)].Kill()
	check(t, stdin.Close())

	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	check(t, program.AwaitEnd(ctx))
	return parseReport(program.Output())
}

func parseReport(output string) report {
	r := report{}
	for line := range strings.Lines(output) {
		if subject, value, found := strings.Cut(strings.TrimSpace(line), ": "); found {
			r[subject] = append(r[subject], value)
		}
	}
	return r
}

func checkJob(t *testing.T, out report, customer string, receiver *testreceiver.Receiver) {
	out.expect(t, customer+" recover", "COMPLETED")
	out.expect(t, customer+" portal", "/portal/#")
	out.expect(t, customer+" taken name", "409 NAMESPACE_EXISTS")

	verifier, err := standardwebhooks.NewWebhook(out.one(t, customer+" secret"))
	check(t, err)
	for subject, body := range map[string]string{" event": `{"invoice":17}`, " raw event": `{"invoice":18}`} {
		id := out.one(t, customer+subject)
		got := receiver.Await(t, 1, func(q testreceiver.Request) bool { return q.Header.Get("Webhook-Id") == id })[0]
		if string(got.Body) != body {
			t.Errorf("%s%s arrived as %s, want %s", customer, subject, got.Body, body)
		}
		check(t, verifier.Verify(got.Body, got.Header))
	}
}

// checkPatches checks that the program's updates removed what they set to null, and nothing else.
func (c *cluster) checkPatches(out report, customer string) {
	t := c.t
	out.expect(t, customer+" warnings of the first patch", "[]")
	out.expect(t, customer+" warnings of the second patch", "subscribe was dropped")

	type definition struct {
		Description string
		Labels      map[string]string
		Subscribe   struct {
			EventTypes []string `json:"event_types"`
		}
		HTTP struct {
			Headers map[string]string
			Signing map[string]any
		}
	}
	for version, want := range map[string]string{
		"1": `"trial" map[plan:gold trial:yes] [invoice.*] map[X-Shop:7] [standard_webhooks]`,
		"2": `"" map[plan:gold] [invoice.*] map[X-Shop:7] [standard_webhooks]`,
		"3": `"" map[plan:gold] [] map[X-Shop:7] [standard_webhooks]`,
	} {
		var d definition
		text := c.CLI("destination", "get", "billing", "--version", version, "--namespace", customer, "-o", "json")
		check(t, json.Unmarshal([]byte(text), &d))
		got := fmt.Sprintf("%q %v %v %v %v",
			d.Description, d.Labels, d.Subscribe.EventTypes, d.HTTP.Headers, slices.Collect(maps.Keys(d.HTTP.Signing)))
		if got != want {
			t.Errorf("version %s of %s is %s, want %s", version, customer, got, want)
		}
	}
}

func (c *cluster) checkWorker(out report) {
	t := c.t
	out.expect(t, "wrong receipt", "INVALID_RECEIPT")
	out.expect(t, "extended after the kill", "true")
	// The orders have one ordering key, and their leases outlast the test. So none may be repeated or out of order.
	var want []string
	for i := range orders {
		want = append(want, fmt.Sprint("order ", i))
	}
	if !slices.Equal(out["handled"], want) {
		t.Errorf("handled %q, want %q", out["handled"], want)
	}
	testwait.Until(t, "the ledger to have every ack", func() bool {
		list := c.CLI("message", "list", "--destination", "orders:workers", "--state", "DELIVERED")
		return strings.Count(list, "msg_") == orders
	})
}
