package brokers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/test/support/testwait"
)

// kafkaRun is a node that delivers numbered messages with ordering keys to a topic. Its destination is named d.
type kafkaRun struct {
	auditedNode
	topic *kafkaTopic
}

// orderingKeys is how many keys the messages of a run take turns with.
const orderingKeys = 64

// startKafkaRun uses the default policies. target holds further fields of the Kafka target, and p may be nil.
func startKafkaRun(t *testing.T, k *kafkaTopic, p *proxy, target string) *kafkaRun {
	r := &kafkaRun{node: startNode(t, p), topic: k}
	r.apply("d", k.broker, target, "")
	return r
}

// submit adds messages whose payload is their number, padded to a size.
func (r *kafkaRun) submit(count, size int) {
	r.submitNumbered(count, func(number int) client.Message {
		key := fmt.Sprint("key-", number%orderingKeys)
		return client.Message{OrderingKey: key, Payload: fmt.Appendf(nil, "%-*d", size, number)}
	})
}

// underLoad submits about a hundred messages a second while something happens.
func (r *kafkaRun) underLoad(happen func()) {
	r.submit(orderingKeys, 0)
	r.drained("d")
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			r.submit(2, 0)
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	defer func() {
		close(stop)
		<-stopped
	}()
	happen()
}

func (r *kafkaRun) lane() *sealanev1.Lane {
	return must(r.checkLane("d", func(*sealanev1.Lane) bool { return true }))
}

// awaitProgress waits until further messages are delivered.
func (r *kafkaRun) awaitProgress(count uint64) {
	r.t.Helper()
	want := r.lane().GetKept().GetDelivered() + count
	r.awaitLane("d", "further deliveries", func(l *sealanev1.Lane) bool { return l.GetKept().GetDelivered() >= want })
}

func (r *kafkaRun) uncertain() *sealanev1.ListUncertainAttemptsResponse {
	return must(r.Query().ListUncertainAttempts(r.t.Context(), nil))
}

// awaitUncertain waits until the list of uncertain attempts has a text, which can be part of a probe's result.
func (r *kafkaRun) awaitUncertain(text string) {
	r.t.Helper()
	testwait.NoError(r.t, "an uncertain attempt with "+text, func() error {
		if list := r.uncertain().String(); !strings.Contains(list, text) {
			return fmt.Errorf("the list is %s", list)
		}
		return nil
	})
}

// settle waits until no message is pending. Like an operator, it resolves the attempts that got no response and whose
// records are not in the topic, and returns how many there were. Every other attempt must be settled by a probe.
func (r *kafkaRun) settle() (resolved int) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 2*testwait.Limit)
	defer cancel()
	err := testwait.Poll(ctx, func() error {
		l := r.lane()
		if l.GetPending() == 0 {
			return nil
		}
		if l.GetPending() == l.GetUncertain()+l.GetBehindUncertain() {
			resolved += r.resolveLost()
		}
		return fmt.Errorf("the lane is %v, with %v", l, r.uncertain())
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return resolved
}

func (r *kafkaRun) resolveLost() (resolved int) {
	attempts := r.uncertain().GetUncertainAttempts()
	records := r.topic.records()
	for _, a := range attempts {
		isCopy := func(c record) bool { return c.headers[endpoint.IDHeader] == a.GetMessageId()+"-1" }
		if strings.Contains(a.String(), "may still arrive") && !slices.ContainsFunc(records, isCopy) {
			r.process.CLI("uncertain", "resolve", a.GetMessageId(), "--verdict", "not-published", "--reason", "not in the topic", "--wait")
			resolved++
		}
	}
	return resolved
}

// tally counts attempts by the rule of their outcome and of its resolution. It also has the keys below.
type tally map[string]int

const (
	unknownAttempts = "unknown"
	deadLetters     = "dead letters"
	byOperator      = "resolved by an operator"
)

// audit settles the run, and compares the ledger with the topic.
func (r *kafkaRun) audit() tally {
	r.t.Helper()
	resolved := r.settle()
	report := r.compare(r.topic.records(), sealanev1.GenerationState_DEAD_LETTERED)
	if report.Credited > 0 {
		r.t.Error("an attempt is PUBLISHED although another one is stored")
	}
	counts := tally(report.Rules)
	counts[byOperator], counts[deadLetters] = resolved, report.States["DEAD_LETTERED"]
	for _, n := range report.UnknownBy {
		counts[unknownAttempts] += n
	}
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}

// want checks that something was counted at least once for each of the keys some, and never for each of the keys none.
func (counts tally) want(t *testing.T, some []string, none ...string) {
	t.Helper()
	for _, key := range some {
		if counts[key] == 0 {
			t.Errorf("want some %s", key)
		}
	}
	for _, key := range none {
		if counts[key] > 0 {
			t.Errorf("want no %s", key)
		}
	}
}
