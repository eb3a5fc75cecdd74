package definitions

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func destinationStatus(a *cli.App) *cobra.Command {
	var p cli.Paging
	c := &cobra.Command{
		Use: "status [NAME]", Short: "Count the messages of one destination or of all, by state", Args: statusArgs,
		Long: "Counts the messages that are kept. Dead letters and expired messages that were replayed are left out.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := p.Check(); err != nil {
				return err
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				rows, next, err := summaries(ctx, c, p, args)
				if err != nil {
					return err
				}
				if a.JSON() {
					return cli.PrintRowsJSON(a, "destinations", rows, next)
				}
				a.PrintRows(summaryTable(rows, a.Verbose), len(rows), "no destinations", next)
				return nil
			})
		},
	}
	p.Register(c)
	return c
}

func statusArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return cli.Args("NAME")(cmd, args)
}

// summaries returns the summaries of all destinations, or of the one in names.
func summaries(
	ctx context.Context, c *client.Client, p cli.Paging, names []string,
) ([]*sealanev1.DestinationSummary, string, error) {
	if len(names) == 0 {
		return cli.FetchPages(p, func(size int32, token string) ([]*sealanev1.DestinationSummary, string, error) {
			resp, err := c.Query().ListDestinationSummaries(ctx, &sealanev1.ListDestinationSummariesRequest{
				PageSize:  size,
				PageToken: token,
			})
			return resp.GetDestinations(), resp.GetNextPageToken(), err
		})
	}
	// The API filters only by prefix. If the destination exists, its name sorts first among those with that prefix.
	resp, err := c.Query().ListDestinationSummaries(ctx, &sealanev1.ListDestinationSummariesRequest{
		NamePrefix: names[0],
		PageSize:   1,
	})
	rows := slices.DeleteFunc(resp.GetDestinations(), func(d *sealanev1.DestinationSummary) bool {
		return d.GetName() != names[0]
	})
	if err == nil && len(rows) == 0 {
		// This call is made only to get the node's NOT_FOUND error.
		_, err = c.Destinations().GetDestination(ctx, &sealanev1.GetDestinationRequest{Name: names[0]})
	}
	return rows, "", err
}

func summaryTable(rows []*sealanev1.DestinationSummary, verbose cli.Verbosity) *cli.Table {
	t := &cli.Table{}
	t.Add("NAME", "PENDING", "UNCERTAIN", "DELIVERED", "DEAD LETTERS", "EXPIRED", "STATE", "WHY")
	for _, d := range rows {
		n, state := d.GetTotals(), "no messages yet"
		if l := d.GetLane(); l != nil {
			state = cli.LaneState(l, verbose)
		}
		t.Add(d.GetName(), cli.Number(n.GetPending()), cli.Number(n.GetUncertain()), cli.Number(n.GetDelivered()),
			cli.Number(n.GetDeadLetters()), cli.Number(n.GetExpired()), state, d.GetLane().GetHoldExplanation())
	}
	return t
}
