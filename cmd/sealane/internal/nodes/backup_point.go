package nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/management/backup"
)

// pointFlags choose the point of a location that a command works on.
type pointFlags struct {
	goal  backup.Goal
	until string
}

func (p *pointFlags) register(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&p.until, "until", "",
		"the last point before this time, such as 2027-03-02T14:05:00Z, or a round of the log archive, such as 1-4711")
	f.StringVar(&p.goal.BeforeOperation, "before-operation", "",
		"the last point before this operation: its ID, or NAMESPACE/ID")
	f.StringVar(&p.goal.Cluster, "cluster", "", "ID of the cluster, if DIR holds several")
}

var roundName = regexp.MustCompile(`^\d+-\d+$`)

func (p *pointFlags) parse(a *cli.App) (goal backup.Goal, err error) {
	goal = p.goal
	switch {
	case p.until == "":
	case goal.BeforeOperation != "":
		return goal, cli.Usagef("until and before-operation exclude each other")
	case roundName.MatchString(p.until):
		goal.Round = p.until
	default:
		goal.Until, err = a.ParseTime("until", p.until, cli.Ago)
		// A date alone could mean either end of its day, and the wrong end would lose a day. The zero time would select
		// the newest point.
		if err != nil || input.IsDate(p.until) || goal.Until.IsZero() {
			return goal, cli.Usagef("until is %.60q, want a time like 2027-03-02T14:05:00Z, with the time of day and "+
				"the zone; how long ago, like 1h; or a round, like 1-4711", p.until)
		}
	}
	return goal, nil
}

// find resolves a location that may hold several backups and log archives. It prints which point it chose, or the
// candidates if the choice is ambiguous.
func (p *pointFlags) find(ctx context.Context, a *cli.App, location string) (*backup.Point, error) {
	goal, err := p.parse(a)
	if err != nil {
		return nil, err
	}
	point, err := backup.FindPoint(ctx, location, goal, backupProgress(a))
	a.StatusLine("")
	if ambiguous, ok := errors.AsType[*backup.AmbiguousError](err); ok {
		printBackups(a.Err, ambiguous.Candidates)
		for _, c := range ambiguous.Candidates {
			if c.Status == backup.RestorePoint {
				fmt.Fprintf(a.Err, "for the point of %s, add: --cluster %s --until %s\n",
					c.Began.UTC().Format(time.RFC3339), c.Incarnation, c.Round)
			}
		}
	}
	switch {
	case err != nil:
		return nil, err
	case point.Round != "":
		fmt.Fprintf(a.Err, "using the backup %s, and the log archive up to round %s\n", cli.Printable(point.Backup),
			point.Round)
	case point.Backup != location:
		fmt.Fprintln(a.Err, "using the newest backup:", cli.Printable(point.Backup))
	}
	if point.Operation != "" {
		id := strings.TrimPrefix(point.Operation, "/")
		fmt.Fprintln(a.Err, "that is the last point before operation", cli.Printable(id))
	}
	return point, nil
}

func partialText(round string, shards []uint32) string {
	var numbers []string
	for _, number := range shards {
		numbers = append(numbers, cli.Number(number))
	}
	return fmt.Sprintf("round %s is partial: no leader has confirmed %s %s, which may lack earlier writes", round,
		cli.Plural(len(shards), "shard"), strings.Join(numbers, ", "))
}

// printLater lists the changes that a restore has undone.
func printLater(a *cli.App, later *backup.Later) {
	if later == nil {
		return
	}
	if len(later.Changes) > 0 {
		fmt.Fprintf(a.Out, "\nthe restore undoes %s\n", later.Summary())
		t := cli.NewTable("NUMBER", "TIME", "UNDONE", "NAMESPACE", "OF")
		for _, c := range later.Changes {
			t.Add(cli.Number(c.Number), c.At.Format(time.RFC3339), c.Kind, cli.Printable(cmp.Or(c.Namespace, "-")),
				cli.Printable(c.Of))
		}
		t.Print(a.Out)
		fmt.Fprintln(a.Out, "once the node runs, `sealane cluster changes` lists all of them")
		if later.Automatic {
			fmt.Fprintln(a.Out, "the cluster makes them again by itself")
		}
	}
	for _, text := range later.Unknown {
		fmt.Fprintln(a.Out, "unknown:", cli.Printable(text))
	}
}

// repeatStep returns the line of a restore's next steps that is about the undone changes, or "".
func repeatStep(later *backup.Later) string {
	if later == nil || len(later.Changes) == 0 || later.Automatic {
		return ""
	}
	return "then: sealane cluster repeat-changes --reason TEXT, with --leave-out and the numbers of the mistake\n"
}
