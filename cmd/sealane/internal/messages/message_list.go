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
	var s selectors
	req := &s.req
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
	c.PreRunE = func(*cobra.Command, []string) error {
		if err := s.parse(); err != nil {
			return err
		}
		return r.Fill(req)
	}
	r.Register(c)
	s.register(a, c)
	c.Flags().BoolVar(&req.NewestFirst, "newest-first", false,
		"merge the destinations, so that the whole list is newest first")
	return c
}

// selectors holds the flags that select messages, for a listing and for a cancellation.
type selectors struct {
	req      sealanev1.ListMessagesRequest
	state    string
	accepted cli.Period
}

func (s *selectors) register(a *cli.App, c *cobra.Command) {
	f, req := c.Flags(), &s.req
	f.StringVar(&req.Destination, "destination", "", "only those of this destination")
	f.StringVar(&req.Subscription, "subscription", "", "only those that this consumer group or push subscription made")
	f.StringVar(&s.state, "state", "",
		"only in this state: SCHEDULED, IN_FLIGHT, RETRY_WAIT, UNCERTAIN, DELIVERED, DEAD_LETTERED, CANCELLED, EXPIRED")
	f.StringVar(&req.IdempotencyKey, "idempotency-key", "",
		"only those submitted with this key, or pushed from an entry that was published with it")
	f.StringVar(&req.EventId, "event-id", "", "only those of this event, as a publish returned it or a receiver saw it")
	f.StringVar(&req.EventType, "event-type", "", "only of this event type, or of a prefix such as order.*")
	f.StringVar(&req.Attribute, "attribute", "", "only those with this attribute, such as user=42")
	s.accepted.Register(a, c, "accepted")
	a.BoundFlags(c, "attempted", &req.AttemptedAfter, &req.AttemptedBefore)
	f.BoolVar(&req.AttemptFailed, "attempt-failed", false,
		"only those with an attempt that failed or had an unknown outcome, even if they were delivered later")
}

// parse puts the state and the period into the request.
func (s *selectors) parse() (err error) {
	if s.req.State, err = stateFlag(s.state); err != nil {
		return err
	}
	s.req.AcceptedAfter, s.req.AcceptedBefore, err = s.accepted.Bounds("accepted")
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
