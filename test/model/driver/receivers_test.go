package driver

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/model"
	"github.com/sealane/sealane/test/support/testreceiver"
)

// statuses has the answer of a receiver with each behaviour. One that hangs ends the connection, since Sealane treats a
// timeout alike, and every timeout would cost 15 s.
var statuses = map[model.Behaviour]int{
	model.Healthy:    http.StatusOK,
	model.Failing:    http.StatusInternalServerError,
	model.Refusing:   http.StatusUnprocessableEntity,
	model.Gone:       http.StatusGone,
	model.Throttling: http.StatusTooManyRequests,
	model.Hanging:    testreceiver.Dropped,
}

// A picky receiver fails for the events of one user, and is healthy for the others.
const picky model.Behaviour = "picky"

const pickedUser = "bob"

func answerTo(b model.Behaviour, user string) model.Behaviour {
	switch {
	case b != picky:
		return b
	case user == pickedUser:
		return model.Failing
	}
	return model.Healthy
}

// url returns the URL of a target. One server plays all hosts, and the path says for whom a request is.
func (p *play) url(host, customer, target string) string {
	return strings.Join([]string{p.receiver.URL, host, customer, target}, "/")
}

func (p *play) behaviour(host, user string) model.Behaviour {
	p.mu.Lock()
	defer p.mu.Unlock()
	return answerTo(p.behaviours[host], user)
}

func (p *play) answerWebhook(q testreceiver.Request) int {
	return statuses[p.behaviour(strings.Split(q.Path, "/")[1], q.Header.Get("Sealane-Attr-User"))]
}

// arrivals returns what the model has not been told: the new webhooks, and what the workers and the screens have seen.
func (p *play) arrivals() []input {
	for _, q := range p.receiver.Requests()[p.seen:] {
		p.seen++
		path := strings.Split(q.Path, "/")
		r := model.Request{Host: path[1], Customer: path[2], Target: path[3], User: q.Header.Get("Sealane-Attr-User")}
		r.Secrets = p.signers(q, r.Customer+"/"+r.Target)
		for behaviour, status := range statuses {
			if status == q.Answer {
				p.arrived(q.At, r, p.read(q.Body), q.Header.Get("Sealane-Attr-Event-Type"), q.Header.Get("Webhook-Id"), behaviour)
			}
		}
	}
	pending := p.pending
	p.pending = nil
	return pending
}

// signers returns the numbers of the secrets that have signed a request. A secret that nobody was given has -1.
func (p *play) signers(q testreceiver.Request, target string) (numbers [2]int) {
	for i, signature := range strings.Fields(q.Header.Get("Webhook-Signature")) {
		q.Header = q.Header.Clone()
		q.Header.Set("Webhook-Signature", signature)
		numbers[i] = slices.IndexFunc(p.secrets[target], func(secret string) bool { return q.SignedBy(secret) == nil })
		if numbers[i] >= 0 {
			numbers[i]++
		}
	}
	return numbers
}

func (p *play) arrived(at time.Time, r model.Request, content payload, eventType, id string, answer model.Behaviour) {
	r.Event = content.Event
	r.Version = content.Version
	r.Type = eventType
	if r.Version == 2 {
		r.Type, _ = strings.CutSuffix(eventType, secondVersion)
	}
	p.note("step %d, %s: %+v is answered %q", p.steps, at.Format(time.StampMilli), r, answer)
	p.pending = append(p.pending, func(w *model.World) error {
		w.Advance(at.UTC().Round(0))
		if err := w.Arrive(r, answer); err != nil {
			return fmt.Errorf("%+v has arrived, but %w", r, err)
		}
		return nil
	})
	p.identify(content.Event, id)
}

// work has the workers of every group and reader handle all that they can get.
func (p *play) work() {
	if p.behaviour(workersHost, "") == model.Away {
		return
	}
	for _, customer := range model.ByName(p.world().Customers) {
		for _, t := range model.ByName(customer.Targets) {
			for !t.Kind.Webhook() && p.platform(p.steps, customer.Name).workOnce(t) {
			}
		}
	}
}

// workOnce makes one read, and reports whether there may be more.
func (c caller) workOnce(t *model.Target) bool {
	read, err := ask[*sealanev1.ReadResponse](c, obj{"name": t.Name, "consumer": "worker", "count": 100, "timeout_ms": new(0)})
	if err != nil {
		c.note("step %d: %s cannot read: %v", c.steps, t.Name, err)
		return false // the model says if something was owed
	}
	for _, d := range read.Deliveries {
		answer := model.Healthy
		if t.Kind == model.Group {
			answer = c.behaviour(workersHost, d.Attributes["user"])
			c.settleLease(obj{"name": t.Name, "receipts": list(d.Receipt)}, answer)
		}
		r := model.Request{Host: workersHost, Customer: c.namespace, Target: t.Name, User: d.Attributes["user"]}
		r.Withdrawn = d.Withdrawn
		c.arrived(now(), r, c.readAll(d.Payload, d.Versions), d.EventType, d.EventId, answer)
	}
	if t.Kind == model.Reader {
		commit := obj{"name": t.Name, "owner_token": read.OwnerToken, "entry_ids": read.ScannedThrough, "release": true}
		must[*sealanev1.CommitResponse](c, commit)
	}
	return len(read.Deliveries) > 0
}

// settleLease answers a delivery. A worker that hangs lets its lease end, which it first shortens to save time.
func (c caller) settleLease(lease obj, answer model.Behaviour) {
	const shortLease = 100 * time.Millisecond
	var results []*sealanev1.ReceiptResult
	switch answer {
	case model.Healthy:
		results = must[*sealanev1.AckResponse](c, lease).Results
	case model.Hanging:
		lease["lease"] = shortLease
		results = must[*sealanev1.ExtendResponse](c, lease).Results
		c.pause(2 * shortLease)
	default:
		lease["permanent"] = answer == model.Refusing
		results = must[*sealanev1.NackResponse](c, lease).Results
	}
	if !results[0].Ok {
		c.fail("the worker's answer is refused: %v", results[0].Error)
	}
}
