package streams

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const statusHelp = `Shows how far subscriptions are behind. WAITING counts what will still be handed out: the entries that
a subscription is going to take, and the pending messages of a group or an endpoint. LAG counts the entries after the
cursor, filtered ones included, and OLDEST is the age of the first of them. PENDING counts a group's unsettled messages.
UNSETTLED is the age of the oldest entry that is unread, waiting or leased. "-" means that a number cannot be read. With
a name, it also shows each partition and each consumer.`

func subscriptionStatus(a *cli.App) *cobra.Command {
	var stream string
	c := &cobra.Command{
		Use: "status [NAME]", Short: "Show lag, pending messages and dead letters", Long: statusHelp,
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(names) > 1 || len(names) == 1 && stream != "" {
				return cli.Usagef("name one subscription, or select those of a stream with --stream")
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				rows, err := selectSubscriptions(ctx, c, names, stream)
				switch {
				case err != nil:
					return err
				case a.JSON():
					return cli.PrintRowsJSON(a, "subscriptions", rows, "")
				case len(rows) == 0:
					a.PrintEmpty("no subscriptions")
					return nil
				}
				addDestinationStops(ctx, c, rows)
				printLag(a, rows)
				if len(names) == 1 {
					printPositions(a.Out, rows[0])
					printConsumers(a.Out, rows[0].GetConsumers())
				}
				return nil
			})
		},
	}
	c.Flags().StringVar(&stream, "stream", "", "filter by stream")
	return c
}

// selectSubscriptions returns the named subscription, or all that match stream. It reads every page, since the totals
// must cover all subscriptions.
func selectSubscriptions(
	ctx context.Context, c *client.Client, names []string, stream string,
) (rows []*sealanev1.Subscription, err error) {
	if len(names) == 1 {
		s, err := getSubscription(ctx, c, names[0])
		return append(rows, s), err
	}
	req := &sealanev1.ListSubscriptionsRequest{Stream: stream, PageSize: cli.MaxPage}
	for {
		resp, err := c.Subscriptions().ListSubscriptions(ctx, req)
		rows = append(rows, resp.GetSubscriptions()...)
		req.PageToken = resp.GetNextPageToken()
		if err != nil || req.PageToken == "" {
			return rows, err
		}
	}
}

// addDestinationStops gives each push subscription the status of its destination, if the caller may read that.
func addDestinationStops(ctx context.Context, c *client.Client, rows []*sealanev1.Subscription) {
	pushing := map[string][]*sealanev1.Subscription{}
	req := &sealanev1.ListDestinationSummariesRequest{PageSize: cli.MaxPage}
	for _, s := range rows {
		if name := s.GetDestination(); name != "" {
			pushing[name] = append(pushing[name], s)
		}
	}
	if len(rows) == 1 {
		req.NamePrefix = rows[0].GetDestination()
	}
	for more := true; more && len(pushing) > 0; more = req.PageToken != "" {
		resp, _ := c.Query().ListDestinationSummaries(ctx, req)
		for _, d := range resp.GetDestinations() {
			for _, s := range pushing[d.GetName()] {
				s.SendStatus = d.GetSendStatus()
			}
			delete(pushing, d.GetName())
		}
		req.PageToken = resp.GetNextPageToken()
	}
}

// statusOf calls a subscription stopped if it has a stop that lasts until somebody ends it.
func statusOf(s *sealanev1.Subscription) string {
	stops := s.GetSendStatus().GetStops()
	if s.GetStatus() != "unknown" && len(stops) > 0 && stops[0].GetCause() < sealanev1.StopCause_FAILING {
		return "stopped"
	}
	return s.GetStatus()
}

