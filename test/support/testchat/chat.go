// Package testchat stands in for the incoming webhooks of Slack, Teams and Discord. Each follows its service's
// documentation: it refuses what the service refuses, and records what a reader of the channel would see.
//
// It shares no code with the product. Read chat.go first; services.go has the rules of each service, with their sources.
package testchat

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testwait"
)

// Services are the names that Start takes, beside Connector.
var Services = []string{"slack", "teams", "discord"}

// Connector names the older kind of webhook in Teams.
const Connector = "teams connector"

// Post is a message in the channel.
type Post struct {
	Text     string   // without the escapes
	Mentions []string // those that the service would show as mentions
	Links    []string // the targets of links that have a label
	Header   http.Header
	Body     []byte
	At       time.Time
}

// State is the condition of a webhook.
type State int

// The states. A service that lacks one answers as for Deleted.
const (
	Working    State = iota
	Deleted          // the webhook was removed
	Archived         // Slack: the channel was archived
	Prohibited       // Slack: an admin has restricted posting
	TurnedOff        // Teams: the workflow is turned off
	Unsaved          // Discord: the service fails to save messages
	Forum            // Discord: the channel is a forum
)

// Channel is a channel with one webhook. It is an http.Handler.
type Channel struct {
	// URL is the webhook's, with a path and a query in the service's form.
	URL string

	service service
	mu      sync.Mutex
	state   State
	posts   []Post
	refused []int
	lost    int
}

// Token is the credential in each webhook's URL.
const Token = "x7Kq2mZp9Lw4Vb8Rt3Yc6Hn1"

// Start serves a channel of a service until the test ends. A testnode.T serves it on its own network.
func Start(t testing.TB, name string) *Channel {
	t.Helper()
	s, known := services[name]
	if !known {
		t.Fatalf("there is no chat service %q", name)
	}
	c := &Channel{service: s}
	var server *httptest.Server
	if network, ok := t.(interface {
		NewServer(http.Handler) *httptest.Server
	}); ok {
		server = network.NewServer(c)
	} else {
		server = httptest.NewServer(c)
		t.Cleanup(server.Close)
	}
	c.URL = server.URL + s.path + s.query
	return c
}

func (c *Channel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	q := request{Request: r, body: body, state: c.state, wait: c.wait()}
	if discordVersion.ReplaceAllString(r.URL.Path, "/api/") != c.service.path {
		q.state = Deleted
	}
	a := c.service.answer(q)
	switch {
	case a.status >= 300:
		c.refused = append(c.refused, a.status)
	case a.post == nil:
		c.lost++
	default:
		a.post.Header = r.Header
		a.post.Body = body
		a.post.At = time.Now()
		c.posts = append(c.posts, *a.post)
	}
	if a.retryAfter != "" {
		w.Header().Set("Retry-After", a.retryAfter)
	}
	w.WriteHeader(a.status)
	_, _ = io.WriteString(w, a.body) // the sender may be gone
}

// wait returns how long the service's rate limits forbid another post.
func (c *Channel) wait() (wait time.Duration) {
	for _, limit := range c.service.limits {
		if n := len(c.posts); n >= limit.posts {
			wait = max(wait, limit.per-time.Since(c.posts[n-limit.posts].At))
		}
	}
	return wait
}

// Set changes the condition of the webhook.
func (c *Channel) Set(state State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = state
}

// Posts returns the messages so far, oldest first.
func (c *Channel) Posts() []Post {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.posts)
}

// Refused returns the statuses of the requests that were refused.
func (c *Channel) Refused() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.refused)
}

// Lost returns how many requests got a 2xx and were not posted.
func (c *Channel) Lost() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lost
}

// Await waits until the channel has at least n messages, and returns them all.
func (c *Channel) Await(t testing.TB, n int) (posts []Post) {
	t.Helper()
	testwait.NoError(t, "messages in the channel", func() error {
		if posts = c.Posts(); len(posts) < n {
			return fmt.Errorf("it has %d of %d; refused: %v, lost: %d", len(posts), n, c.Refused(), c.Lost())
		}
		return nil
	})
	return posts
}
