package node

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/sealane/sealane/internal/base/secret"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// outputs holds all output of a node, by channel.
type outputs struct {
	mu   sync.Mutex
	said map[string]*bytes.Buffer
}

func (o *outputs) add(where string, b []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.said[where] == nil {
		o.said[where] = &bytes.Buffer{}
	}
	o.said[where].Write(b)
}

// Write records log output.
func (o *outputs) Write(b []byte) (int, error) {
	o.add("log", b)
	return len(b), nil
}

// find returns the outputs that contain a text, plain or in base64.
func (o *outputs) find(text string) (where []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for name, b := range o.said {
		if bytes.Contains(b.Bytes(), []byte(text)) || bytes.Contains(b.Bytes(), []byte(base64.StdEncoding.EncodeToString([]byte(text)))) {
			where = append(where, name)
		}
	}
	return where
}

// echo is a receiver that answers with invalid HTTP that quotes the request.
func echo(t *testnode.T) string {
	t.Helper()
	l := t.Listen()
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
				fmt.Fprintf(c, "%s %s\r\n\r\n", r.Header.Get("Authorization"), r.Header.Get("X-Api-Key"))
			}
			c.Close()
		}
	}()
	return "http://" + l.Addr().String() + "/"
}

// Puts a secret in every place where one can be configured, and searches for it in all responses, logs and files of a
// node.
func TestNothingTellsSecrets(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		said := &outputs{said: map[string]*bytes.Buffer{}}
		plant := map[string]string{}
		put := func(where string) string {
			plant[where] = "canary-" + strings.ReplaceAll(where, " ", "-") + "-7f3b9c"
			return plant[where]
		}
		signing := func(where string) string {
			return "whsec_" + base64.StdEncoding.EncodeToString([]byte(put(where)+"-and-some-length"))
		}
		current, previous := signing("signing in a variable"), signing("signing in a file")
		t.Setenv("TEST_SIGNING", current)
		t.Setenv("SEALANE_SECRET_TEST", put("header in a variable"))
		clusterKey, dir := secret.NewKey(), t.TempDir()
		plant["cluster key"] = strings.TrimSpace(clusterKey)[13:]
		ring, err := secret.Parse([]byte(clusterKey))
		t.Must(err)
		sealed, err := ring.Seal("default", "Bearer "+put("header encrypted"))
		t.Must(err)
		for name, text := range map[string]string{"keys": clusterKey, "previous": previous} {
			t.Must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		data := t.TempDir()
		s := openSecured(t, slog.New(slog.NewJSONHandler(said, &slog.HandlerOptions{Level: slog.LevelDebug})), func(cfg *server.Config) {
			cfg.InMemory, cfg.DataDir, cfg.ClusterKey = false, data, filepath.Join(dir, "keys")
		})
		for name, k := range s.keys {
			plant["api key of "+name] = k.Text[15:]
		}
		key, err := os.ReadFile(s.Path("node.key"))
		t.Must(err)
		plant["node's key"] = strings.Split(string(key), "\n")[1]

		r, b := newReceiver(t), s.as(t, "all")
		b.http.Transport = &listening{b.http.Transport, said}
		definition := func(url, more string) string {
			return fmt.Sprintf(`{"uncertainty":{"on_uncertain":"hold","probe":{"url":%q,"found":[299],"absent":[404]}},`+more+`"http":{"url":%q,"headers":{"X-Tenant":"canary-that-may-be-seen"},"secret_headers":{"Authorization":{"encrypted":%q},"X-Api-Key":{"env":"SEALANE_SECRET_TEST"}},
			"signing":{"standard_webhooks":{"secret":{"env":"TEST_SIGNING"},"previous_secret":{"file":%q}}}}}`, url+"?probe={webhook_id}", url, sealed, filepath.Join(dir, "previous"))
		}
		var sent []string
		for _, d := range [][3]string{
			{"ok", r.URL + "/ok"}, {"refuse", r.URL + "/refuse", `"dead_letter":{"export":{"destination":"ok"}},`}, {"drop", r.URL + "/drop"}, {"echo", echo(t)},
		} {
			name := d[0]
			if code, answer := b.call(t, "PUT", "/v1/destinations/"+name, definition(d[1], d[2])); code != http.StatusOK {
				t.Fatalf("%s: %d %v", name, code, answer)
			}
			sent = append(sent, b.submit(t, &sealanev1.SubmitRequest{Destination: name, Payload: []byte("x")}).GetMessageId())
		}
		testwait.Until(t, "every attempt has ended", func() bool {
			for _, id := range sent {
				m := b.get(t, id)
				if g := m.GetGenerations(); m.GetState() == sealanev1.GenerationState_SCHEDULED || len(g) == 0 || len(g[0].GetAttempts()) == 0 || g[0].GetAttempts()[0].GetOutcome() == nil {
					return false
				}
			}
			return true
		})
		testwait.Until(t, "both unknown attempts were asked about", func() bool {
			_, answer := b.call(t, "GET", "/v1/uncertainAttempts", "")
			asked := 0
			for _, one := range answer["uncertain_attempts"].([]any) {
				if one.(map[string]any)["last_probe"] != nil {
					asked++
				}
			}
			return asked == 2
		})
		testwait.Until(t, "the dead letter was exported", func() bool {
			_, raw := b.raw(t, "GET", "/v1/deadLetters", nil)
			return bytes.Contains(raw, []byte(`"PUBLISHED"`))
		})
		checkReceived(t, r.requests(), plant, current, previous)
		mistakes(t, b, put)
		for _, path := range []string{
			"/v1/destinations", "/v1/destinations/ok", "/v1/messages", "/v1/deadLetters", "/v1/uncertainAttempts", "/v1/lanes", "/v1/cluster", "/v1/operations", "/metrics",
			"/openapi.json", "/healthz", "/readyz", "/v1/messages/" + sent[0], "/v1/messages/" + sent[1], "/v1/messages/" + sent[2], "/v1/messages/" + sent[3],
		} {
			b.raw(t, "GET", path, nil)
		}
		t.Must(s.Close(t.Context()))
		readAll(t, data, said)
		for where, text := range plant {
			if found := said.find(text); found != nil {
				t.Errorf("%s is told by %v", where, found)
			}
		}
		if found := said.find("canary-that-may-be-seen"); len(found) < 2 {
			t.Errorf("what is no secret was found in %v only: the search proves nothing", found)
		}
	})
}