func printLag(a *cli.App, rows []*sealanev1.Subscription) {
	w := a.Advising(a.Out)
	t := cli.NewTable("NAME", "TYPE", "STREAM", "WAITING", "LAG", "OLDEST", "PENDING", "DEAD LETTERS", "CONSUMERS",
		"UNSETTLED", "STATUS")
	pushed := false
	for _, s := range rows {
		pending, dead := cli.Optional(s.Pending), cli.Optional(s.DlqDepth)
		if s.GetDestination() != "" {
			pending, dead = "*", "*"
			pushed = true
		}
		t.Add(s.GetName(), s.GetType(), s.GetStream(), cli.Backlog(s.GetWaiting()), cli.Optional(s.Lag),
			age(s.LagSeconds), pending, dead, cli.Optional(s.ConsumerCount), age(s.OldestUnsettledSeconds), statusOf(s))
	}
	t.Print(w)
	fmt.Fprintln(w, lagTotals(rows))
	if pushed {
		fmt.Fprintln(w, "* pushed messages belong to their destination: see `sealane lane list` and `sealane dlq list`")
	}
	for _, s := range rows {
		if stops := s.GetSendStatus().GetStops(); len(stops) > 0 {
			a.PrintStops(a.Out, s.GetName()+": ", stops)
		} else if s.GetBlocked() != "" {
			fmt.Fprintf(w, "%s is blocked: %s\n", s.GetName(), cli.Printable(s.GetBlocked()))
		}
		printStatusReason(w, s)
		if s.GetHoldsRetention() {
			fmt.Fprintf(w, "%s keeps stream %s from being trimmed\n", s.GetName(), s.GetStream())
		}
	}
}

func printStatusReason(w io.Writer, s *sealanev1.Subscription) {
	if reason := s.GetStatusReason(); reason != "" {
		fmt.Fprintf(w, "%s: %s\n", s.GetName(), cli.Printable(reason))
	}
}

func lagTotals(rows []*sealanev1.Subscription) string {
	var lag, pending, dead uint64
	statuses := map[string]int{}
	for _, s := range rows {
		lag += s.GetLag()
		pending += s.GetPending()
		dead += s.GetDlqDepth()
		statuses[statusOf(s)]++
	}
	sum := func(n uint64) string {
		switch statuses["unknown"] {
		case 0:
			return cli.Number(n)
		case len(rows):
			return "-"
		}
		return "at least " + cli.Number(n)
	}
	var others string
	if n := statuses["stopped"]; n > 0 {
		others = fmt.Sprintf(" %d stopped,", n)
	}
	if n := statuses["dead_letters"]; n > 0 {
		others += fmt.Sprintf(" %d with dead letters,", n)
	}
	return fmt.Sprintf("total %d: %d ok, %d lagging,%s %d unknown; lag %s, pending %s, dead letters %s", len(rows),
		statuses["ok"], statuses["lagging"], others, statuses["unknown"], sum(lag), sum(pending), sum(dead))
}

func printPositions(w io.Writer, s *sealanev1.Subscription) {
	if s.GetOwner() != "" {
		fmt.Fprintf(w, "owned by %s\n", cli.Printable(s.GetOwner()))
	}
	if n := s.GetTotals(); n != nil {
		fmt.Fprintf(w, "so far: %d acked, %d nacked, %d timed out, %d dead-lettered, %d discarded",
			n.GetAcked(), n.GetNacked(), n.GetLeasesEnded(), n.GetDeadLettered(), n.GetDiscarded())
		if n.GetExpired() > 0 {
			fmt.Fprintf(w, ", %d expired", n.GetExpired())
		}
		fmt.Fprintln(w)
	}
	t := cli.NewTable("PARTITION", "POSITION", "HEAD")
	for _, p := range s.GetPositions() {
		t.Add(cli.Number(p.GetPartition()), cli.Number(p.GetPosition()), cli.Number(p.GetHead()))
	}
	fmt.Fprintln(w)
	t.Print(w)
}

func printConsumers(w io.Writer, consumers []*sealanev1.SubscriptionConsumer) {
	if len(consumers) == 0 {
		return
	}
	t := cli.NewTable("CONSUMER", "LEASES", "OLDEST LEASE", "LAST CALL")
	for _, c := range consumers {
		t.Add(cli.Printable(c.GetName()), cli.Number(c.GetLeases()), age(c.OldestLeaseSeconds),
			cli.Time(c.GetLastCallAt()))
	}
	fmt.Fprintln(w)
	t.Print(w)
}

func age(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return cli.Duration(time.Duration(*seconds * float64(time.Second)))
}
