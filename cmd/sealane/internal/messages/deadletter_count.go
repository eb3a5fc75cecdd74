package messages

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// failedFor is a destination and a reason for failure. Dead letters are counted for each such pair.
type failedFor struct {
	destination string
	reason      sealanev1.TerminalReason_Value
}

const countHelp = `Counts dead letters and expired messages by destination and cause. A cause is the message of a
JSON error, the text of an HTML page, or else the whole error, with * for IDs and times. --by error groups
by the first 160 bytes of the error instead. To select exactly the dead letters of one row, give its
SELECTOR to list, replay or purge with --selector.

Counting reads all dead letters. --by reason takes the same time however many there are, but cannot filter
by anything but --destination. A dead letter is still counted after it was replayed.`

func deadLetterCount(a *cli.App) *cobra.Command {
	var d deadLetterChoice
	var by string
	c := &cobra.Command{
		Use: "count", Short: "Count dead letters and expired messages by their cause", Long: countHelp,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := d.filter()
			if err := cmp.Or(err, a.CheckTimeout()); err != nil {
				return err
			}
			filtered := d != deadLetterChoice{destination: d.destination}
			switch {
			case by == "reason" && filtered:
				return cli.Usagef("by reason goes with no other filter than --destination")
			case by == "reason":
				return countByReason(a, cmd, d.destination)
			case by != "error" && by != "cause":
				return cli.Usagef("by is %q, want cause, error or reason", by)
			}
			return a.Dial(cmd, func(c *client.Client) error { return countRows(a, cmd, c, filter, by == "cause") })
		},
	}
	d.flags(a, c)
	c.Flags().Lookup("state").Usage = "DEAD_LETTERED or EXPIRED; default: both"
	c.Flags().StringVar(&by, "by", "cause", "cause, error or reason")
	return c
}

// countRows prints the counts of dead letters by cause or by error. JSON output always includes the counts by error,
// because programs pass those errors to --error.
func countRows(a *cli.App, cmd *cobra.Command, c *client.Client, f *sealanev1.DeadLetterFilter, byCause bool) error {
	rows, err := sumPages(a, cmd, c, f, byCause)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), a.Timeout)
	defer cancel()
	a.WarnOfUnknownDestination(ctx, c, cmd, len(rows))
	if !a.JSON() {
		a.PrintRows(countTable(rows), len(rows), "no dead letters", "")
		return nil
	}
	out := map[string]any{}
	if byCause {
		out["causes"] = countsJSON(rows, "cause")
		if rows, err = sumPages(a, cmd, c, f, false); err != nil {
			return err
		}
	}
	byReason := reasonCounts{}
	for _, g := range rows {
		byReason.add(failedFor{g.GetDestination(), g.GetReason()}, g.GetKept(), g.GetReplayed())
	}
	out["counts"] = byReason.rows()
	out["errors"] = countsJSON(rows, "error")
	return a.PrintRaw(out)
}

// sumPages returns the rows of a whole count, the largest first.
func sumPages(
	a *cli.App, cmd *cobra.Command, c *client.Client, filter *sealanev1.DeadLetterFilter, byCause bool,
) ([]*sealanev1.DeadLetterGroup, error) {
	states := []sealanev1.GenerationState_Value{filter.GetState()}
	if filter.GetState() == sealanev1.GenerationState_STATE_UNSPECIFIED && filter.GetSelector() == "" {
		states = []sealanev1.GenerationState_Value{
			sealanev1.GenerationState_DEAD_LETTERED, sealanev1.GenerationState_EXPIRED,
		}
	}
	defer a.StatusLine("")
	show := a.Progress()
	var sum errorCounts
	for _, state := range states {
		req := &sealanev1.CountDeadLettersRequest{Filter: proto.CloneOf(filter), ByCause: byCause}
		req.Filter.State = state
		for page, err := range a.Pages(cmd.Context(), c.Query().CountDeadLetters, req) {
			if err != nil {
				return nil, err
			}
			if len(states) > 1 && state == sealanev1.GenerationState_DEAD_LETTERED {
				// Both states select what a destination's lifetime has ended, so it would be counted twice.
				page.Groups = slices.DeleteFunc(page.Groups, func(g *sealanev1.DeadLetterGroup) bool {
					return g.GetReason() == sealanev1.TerminalReason_LIFETIME
				})
			}
			sum.add(page)
			show(fmt.Sprintf("%d dead letters examined", sum.examined))
		}
	}
	return slices.SortedFunc(maps.Values(sum.groups), func(a, b *sealanev1.DeadLetterGroup) int {
		return cmp.Or(cmp.Compare(b.GetKept(), a.GetKept()), cmp.Compare(a.GetDestination(), b.GetDestination()),
			cmp.Compare(rowText(a), rowText(b)), cmp.Compare(a.GetReason(), b.GetReason()))
	}), nil
}

