package outboxrelay

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/catalog"
)

const (
	// safeWindow is shorter than every idempotency window, with a margin for clock skew.
	safeWindow = catalog.MinIdempotencyWindow * 3 / 4
	// beyondWindow is longer than every idempotency window.
	beyondWindow = catalog.MaxRetention + 24*time.Hour
)

// publishRuns sends runs (consecutive rows of one ordering key) in rounds, to preserve the order within each run. The
// first round sends the first row of every run, and each further round the next row of the runs whose last row has
// ended. No round after the first begins past the deadline. It reports whether a round was slow.
func (r *Relay) publishRuns(ctx context.Context, f form, runs [][]*row, deadline time.Time) (slow bool) {
	for len(runs) > 0 && ctx.Err() == nil {
		// A node of release 0.14 is sent no part of a call that has versions, so those rows get a call of their own.
		var plain, versioned, changes []*row
		for _, run := range runs {
			switch first := run[0]; {
			case first.Stream == "" && first.Destination == "":
				changes = append(changes, first)
			case len(first.Versions) > 0:
				versioned = append(versioned, first)
			default:
				plain = append(plain, first)
			}
		}
		start := time.Now()
		r.change(ctx, f, changes)
		r.publish(ctx, plain)
		r.publish(ctx, versioned)
		slow = slow || time.Since(start) > slowCall
		var rest [][]*row
		for _, run := range runs {
			if len(run) > 1 && run[0].result.ends() && time.Now().Before(deadline) {
				rest = append(rest, run[1:])
			}
		}
		runs = rest
	}
	return slow
}

// publish sends rows and sets the result of each. Unless a row is flagged as a possible duplicate, its submit_by lies
// within the idempotency window of its first try. Sealane itself then refuses the row if it could be a duplicate,
// however long the request was delayed.
//
// The submitter role cannot read a target's idempotency window. So for a row that is too old for safeWindow, the relay
// sends a submit_by beyond every window, and learns the real window from the refusal.
func (r *Relay) publish(ctx context.Context, rows []*row) {
	for _, row := range rows {
		switch {
		case row.PossibleDuplicate:
		case row.SinceFirstTry < safeWindow-callTimeout:
			row.submitBy = new(row.firstTry.Add(safeWindow))
		default:
			row.submitBy = new(time.Now().Add(beyondWindow))
		}
	}
	old := r.send(ctx, rows, func(row *row, e *client.Error) bool {
		window, err := time.ParseDuration(e.Metadata["idempotency_window"])
		row.submitBy = new(row.firstTry.Add(window))
		return err == nil
	})
	// Resend the old rows with the real window. Those for which even that has passed are flagged as possible
	// duplicates, and then sent without a submit_by.
	tooOld := r.send(ctx, old, func(row *row, e *client.Error) bool {
		row.submitBy = nil
		return e.Reason == "SUBMIT_BY_PASSED"
	})
	if len(tooOld) == 0 {
		return
	}
	flagged, err := r.db.flag(ctx, tooOld)
	if r.databaseFailed(ctx, err) || len(flagged) == 0 {
		return
	}
	r.metrics.flagged.Add(float64(len(flagged)))
	r.metrics.flaggedAt.Store(new(time.Now()))
	r.log.Warn("outbox rows are retried past the idempotency window and may be duplicates",
		"rows", len(flagged), "first", flagged[0].ID)
	r.send(ctx, flagged, nil)
}

// send makes one batch call and stores each row's result in the row. It returns the refused rows for which resend
// returns true.
func (r *Relay) send(ctx context.Context, rows []*row, resend func(*row, *client.Error) bool) (picked []*row) {
	if len(rows) == 0 {
		return nil
	}
	answers, err := r.cluster.call(ctx, rows)
	for i, row := range rows {
		if err != nil { // the whole call failed, which is no reason to park any row
			row.result = failed
			row.detail = describe(err)
			row.notAccepted = notAccepted(err)
			continue
		}
		if answers[i].id != "" {
			row.result = published
			row.detail = answers[i].id
			row.eventID = answers[i].eventID
			row.notAccepted = false
			continue
		}
		row.result = failed
		row.detail = describe(answers[i].err)
		row.notAccepted = notAccepted(answers[i].err)
		if e, ok := client.AsError(answers[i].err); ok {
			row.result = row.judge(e)
			if row.result == failed && resend != nil && resend(row, e) {
				picked = append(picked, row)
			}
		}
	}
	return picked
}

// judge returns the result of a row that Sealane has refused. A refusal that will recur until somebody changes the row
// or its target parks the row. Unknown errors do not, nor do those about capacity, leadership, credentials or the
// cluster's version.
func (r *row) judge(e *client.Error) result {
	outcome := failed
	switch e.Reason {
	case "NAMESPACE_DELETED":
		return dropped
	case "ALREADY_TERMINAL":
		return cancelled
	case "NAMESPACE_NOT_FOUND":
		if e.Metadata["deleted"] != "" {
			return late
		}
		outcome = absent
	case "DESTINATION_NOT_FOUND", "STREAM_NOT_FOUND", "LANE_CLOSED":
		// A customer's targets are created after its namespace, and deleted before it.
		outcome = parked
		if r.Named {
			outcome = absent
		}
	case "IDEMPOTENCY_CONFLICT", "SWITCHED_OFF":
		outcome = parked
	default:
		if e.Code == codes.InvalidArgument && e.Field != "submit_by" { // submit_by comes from the relay, not the row
			outcome = parked
		}
		if outcome == parked && e.Field == "lost_id" {
			r.LostID = new(released)
		}
	}
	// After another failure the row is sent again, which tells whether an earlier try was accepted in time.
	if outcome != failed && r.ExpireAt != nil && time.Now().After(*r.ExpireAt) {
		return expired
	}
	return outcome
}

func notAccepted(err error) bool {
	e, ok := client.AsError(err)
	return ok && (e.Acceptance == sealanev1.Acceptance_NOT_ACCEPTED || e.Reason == "UPGRADE_REQUIRED")
}

func describe(err error) string {
	e, ok := client.AsError(err)
	switch {
	case ok && e.Metadata["suspended"] != "":
		return suspendedPrefix + e.Error()
	case ok:
		return e.Error()
	}
	return fmt.Sprint(err)
}
