package node

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// echoOf makes a call with an ID, and returns the status and the ID of the response.
func echoOf(t *testnode.T, method, url, id string) string {
	t.Helper()
	rest := testapi.REST{URL: url, Client: &http.Client{Transport: t.Transport()}}
	response, err := rest.Do(t.Context(), method, "", strings.NewReader("{}"), "Sealane-Call-Id", id)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(response.Status, " ", response.Header.Values("Sealane-Call-Id"))
}

func TestCallIDIsEchoed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		b.apply(t, "out", "http://127.0.0.1:1/never")
		longest := strings.Repeat("x", 64)
		for _, c := range []struct{ method, path, id, want string }{
			{"PUT", "/v1/streams/s", "a", "200 [a]"},
			{"POST", "/v1/destinations/out/messages", longest, "200 [" + longest + "]"},
			{"POST", "/v1/destinations/out/messages", longest + "x", "200 []"},
			{"POST", "/v1/destinations/nope/messages", "a", "404 [a]"},
			{"POST", "/v1/entries:batch", "a", "400 [a]"},
			{"GET", "/v2", "a", "404 [a]"},
			{"PATCH", "/v1/cluster", "a", "405 [a]"},
		} {
			if got := echoOf(t, c.method, b.url+c.path, c.id); got != c.want {
				t.Errorf("%s %s: got %s, want %s", c.method, c.path, got, c.want)
			}
		}
	})
}

func TestCallIDIsEchoedWhileStarting(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c, address := t.NewCluster(2), t.FreeAddress()
		c.Machines["n1"].Config.HTTPAddr = address
		await := c.Begin("n1")
		testwait.Until(t, "a probe has the ID", func() bool { return echoOf(t, "GET", "http://"+address+"/healthz", "a") == "200 [a]" })
		if got := echoOf(t, "POST", "http://"+address+"/v1/entries", "b"); got != "503 [b]" {
			t.Errorf("got %s", got)
		}
		c.Start("n2")
		await()
	})
}

func TestRefusalsOfSubmitByTellTheTime(t *testing.T) {
	serverTime := regexp.MustCompile(`"server_time": *"([^"]+)"`)
	testnode.Simulate(t, func(t *testnode.T) {
		b := startNode(t)
		b.apply(t, "out", "http://127.0.0.1:1/never")
		b.call(t, "PUT", "/v1/streams/s", "{}")
		for path, request := range map[string]string{
			"/v1/messages":       `{"destination": "out", %s}`,
			"/v1/messages:batch": `{"messages": [{"destination": "out", %s}]}`,
			"/v1/entries":        `{"stream": "s", %s}`,
			"/v1/entries:batch":  `{"entries": [{"stream": "s", %s}]}`,
		} {
			for _, off := range []time.Duration{-time.Minute, 365 * 24 * time.Hour} {
				fields := fmt.Sprintf(`"idempotency_key": "k", "submit_by": %q`, time.Now().Add(off).Format(time.RFC3339))
				_, body := b.raw(t, "POST", path, strings.NewReader(fmt.Sprintf(request, fields)))
				match := serverTime.FindSubmatch(body)
				if match == nil {
					t.Fatalf("%s, off by %s: %s", path, off, body)
				}
				told, err := time.Parse(time.RFC3339, string(match[1]))
				if err != nil || time.Since(told).Abs() > time.Second {
					t.Errorf("%s: server_time is %s at %s", path, match[1], time.Now())
				}
			}
		}
	})
}

func TestRefusalOfAHostNamesIt(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		req, err := http.NewRequestWithContext(t.Context(), "POST", startNode(t).url+"/v1/entries", strings.NewReader("{}"))
		t.Must(err)
		req.Host = "upstream"
		req.Header.Set("Sealane-Call-Id", "a")
		resp, err := t.Transport().RoundTrip(req)
		t.Must(err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		t.Must(err)
		for _, want := range []string{"CROSS_ORIGIN", `the Host header is \"upstream\"`, "NOT_ACCEPTED"} {
			if !strings.Contains(string(body), want) || resp.Header.Get("Sealane-Call-Id") != "a" {
				t.Errorf("want %s and the call's ID: %v %s", want, resp.Header, body)
			}
		}
	})
}
