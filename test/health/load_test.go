package health

import (
	"encoding/base64"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/test/support/testreceiver"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	shards = 16
	// unread is the number of entries that wait in a stream with a retention of a day.
	unread = 40
)

// load submits signed webhooks for every shard, and keeps what an audit needs.
type load struct {
	*cluster
	destinations [shards]string
	receiver     *testreceiver.Receiver
	stop         chan struct{}
	working      sync.WaitGroup

	mu       sync.Mutex
	messages []*message
}

// message is one submit.
type message struct {
	payload, id, through string
	began, answered      time.Time
	notBefore            time.Time
	err                  error
}

// newLoad defines a destination on each shard, on receivers under two host names, and fills a stream.
func newLoad(c *cluster) *load {
	l := &load{cluster: c, receiver: testreceiver.Start(c.t, nil)}
	urls := []string{l.receiver.URL, strings.Replace(l.receiver.URL, "127.0.0.1", "localhost", 1)}
	for i, found := 0, 0; found < shards; i++ {
		name := fmt.Sprint("d", i)
		if shard := catalog.ShardOf(catalog.DefaultNamespace, name, 0, shards); l.destinations[shard] == "" {
			l.destinations[shard] = name
			definition := fmt.Sprintf(`{"http":{"url":%q,"signing":{"standard_webhooks":{"secret":{"generate":true}}}}}`, urls[shard/3%2])
			c.t.Must(c.call("n1", "PUT", "/v1/destinations/"+name, definition, nil))
			found++
		}
	}
	for i := range 4 {
		c.t.Must(c.call("n1", "PUT", fmt.Sprint("/v1/streams/kept", i), `{"retention_max_age":"86400s"}`, nil))
	}
	for i := range unread {
		c.t.Must(c.call("n1", "POST", "/v1/entries", fmt.Sprintf(`{"stream":"kept%d","payload":"eA=="}`, i%4), nil))
	}
	return l
}

// submit sends one message with a deadline, as the clients do.
func (l *load) submit(through string, shard int, delay time.Duration) *message {
	m := &message{through: through, began: time.Now(), notBefore: time.Now().Add(delay)}
	l.mu.Lock()
	m.payload = fmt.Sprint("message ", len(l.messages))
	l.messages = append(l.messages, m)
	l.mu.Unlock()
	body := fmt.Sprintf(`{"destination":%q,"payload":%q,"idempotency_key":%q,"submit_by":%q`, l.destinations[shard],
		base64.StdEncoding.EncodeToString([]byte(m.payload)), m.payload, m.began.Add(time.Minute).Format(time.RFC3339Nano))
	if delay > 0 {
		body += fmt.Sprintf(`,"deliver_at":%q`, m.notBefore.Format(time.RFC3339Nano))
	}
	out := &sealanev1.SubmitResponse{}
	m.err = l.call(through, "POST", "/v1/messages", body+"}", out)
	m.id, m.answered = out.GetMessageId(), time.Now()
	return m
}

// start submits for each shard every four seconds, through the given nodes in turn. Every fifth message is for later.
func (l *load) start(through ...string) {
	l.stop = make(chan struct{})
	l.t.Cleanup(l.end)
	l.working.Go(func() {
		tick := time.NewTicker(4 * time.Second / shards)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-tick.C:
			case <-l.stop:
				return
			}
			var delay time.Duration
			if i%5 == 0 {
				delay = 10 * time.Second
			}
			l.working.Go(func() { l.submit(through[(i+i/shards)%len(through)], i%shards, delay) })
		}
	})
}

func (l *load) end() {
	select {
	case <-l.stop:
	default:
		close(l.stop)
	}
	l.working.Wait()
}

// acceptedAgain returns how long after a moment a submit last failed or took a second or more.
func (l *load) acceptedAgain(since time.Time) (after time.Duration) {
	for _, m := range l.messages {
		if m.err != nil {
			after = max(after, m.began.Sub(since))
		} else if m.answered.Sub(m.began) >= time.Second {
			after = max(after, m.answered.Sub(since))
		}
	}
	return after
}

// audit checks every acknowledged message and the stream. It returns the longest that a message waited after the later of
// its time and a moment, and how many are held UNCERTAIN.
func (l *load) audit(since time.Time) (longest time.Duration, uncertain int) {
	l.t.Helper()
	l.within(time.Now(), 3*time.Minute, "every message is settled", func() error {
		for _, m := range l.messages {
			if m.err == nil && len(l.arrivals(m)) == 0 && !l.isUncertain(m) {
				return fmt.Errorf("%s, %s, has not arrived", m.payload, m.id)
			}
		}
		return nil
	})
	for _, m := range l.messages {
		switch at := l.arrivals(m); {
		case m.err != nil && strings.Contains(m.err.Error(), "SUBMIT_BY_PASSED"):
			l.t.Errorf("%s was refused for its deadline: %v", m.payload, m.err)
		case len(at) > 1:
			l.t.Errorf("%s arrived %d times", m.payload, len(at))
		case len(at) == 1 && at[0].At.Before(m.notBefore):
			l.t.Errorf("%s arrived %s early", m.payload, m.notBefore.Sub(at[0].At))
		case len(at) == 1:
			longest = max(longest, min(at[0].At.Sub(m.notBefore), at[0].At.Sub(since)))
		}
	}
	held := &sealanev1.ListUncertainAttemptsResponse{}
	l.t.Must(l.call("n1", "GET", "/v1/uncertainAttempts", "", held))
	if kept := l.kept(); kept != unread {
		l.t.Errorf("the streams keep %d of %d entries", kept, unread)
	}
	return longest, len(held.GetUncertainAttempts())
}

func (l *load) kept() (entries uint64) {
	for i := range 4 {
		s := &sealanev1.Stream{}
		l.t.Must(l.call("n1", "GET", fmt.Sprint("/v1/streams/kept", i), "", s))
		entries += s.GetLength()
	}
	return entries
}

func (l *load) arrivals(m *message) []testreceiver.Request {
	return l.receiver.Matching(testreceiver.Carrying(m.payload))
}

func (l *load) isUncertain(m *message) bool {
	text, err := l.text("n1", "GET", "/v1/messages/"+m.id, "")
	return err == nil && strings.Contains(text, `"UNCERTAIN"`)
}