// checkReceived verifies that the secrets were used, since otherwise the search would pass trivially. Both active
// secrets sign, and the Standard Webhooks library accepts either.
func checkReceived(t *testnode.T, seen []received, plant map[string]string, secrets ...string) {
	t.Helper()
	if len(seen) < 3 {
		t.Fatalf("the receiver saw %d requests", len(seen))
	}
	for _, q := range seen {
		if q.header.Get("Authorization") != "Bearer "+plant["header encrypted"] || q.header.Get("X-Api-Key") != plant["header in a variable"] {
			t.Errorf("%s was sent %v", q.path, q.header)
		}
		if q.id == "" {
			continue // a probe, which is not signed
		}
		for _, one := range secrets {
			w, err := standardwebhooks.NewWebhook(one)
			t.Must(err)
			if err := w.Verify(q.body, q.header); err != nil {
				t.Errorf("%s: %v", q.path, err)
			}
		}
	}
}

// mistakes makes a common user error: a secret where its reference belongs.
func mistakes(t *testnode.T, b *bench, put func(string) string) {
	t.Helper()
	for _, body := range []string{
		`{"http":{"url":"http://127.0.0.1/","headers":{"Authorization":"` + put("literal header") + `"}}}`,
		`{"http":{"url":"http://127.0.0.1/","secret_headers":{"X-Key":"` + put("header without reference") + `"}}}`,
		`{"http":{"url":"http://127.0.0.1/","secret_headers":{"X-Key":{"encrypted":"` + put("not encrypted") + `"}}}}`,
		`{"http":{"url":"http://127.0.0.1/","signing":{"standard_webhooks":{"secret":"whsec_` + put("signing without reference") + `"}}}}`,
		`{"http":{"url":"http://127.0.0.1/","signing":{"standard_webhooks":{"secret":{"env":"` + put("value for a variable") + `"}}}}}`,
		`{"http":{"url":"http://127.0.0.1/","signing":{"standard_webhooks":{"secret":{"file":"` + put("value for a file") + `"}}}}}`,
		`{"http":{"url":"http://user:` + put("password in a URL") + `@127.0.0.1/"}}`,
	} {
		if code, _ := b.raw(t, "PUT", "/v1/destinations/mistake", strings.NewReader(body)); code != http.StatusBadRequest {
			t.Errorf("%s: %d", body, code)
		}
	}
	b.raw(t, "GET", "/v1/messages", nil, "Authorization", "Bearer "+put("wrong key"))
}

// listening is a RoundTripper that records every response.
type listening struct {
	http.RoundTripper
	said *outputs
}

func (l *listening) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	resp.Body = &copied{resp.Body, l.said}
	l.said.add("api", fmt.Append(nil, resp.Header))
	return resp, nil
}

func (l *listening) CloseIdleConnections() {
	l.RoundTripper.(interface{ CloseIdleConnections() }).CloseIdleConnections()
}

type copied struct {
	body io.ReadCloser
	said *outputs
}

func (c *copied) Read(b []byte) (int, error) {
	n, err := c.body.Read(b)
	c.said.add("api", b[:n])
	return n, err
}

func (c *copied) Close() error { return c.body.Close() }

func readAll(t *testnode.T, dir string, said *outputs) {
	t.Helper()
	for _, contents := range testfile.ReadAll(t, dir) {
		said.add("data directory", []byte(contents))
	}
}
