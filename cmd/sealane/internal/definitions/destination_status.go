package definitions

import (
	"context"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const statusHelp = `Counts the messages that are kept. WAITING is what will still be sent: the pending messages, and the
events that wait in a stream. DEAD LETTERS includes what the destination's lifetime has ended, and EXPIRED counts the
messages that are past their expire_at. Both leave out what was replayed.`

func destinationStatus(a *cli.App) *cobra.Command {
	var c *cobra.Command
	page := func(
		ctx context.Context, cluster *client.Client, size int32, token string,
	) ([]*sealanev1.DestinationSummary, string, error) {
		if names := c.Flags().Args(); len(names) > 0 {
			rows, err := summaryOf(ctx, cluster, names[0])
			return rows, "", err
		}
		resp, err := cluster.Query().ListDestinationSummaries(ctx,
			&sealanev1.ListDestinationSummariesRequest{PageSize: size, PageToken: token})
		return resp.GetDestinations(), resp.GetNextPageToken(), err
	}
	notes := func(_ context.Context, _ *client.Client, rows []*sealanev1.DestinationSummary) {
		if c.Flags().NArg() > 0 && len(rows) > 0 {
			a.PrintStops(a.Err, "", rows[0].GetSendStatus().GetStops())
		}
	}
	c = cli.List[*sealanev1.DestinationSummary]{
		Name: "destinations", Page: page, Table: summaryTable, Notes: notes,
	}.Command(a, "Count the messages of one destination or of all, by state")
	c.Use = "status [NAME]"
	c.Args = statusArgs
	c.Long = statusHelp
	return c
}

func statusArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return cli.Args("NAME")(cmd, args)
}

// summaryOf returns the summary of one destination, as a list.
func summaryOf(ctx context.Context, c *client.Client, name string) ([]*sealanev1.DestinationSummary, error) {
	summary, err := cli.SummaryOf(ctx, c, name)
	if summary != nil {
		return []*sealanev1.DestinationSummary{summary}, nil
	}
	if err == nil { // this call is made only to get the node's NOT_FOUND error
		_, err = c.Destinations().GetDestination(ctx, &sealanev1.GetDestinationRequest{Name: name})
	}
	return nil, err
}

func summaryTable(rows []*sealanev1.DestinationSummary) *cli.Table {
	t := cli.NewTable("NAME", "WAITING", "UNCERTAIN", "DELIVERED", "DEAD LETTERS", "EXPIRED", "STATE", "WHY")
	for _, d := range rows {
		n, status := d.GetTotals(), d.GetSendStatus()
		t.Add(d.GetName(), cli.Backlog(d.GetWaiting()), cli.Number(n.GetUncertain()), cli.Number(n.GetDelivered()),
			cli.Number(n.GetDeadLetters()), cli.Number(n.GetExpired()), cli.SendState(status),
			cli.WhyNotSending(status, d.GetLane()))
	}
	return t
}
