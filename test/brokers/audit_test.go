package brokers

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/test/support/audit"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// auditMessages is enough for each kind of broken connection to occur in a kill audit.
const auditMessages = 2000

// TestKillAudit sends with the default policies while connections break and the node is killed, then compares the broker's
// contents with the ledger.
func TestKillAudit(t *testing.T) {
	eachBroker(t, false, func(t *testing.T, b *broker) {
		k := startKillAudit(t, b)
		k.kills(testscale.Pick(auditMessages, 20_000))
		k.finish()
	})
}

// auditedNode is a node that keeps its submits to the destination d for an audit.
type auditedNode struct {
	*node
	submitted []audit.Submitted
}

// submitNumbered submits further messages through one stream. They are numbered from 0 over all calls.
func (n *auditedNode) submitNumbered(count int, message func(number int) client.Message) {
	first, began := len(n.submitted), time.Now()
	ids := n.submitMany(count, func(i int) client.Message {
		m := message(first + i)
		m.Destination, m.IdempotencyKey = "d", fmt.Sprint(first+i)
		n.submitted = append(n.submitted, audit.Submitted{
			Key: m.IdempotencyKey, Destination: m.Destination, OrderingKey: m.OrderingKey, Payload: sha256.Sum256(m.Payload),
			Began: began, Sequence: uint64(first + 1), Item: i,
		})
		return m
	})
	for i, id := range ids {
		n.submitted[first+i].MessageID, n.submitted[first+i].Ended = id, time.Now()
	}
}

// compare audits the ledger against what a broker has stored. Every message must be delivered, or in the other state.
func (n *auditedNode) compare(stored []record, other sealanev1.GenerationState_Value) *audit.Report {
	n.t.Helper()
	evidence := audit.Record{Submitted: n.submitted, Broker: true, Derived: &audit.Derived{}}
	for _, r := range stored {
		evidence.Requests = append(evidence.Requests, audit.Request{
			ID: r.headers[endpoint.IDHeader], Attempt: uint32(must(strconv.Atoi(r.headers["sealane-attempt"]))),
			Payload: sha256.Sum256(r.payload), Took: true, Place: r.where,
		})
	}
	report := must(audit.Run(n.t.Context(), evidence, n.Query()))
	n.t.Logf("the audit:\n%s", report)
	if report.Failed() {
		n.t.Error("the audit has failed")
	}
	if report.States["DELIVERED"]+report.States[other.String()] != report.Messages {
		n.t.Errorf("some messages are neither DELIVERED nor %s", other)
	}
	return report
}

type killAudit struct {
	auditedNode
	broker *broker
	proxy  *proxy
	faults int64
}

func startKillAudit(t *testing.T, b *broker) *killAudit {
	p := newProxy(t, b)
	k := &killAudit{node: startNode(t, p), broker: b, proxy: p}
	k.apply("d", b, "", "")
	return k
}

func (k *killAudit) flaky(seen int64) fault {
	const faultEvery = 400
	if seen < (k.faults+1)*faultEvery {
		return pass
	}
	k.faults++
	return []fault{dropResponse, dropRequest, dropResponse}[k.faults%3]
}

func (k *killAudit) submit(count int) {
	k.submitNumbered(count, func(number int) client.Message {
		return client.Message{Payload: fmt.Append(nil, "payload ", number)}
	})
}

// strand submits messages, and returns once some are in flight without hope of a response.
func (k *killAudit) strand(f fault) {
	var inFlight atomic.Bool
	k.proxy.script(func(int64) fault { inFlight.Store(true); return f })
	k.submit(50)
	testwait.Until(k.t, "requests are in flight", inFlight.Load)
}

func (k *killAudit) kills(total int) {
	const kills = 2
	for range kills {
		k.proxy.script(k.flaky)
		k.submit(total/(kills+1) - 50)
		testwait.Until(k.t, "most are sent", func() bool { return k.proxy.seen.Load() >= int64(len(k.submitted))*9/10 })
		k.strand(mute)
		k.process.Kill()
		k.proxy.script(k.flaky)
		k.start()
	}
	k.submit(total - len(k.submitted))
}

// through lets something happen to the servers twice: while messages flow, and while requests are lost on their way.
func (k *killAudit) through(happen func()) {
	k.drained("d")
	k.submit(300)
	happen()
	k.drained("d")
	k.strand(swallow)
	k.proxy.script(k.flaky)
	happen()
	k.proxy.disconnect("")
	k.drained("d")
}

// settleLimit allows for the pace of probes. At full scale, a gRPC lane needs up to two minutes to ask about all unknown
// attempts. A probe whose connection breaks is then repeated only after as long again.
var settleLimit = testscale.Pick(testwait.Limit, 6*time.Minute)

func (k *killAudit) finish() {
	b := k.broker
	ctx, cancel := context.WithTimeout(k.t.Context(), settleLimit)
	defer cancel()
	err := testwait.Poll(ctx, func() error {
		_, err := k.checkLane("d", func(l *sealanev1.Lane) bool {
			return l.GetPending() == 0 ||
				b.kind == "kafka" && l.GetPending() == l.GetUncertain() && l.GetKept().GetDelivered() >= uint64(len(b.records()))
		})
		return err
	})
	if err != nil {
		k.t.Fatalf("messages are unsettled after %s: %v", settleLimit, err)
	}
	report := k.compare(b.records(), sealanev1.GenerationState_UNCERTAIN)
	sent := report.Attempts
	for _, n := range report.NotSentBy {
		sent -= n
	}
	if requests := int(k.proxy.seen.Load()); requests > sent {
		k.t.Errorf("the proxy saw %d requests, and the ledger has %d", requests, sent)
	}
	if report.Rules["PROBE_FOUND"]+report.Rules["NATS_J2"] == 0 {
		k.t.Error("no unknown attempt turned out to be stored: the run proves nothing")
	}
}
