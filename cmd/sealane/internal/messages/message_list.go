package messages

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/failure"
)

const listHelp = `Lists messages by destination, newest first in each, or with --newest-first in one order.

--event-id and --idempotency-key show where an event went: one row for each message that was made of it.`

func messageList(a *cli.App) *cobra.Command {
	var r cli.ReadFlags
	var accepted cli.Period
	var state string
	req := &sealanev1.ListMessagesRequest{}
	page := func(
		ctx context.Context, c *client.Client, size int32, token string,
	) ([]*sealanev1.MessageSummary, string, error) {
		req.PageSize = size
		req.PageToken = token
		resp, err := c.Query().ListMessages(ctx, req)
		err = cmp.Or(err, cli.CheckReads(r.Position, resp.GetReads()...))
		return resp.GetMessages(), resp.GetNextPageToken(), err
	}
	c := cli.List[*sealanev1.MessageSummary]{
		Name: "messages", Page: page,
		Table: func(rows []*sealanev1.MessageSummary) *cli.Table { return messageTable(rows, a.Verbose) },
	}.Command(a, "List messages, or find those of an event")
	c.Long = listHelp
	c.PreRunE = func(*cobra.Command, []string) error { return completeListing(req, state, accepted, r) }
	r.Register(c)
	f := c.Flags()
	f.StringVar(&req.Destination, "destination", "", "filter by destination")
	f.StringVar(&req.Subscription, "subscription", "", "only those that this consumer group or push subscription made")
	f.StringVar(&state, "state", "",
		"only in this state: SCHEDULED, IN_FLIGHT, RETRY_WAIT, UNCERTAIN, DELIVERED, DEAD_LETTERED, CANCELLED, EXPIRED")
	f.StringVar(&req.IdempotencyKey, "idempotency-key", "",
		"only those submitted with this key, or pushed from an entry that was published with it")
	f.StringVar(&req.EventId, "event-id", "", "only those of this event, as a publish returned it or a receiver saw it")
	f.StringVar(&req.EventType, "event-type", "", "only of this event type, or of a prefix such as order.*")
	f.StringVar(&req.Attribute, "attribute", "", "only those with this attribute, such as user=42")
	f.BoolVar(&req.NewestFirst, "newest-first", false, "merge the destinations, so that the whole list is newest first")
	accepted.Register(a, c, "accepted")
	a.BoundFlags(c, "attempted", &req.AttemptedAfter, &req.AttemptedBefore)
	f.BoolVar(&req.AttemptFailed, "attempt-failed", false,
		"only those with an attempt that failed or had an unknown outcome, even if they were delivered later")
	return c
}

// completeListing parses the flags for state, consistency and period into a list request.
func completeListing(
	req *sealanev1.ListMessagesRequest, state string, accepted cli.Period, r cli.ReadFlags,
) (err error) {
	if req.State, err = stateFlag(state); err != nil {
		return err
	}
	if err := r.Fill(req); err != nil {
		return err
	}
	req.AcceptedAfter, req.AcceptedBefore, err = accepted.Bounds("accepted")
	return err
}

func messageTable(rows []*sealanev1.MessageSummary, verbose cli.Verbosity) *cli.Table {
	t := cli.NewTable("ID", "DESTINATION", "STATE", "REASON", "GEN", "ATTEMPTS", "ACCEPTED", "NEXT ATTEMPT",
		"LAST ERROR", "DELIVERED EARLIER", "EVENT TYPE", "KEY")
	for _, m := range rows {
		lastError := cmp.Or(m.GetLaneError().GetErrorClass(), m.GetLastErrorClass())
		if !verbose {
			lastError = failure.Text(lastError)
		}
		t.Add(m.GetId(), m.GetDestination(), stateName(m.GetState(), m), reason(m.GetReason()),
			cli.Number(m.GetGeneration()), cli.Number(m.GetAttempts()),
			cli.Time(m.GetAcceptedAt()), cli.Time(m.GetNextAttemptAt()), cmp.Or(lastError, "-"),
			cli.Time(m.GetEarlierDeliveryAt()), cmp.Or(m.GetEventType(), "-"), cmp.Or(m.GetIdempotencyKey(), "-"))
	}
	if !verbose {
		t.Omit("REASON", "GEN")
	}
	if !slices.ContainsFunc(rows, func(m *sealanev1.MessageSummary) bool { return m.GetEarlierDeliveryAt() != nil }) {
		t.Omit("DELIVERED EARLIER")
	}
	if !slices.ContainsFunc(rows, func(m *sealanev1.MessageSummary) bool { return m.GetEventType() != "" }) {
		t.Omit("EVENT TYPE")
	}
	return t
}
