package operations

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const overviewHelp = `Shows the namespace's message counts, where its dead letters are, what has waited for over
a week, and its destinations and groups that are paused, disabled, closed, failing or behind, or need a decision.
--all-namespaces shows such destinations of every namespace, and needs the role platform.`

func overviewCommand(a *cli.App) *cobra.Command {
	req := &sealanev1.GetOverviewRequest{}
	c := &cobra.Command{
		Use:   "overview",
		Short: "Show what is troubled, in one namespace or in all",
		Long:  overviewHelp,
		Args:  cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if n := req.GetMaxTroubledLanes(); n < 1 || n > 500 {
				return cli.Usagef("limit is %d, want 1 to 500", n)
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Query().GetOverview(ctx, req)
				return a.Print(resp, err, func() error {
					printOverview(a, resp)
					return nil
				})
			})
		},
	}
	c.Flags().BoolVar(&req.AllNamespaces, "all-namespaces", false, "list the troubled destinations of every namespace")
	c.Flags().Int32Var(&req.MaxTroubledLanes, "limit", cli.DefaultLimit, "maximum number of rows, 1 to 500")
	a.ClientFlags(c)
	return c
}

func printOverview(a *cli.App, o *sealanev1.GetOverviewResponse) {
	if n := o.GetTotals(); n != nil {
		fmt.Fprintf(a.Out, "pending %d (%d in flight, %d uncertain), delivered %d, dead letters %d, expired %d\n",
			n.GetPending(), n.GetInFlight(), n.GetUncertain(), n.GetDelivered(), n.GetDeadLetters(), n.GetExpired())
	}
	if owners := deadLetterOwners(o); len(owners) > 0 {
		fmt.Fprintln(a.Out, "dead letters:", strings.Join(owners, ", "))
	}
	for _, b := range o.GetOldBacklogs() {
		fmt.Fprintln(a.Out, a.Advice(cli.OldBacklog(b)))
	}
	if o.GetTotals() != nil {
		a.PrintStops(a.Out, "STOPPED: ", o.GetStops())
	} else if why := o.GetPaused(); why != "" { // of all namespaces
		fmt.Fprintln(a.Out, "STOPPED:", cli.Printable(why))
	}
	t := cli.NewTable("NAMESPACE", "DESTINATION", "SLOT", "STATE", "PENDING", "DUE", "WHY")
	lanes := o.GetTroubledLanes()
	for _, l := range lanes {
		t.Add(l.GetNamespace(), l.GetDestination(), slotOf(l), cli.SendState(l.GetSendStatus()),
			cli.Number(l.GetPending()), cli.Time(l.GetOldestDueAt()), cli.WhyNotSending(l.GetSendStatus(), l))
	}
	omitOnlySlot(a, t, lanes)
	a.PrintRows(t, len(lanes), "no destination has trouble of its own", "")
	if o.GetTroubledLanesCapped() {
		fmt.Fprintln(a.Err, "more destinations may be in trouble than these")
	}
	if o.GetTotals().GetUncertain() > 0 {
		fmt.Fprintln(a.Err, a.Advice("`sealane uncertain list` shows the messages that got no definite answer"))
	}
	if o.GetTotals().GetDeadLetters() > 0 {
		fmt.Fprintln(a.Err, a.Advice("`sealane deadletter replay --destination NAME --reason TEXT` delivers "+
			"dead letters again, and `sealane deadletter purge` removes them"))
	}
	if shards := o.GetUnreadableShards(); len(shards) > 0 {
		a.Warnf("shards %v cannot be read, and are left out", shards)
	}
}

// deadLetterOwners describes the destinations and consumer groups with the most dead letters, and counts the rest.
func deadLetterOwners(o *sealanev1.GetOverviewResponse) (owners []string) {
	var named uint64
	for _, d := range o.GetMostDeadLetters() {
		owners = append(owners, fmt.Sprintf("%d in %s", d.GetCount(), d.GetDestination()))
		named += d.GetCount()
	}
	if total := o.GetTotals().GetDeadLetters(); total > named {
		owners = append(owners, fmt.Sprintf("%d elsewhere", total-named))
	}
	return owners
}
