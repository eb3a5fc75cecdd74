package demo

import (
	"context"
	"fmt"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/phrase/failure"
)

// delivered is the scene in which three messages are delivered at their first attempt.
func (d *demo) delivered(ctx context.Context) error {
	ids := make([]string, 3)
	for i := range ids {
		id, err := d.submit(ctx, orders, fmt.Sprintf(`{"order": %d}`, i+1))
		if err != nil {
			return err
		}
		ids[i] = id
	}
	d.out.tell("3 orders submitted. Each was acknowledged only after it was on disk.")
	for _, id := range ids {
		m, err := d.await(ctx, id, sealanev1.GenerationState_DELIVERED)
		if err != nil {
			return err
		}
		d.out.tell("%s  %s: the receiver answered %d", short(id), m.GetState(), status(attempts(m)[0]))
	}
	return nil
}

// retried is the scene in which the receiver answers 503 with Retry-After, and then 200.
func (d *demo) retried(ctx context.Context) error {
	id, m, err := d.submitUntil(ctx, stock, `{"item": "anchor", "left": 3}`, sealanev1.GenerationState_DELIVERED)
	if err != nil {
		return err
	}
	list := attempts(m)
	if len(list) < 2 {
		return fmt.Errorf("%s was delivered by attempt 1, and should have been refused first", id)
	}
	first, last := list[0], list[len(list)-1]
	waited := last.GetAdmittedAt().AsTime().Sub(first.GetOutcome().GetRecordedAt().AsTime())
	d.out.tell("%s  attempt 1 got status %d, Retry-After %s: the receiver asks for a retry", short(id),
		status(first), first.GetOutcome().GetRetryAfter().AsDuration())
	if asked := first.GetOutcome().GetRetryAfter().AsDuration(); waited < asked {
		return fmt.Errorf("%s was tried again after %s, before the %s that the receiver asked for", id, waited, asked)
	}
	d.out.tell("%s  attempt %d came %s later and got status %d: %s", short(id), last.GetNumber(),
		waited.Round(time.Millisecond), status(last), m.GetState())
	return nil
}

// deadLettered is the scene in which the receiver answers 422, which makes the message a dead letter.
func (d *demo) deadLettered(ctx context.Context) error {
	id, m, err := d.submitUntil(ctx, invoices, `{"invoice": "without a customer"}`,
		sealanev1.GenerationState_DEAD_LETTERED)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	d.dead = id
	dead, err := d.deadLetter(ctx)
	if err != nil {
		return err
	}
	d.out.tell("%s  attempt 1 got status %d: no repetition would help", short(id), status(attempts(m)[0]))
	d.out.tell("%s  %s, because %s. It is kept, with the receiver's answer.", short(id), m.GetState(),
		failure.Reason(dead.GetReason().String()))
	return nil
}

// replayed is the scene in which the dead letter is replayed under a corrected version of its destination.
func (d *demo) replayed(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	spec := destination(invoices, d.receiver.url+"/ok")
	resp, err := d.client.Destinations().ApplyDestination(bounded,
		&sealanev1.ApplyDestinationRequest{Destination: spec})
	if err != nil {
		return err
	}
	version := resp.GetVersion()
	d.out.tell("%s  now has version %d, with another URL.", invoices, version)
	op, err := d.client.Control().CreateOperation(bounded, &sealanev1.CreateOperationRequest{
		OperationId: client.NewKey(),
		Reason:      "the URL was corrected",
		Parameters: &sealanev1.CreateOperationRequest_Replay{Replay: &sealanev1.Replay{
			Filter: &sealanev1.DeadLetterFilter{Destination: invoices},
		}},
	})
	if err != nil {
		return err
	}
	d.out.tell("An operator replays every dead letter of %s. No crash can make a replay send one twice.", invoices)
	m, err := d.await(ctx, d.dead, sealanev1.GenerationState_DELIVERED)
	if err != nil {
		return fmt.Errorf("%w; the operation was %s", err, op.GetOperation().GetState())
	}
	d.out.tell("%s  the replay got status %d: %s. Its history still shows the failure.", short(d.dead),
		status(attempts(m)[0]), m.GetState())
	return nil
}

// uncertain is the scene in which an attempt's outcome is unknown, until an operator checks the receiver and resolves
// it.
func (d *demo) uncertain(ctx context.Context) error {
	id, m, err := d.submitUntil(ctx, payments, `{"pay": 100, "currency": "EUR"}`, sealanev1.GenerationState_UNCERTAIN)
	if err != nil {
		return err
	}
	e := attempts(m)[0].GetOutcome().GetEvidence()
	d.out.tell("%s  %d bytes were sent, and %s", short(id), e.GetBytesWritten(), failure.Text(e.GetErrorClass()))
	d.out.tell("%s  %s: it may be paid or not. Sealane neither repeats it nor calls it failed.",
		short(id), m.GetState())
	seen := d.receiver.requests(paymentsPath)
	if len(seen) != 1 || seen[0].WebhookID != id {
		return fmt.Errorf("the receiver's record should hold one request for %s and holds %v", id, seen)
	}
	d.out.tell("The operator looks at the receiver: it has webhook-id %s, all %d bytes.", short(id), seen[0].Size)
	if err := d.resolve(ctx, m, "record line "+fmt.Sprint(seen[0].Sequence)+", sha256 "+seen[0].SHA256); err != nil {
		return err
	}
	if m, err = d.await(ctx, id, sealanev1.GenerationState_DELIVERED); err != nil {
		return err
	}
	r := attempts(m)[0].GetResolutions()
	if len(r) == 0 {
		return fmt.Errorf("%s was resolved, and its attempt does not say so", id)
	}
	d.out.tell("%s  %s, by the decision of %q. Its history says who decided and why.", short(id), m.GetState(),
		r[0].GetActor())
	return nil
}

func (d *demo) resolve(ctx context.Context, m *sealanev1.Message, evidence string) error {
	ctx, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	resp, err := d.client.Control().CreateOperation(ctx, &sealanev1.CreateOperationRequest{
		OperationId: client.NewKey(), Reason: "found in the receiver's record",
		Parameters: &sealanev1.CreateOperationRequest_Resolve{Resolve: &sealanev1.Resolve{
			MessageId:  m.GetId(),
			Generation: m.GetGeneration(),
			Attempt:    1,
			Verdict:    sealanev1.ResolveVerdict_PUBLISHED,
			Evidence:   evidence,
		}},
	})
	if err != nil {
		return err
	}
	if s := resp.GetOperation().GetState(); s == sealanev1.OperationState_REJECTED {
		return fmt.Errorf("the resolution was %s: %v", s, resp.GetOperation())
	}
	return nil
}

// attempts returns the attempts of a message's newest generation. If there are none it returns one empty attempt, so
// that callers can index the result.
func attempts(m *sealanev1.Message) []*sealanev1.Attempt {
	gs := m.GetGenerations()
	if len(gs) == 0 || len(gs[len(gs)-1].GetAttempts()) == 0 {
		return []*sealanev1.Attempt{{}}
	}
	return gs[len(gs)-1].GetAttempts()
}

func status(t *sealanev1.Attempt) uint32 { return t.GetOutcome().GetEvidence().GetStatus() }

// short abbreviates a message ID to its last characters, which differ most between messages.
func short(id string) string { return "msg_…" + id[max(0, len(id)-6):] }
