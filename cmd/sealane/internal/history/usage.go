package history

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const usageHelp = `Counts the messages that were accepted, the entries that were published and the deliveries, each
with their payload bytes. Usage is kept by the UTC day for 400 days. Neither retention nor a deletion lowers it:
--all-namespaces lists the namespaces that were deleted since the range began, each in a row of its own.

  sealane usage --since 30d --namespace acme --by-day
  sealane usage --month 2026-09 --all-namespaces --label-column account --output csv

A row is final when its coverage is COMPLETE and it is not open. PARTIAL and UNKNOWN mean that counts are missing.
--output csv adds each namespace's description and the reason for its creation. If a shard cannot be read, the command
fails and prints nothing. --timeout applies to each page.`

// UsageCommand returns the command `usage`.
func UsageCommand(a *cli.App) *cobra.Command {
	var q query
	var month string
	var byDay bool
	var labelColumns []string
	c := &cobra.Command{
		Use: "usage", Short: "Count the traffic of one namespace or of all, for billing", Long: usageHelp,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := q.selectMonth(cmd, month); err != nil {
				return err
			}
			if err := q.selectNamespaces(cmd); err != nil {
				return err
			}
			q.request.TotalOnly = !byDay
			return q.run(a, cmd, usageColumns(byDay, q.request.AllNamespaces, labelColumns))
		},
	}
	q.register(a, c, "day", "30 days")
	f := c.Flags()
	f.Lookup("consistency").Usage = "local, position or linearizable; " +
		"default: position with --position, else linearizable"
	f.StringVar(&month, "month", "", "a calendar month in UTC, such as 2026-09, in place of --since and --until")
	f.BoolVar(&byDay, "by-day", false, "print a row for each day instead of the total")
	f.BoolVar(&q.request.AllNamespaces, "all-namespaces", false, "list every namespace, which needs the role platform")
	f.StringArrayVar(&q.request.Label, "label", nil,
		"list the namespaces with this label, as KEY=VALUE or KEY; may be repeated")
	f.StringVar(&q.request.NamePrefix, "name-prefix", "", "list the namespaces whose names begin with this")
	f.StringSliceVar(&labelColumns, "label-column", nil, "add a column with the value of this label; may be repeated")
	a.ClientFlags(c)
	return c
}

// selectMonth turns --month into --since and --until. An empty month is refused, because it most likely comes from an
// unset shell variable.
func (q *query) selectMonth(cmd *cobra.Command, month string) error {
	if !cmd.Flags().Changed("month") {
		return nil
	}
	if q.request.Since != nil || q.request.Until != nil {
		return cli.Usagef("month excludes --since and --until")
	}
	first, err := time.Parse("2006-1", month)
	if err != nil {
		return cli.Usagef("month is %q, want a year and a month like 2026-09", month)
	}
	q.request.Since = timestamppb.New(first)
	q.request.Until = timestamppb.New(first.AddDate(0, 1, 0))
	return nil
}

func (q *query) selectNamespaces(cmd *cobra.Command) error {
	if !q.request.AllNamespaces && len(q.request.Label) == 0 && q.request.NamePrefix == "" {
		return nil
	}
	if cmd.Flags().Changed("namespace") {
		return cli.Usagef("namespace excludes --all-namespaces, --label and --name-prefix")
	}
	q.request.AllNamespaces = true
	q.request.PageSize = cli.MaxPage
	return nil
}

func usageColumns(byDay, all bool, labels []string) []column {
	type counts = sealanev1.UsageCounts
	firstDay := func(r row) string { return r.GetStart().AsTime().Format(time.DateOnly) }
	lastDay := func(r row) string { return r.GetEnd().AsTime().AddDate(0, 0, -1).Format(time.DateOnly) }
	columns := []column{shown("namespace", row.GetNamespace)}
	if byDay {
		columns = append(columns, shown("day", firstDay))
	} else {
		columns = append(columns, shown("first_day", firstDay), shown("last_day", lastDay))
	}
	columns = append(columns,
		counted("accepted", row.GetUsage, (*counts).GetAccepted),
		counted("accepted_bytes", row.GetUsage, (*counts).GetAcceptedBytes),
		counted("published", row.GetUsage, (*counts).GetPublished),
		counted("published_bytes", row.GetUsage, (*counts).GetPublishedBytes),
		counted("delivered", row.GetUsage, (*counts).GetDelivered),
		counted("delivered_bytes", row.GetUsage, (*counts).GetDeliveredBytes),
		coverageColumn,
		openColumn,
		inCSV(shown("description", row.GetDescription)),
		inCSV(shown("creation_reason", row.GetCreationReason)),
		inCSV(shown("creation_id", row.GetCreationId)),
	)
	for _, key := range labels {
		label := shown("label:"+key, func(r row) string { return r.GetLabels()[key] })
		label.emptyWarning = fmt.Sprintf("no row has the label %q; only the role platform sees labels", key)
		columns = append(columns, label)
	}
	if all {
		columns = append(columns, shown("deleted", deletionDay))
	}
	return columns
}

func deletionDay(r row) string {
	if r.GetDeletedAt() == nil {
		return ""
	}
	return r.GetDeletedAt().AsTime().Format(time.DateOnly)
}