func rowText(g *sealanev1.DeadLetterGroup) string { return cmp.Or(g.GetCause(), g.GetError()) }

// errorCounts adds up the pages of counts by error.
type errorCounts struct {
	groups   map[errorGroup]*sealanev1.DeadLetterGroup
	examined uint64
}

type errorGroup struct {
	failedFor
	text string
}

func (sum *errorCounts) add(page *sealanev1.CountDeadLettersResponse) {
	if sum.groups == nil {
		sum.groups = map[errorGroup]*sealanev1.DeadLetterGroup{}
	}
	sum.examined += page.GetExamined()
	for _, g := range page.GetGroups() {
		key := errorGroup{failedFor{g.GetDestination(), g.GetReason()}, rowText(g)}
		have := sum.groups[key]
		if have == nil {
			sum.groups[key] = g
			continue
		}
		have.Kept += g.GetKept()
		have.Replayed += g.GetReplayed()
		if g.GetLastFailedAt().AsTime().After(have.GetLastFailedAt().AsTime()) {
			have.LastFailedAt = g.GetLastFailedAt()
		}
	}
}

func countsJSON(groups []*sealanev1.DeadLetterGroup, textKey string) []map[string]any {
	rows := make([]map[string]any, len(groups))
	for i, g := range groups {
		rows[i] = map[string]any{
			"destination": g.GetDestination(), "reason": g.GetReason().String(), textKey: rowText(g),
			"kept": g.GetKept(), "replayed": g.GetReplayed(), "last_failed_at": cli.Time(g.GetLastFailedAt()),
			"selector": g.GetSelector(),
		}
	}
	return rows
}

func countTable(groups []*sealanev1.DeadLetterGroup) *cli.Table {
	t := cli.NewTable("DESTINATION", "REASON", "KEPT", "REPLAYED", "SELECTOR", "ERROR")
	for _, g := range groups {
		t.Add(g.GetDestination(), g.GetReason().String(), cli.Number(g.GetKept()), cli.Number(g.GetReplayed()),
			cmp.Or(g.GetSelector(), "-"), cmp.Or(rowText(g), "-"))
	}
	return t
}

// reasonCounts adds up counts by destination and reason.
type reasonCounts map[failedFor]*sealanev1.FailedCount

func (sums reasonCounts) add(key failedFor, kept, replayed uint64) {
	if sums[key] == nil {
		sums[key] = &sealanev1.FailedCount{Reason: key.reason}
	}
	sums[key].Kept += kept
	sums[key].Replayed += replayed
}

func (sums reasonCounts) keys() []failedFor {
	return slices.SortedFunc(maps.Keys(sums), func(a, b failedFor) int {
		return cmp.Or(cmp.Compare(a.destination, b.destination), cmp.Compare(a.reason, b.reason))
	})
}

func (sums reasonCounts) rows() []map[string]any {
	rows := []map[string]any{}
	for _, k := range sums.keys() {
		rows = append(rows, map[string]any{"destination": k.destination, "reason": k.reason.String(),
			"kept": sums[k].GetKept(), "replayed": sums[k].GetReplayed()})
	}
	return rows
}

// countByReason reads the counters of the lanes.
func countByReason(a *cli.App, cmd *cobra.Command, destination string) error {
	return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		sums := reasonCounts{}
		for l, err := range c.Lanes(ctx, &sealanev1.ListLanesRequest{Destination: destination}) {
			if err != nil {
				return err
			}
			for _, f := range l.GetKept().GetFailed() {
				sums.add(failedFor{l.GetDestination(), f.GetReason()}, f.GetKept(), f.GetReplayed())
			}
		}
		a.WarnOfUnknownDestination(ctx, c, cmd, len(sums))
		return sums.print(a)
	})
}

func (sums reasonCounts) print(a *cli.App) error {
	if a.JSON() {
		return a.PrintRaw(map[string]any{"counts": sums.rows()})
	}
	keys := sums.keys()
	t := cli.NewTable("DESTINATION", "REASON", "KEPT", "REPLAYED")
	for _, k := range keys {
		t.Add(k.destination, k.reason.String(), cli.Number(sums[k].GetKept()), cli.Number(sums[k].GetReplayed()))
	}
	a.PrintRows(t, len(keys), "no dead letters", "")
	return nil
}
