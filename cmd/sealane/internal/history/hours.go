package history

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const hoursHelp = `Counts a destination's attempts by their outcome, and its messages by how they ended. The counts are
kept by the hour for 8 days, whatever the retention of the messages.

MEAN MS is the mean response time. P95 is the bucket of response times in which the 95th percentile lies.
--output csv adds cancelled messages, and --output json all buckets too.`

// HoursCommand returns the command `destination history`, without the flags of a client.
func HoursCommand(a *cli.App) *cobra.Command {
	var q query
	c := &cobra.Command{
		Use: "history NAME", Short: "Show a destination's outcomes and response times by the hour", Long: hoursHelp,
		Args: cli.Args("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q.request.Destination = args[0]
			return q.run(a, cmd, hourColumns())
		},
	}
	q.register(a, c, "hour", "24 hours")
	c.Flags().BoolVar(&q.request.TotalOnly, "total", false, "print one row for the whole range")
	return c
}

func hourColumns() []column {
	type counts = sealanev1.OutcomeCounts
	return []column{
		shown("start", func(r row) string { return r.GetStart().AsTime().Format(time.RFC3339) }),
		inCSV(shown("end", func(r row) string { return r.GetEnd().AsTime().Format(time.RFC3339) })),
		shown("success", func(r row) string { return successRate(r.GetOutcomes()) }),
		counted("succeeded", row.GetOutcomes, (*counts).GetSucceeded),
		counted("failed", row.GetOutcomes, (*counts).GetFailed),
		counted("throttled", row.GetOutcomes, (*counts).GetThrottled),
		counted("unknown", row.GetOutcomes, (*counts).GetUnknown),
		counted("failed_connections", row.GetOutcomes, (*counts).GetFailedConnections),
		counted("delivered", row.GetOutcomes, (*counts).GetDelivered),
		counted("dead_lettered", row.GetOutcomes, (*counts).GetDeadLettered),
		counted("expired", row.GetOutcomes, (*counts).GetExpired),
		inCSV(counted("cancelled", row.GetOutcomes, (*counts).GetCancelled)),
		shown("mean_ms", func(r row) string { return meanMillis(r.GetOutcomes()) }),
		shown("p95", func(r row) string { return percentile95(r.GetOutcomes().GetResponseTimes()) }),
		coverageColumn,
		inCSV(openColumn),
	}
}

// successRate rounds down, so that 100% means that nothing failed.
func successRate(o *sealanev1.OutcomeCounts) string {
	tries := o.GetSucceeded() + o.GetFailed() + o.GetThrottled() + o.GetUnknown() + o.GetFailedConnections()
	if tries == 0 {
		return ""
	}
	perMille := o.GetSucceeded() * 1000 / tries
	return fmt.Sprintf("%d.%d%%", perMille/10, perMille%10)
}

func meanMillis(o *sealanev1.OutcomeCounts) string {
	if o.GetMeanResponseTime() == nil {
		return ""
	}
	return fmt.Sprintf("%.1f", o.GetMeanResponseTime().AsDuration().Seconds()*1000)
}

// percentile95 names the bucket that holds the 95th percentile.
func percentile95(buckets []*sealanev1.ResponseTimeBucket) string {
	var all, faster uint64
	for _, b := range buckets {
		all += b.GetCount()
	}
	if all == 0 {
		return ""
	}
	var bound time.Duration
	for _, b := range buckets[:len(buckets)-1] { // the last bucket has no bound
		bound = b.GetUpTo().AsDuration()
		faster += b.GetCount()
		if faster*100 >= all*95 {
			return "<=" + bound.String()
		}
	}
	return ">" + bound.String()
}
