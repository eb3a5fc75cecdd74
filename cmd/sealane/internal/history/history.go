// Package history holds the commands that print the counts which outlive messages: `usage` and `destination history`.
//
// A report is printed only after its last page was read. A failure or an interruption therefore leaves no output that
// could be taken for a whole report. Start with usage.go.
package history

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// query holds the flags that both commands have, and the request that they make.
type query struct {
	bom     bool
	reads   cli.ReadFlags
	request sealanev1.ListHistoriesRequest
}

// register adds the flags. unit is the name of a period, and usual the default length of the range.
func (q *query) register(a *cli.App, c *cobra.Command, unit, usual string) {
	a.TimeVar(c.Flags(), &q.request.Since, "since", cli.Ago,
		"begin with the "+unit+" of this time or date, or of this long ago; default: the last "+usual)
	a.TimeVar(c.Flags(), &q.request.Until, "until", cli.Ago,
		"end before the "+unit+" of this time or date, or of this long ago; default: include the present "+unit)
	c.Flags().BoolVar(&q.bom, "bom", false,
		"with --output csv: begin with a byte order mark, which Excel needs to read the file as UTF-8")
	q.reads.Register(c)
	cli.OfferCSV(c)
}

func (q *query) parse(a *cli.App) error {
	if q.bom && a.Output != cli.OutputCSV {
		return cli.Usagef("bom needs --output csv")
	}
	if err := q.reads.Fill(&q.request); err != nil {
		return err
	}
	return a.CheckTimeout()
}

// run reads all pages, and then prints them with the columns.
func (q *query) run(a *cli.App, cmd *cobra.Command, columns []column) error {
	if err := q.parse(a); err != nil {
		return err
	}
	return a.Dial(cmd, func(c *client.Client) error {
		r := newReport(a, columns)
		err := q.readPages(cmd.Context(), a, c, r)
		e, ok := client.AsError(err)
		if ok && e.Reason == client.ReasonNamespaceNotFound && q.request.Destination == "" {
			try := "`sealane usage --name-prefix NAME` also lists the namespaces that were deleted"
			return &cli.AboutError{What: "no usage was read", Err: err, Try: try}
		}
		if err != nil {
			return err
		}
		if q.bom {
			fmt.Fprint(a.Out, "\ufeff") // the next write reports a failure
		}
		return r.print()
	})
}

func (q *query) readPages(ctx context.Context, a *cli.App, c *client.Client, r *report) error {
	defer a.StatusLine("")
	show := a.Progress()
	for page, err := range a.Pages(ctx, c.Query().ListHistories, &q.request) {
		if err != nil {
			return err
		}
		if err := cli.CheckReads(q.reads.Position, page.GetReads()...); err != nil {
			return err
		}
		for _, h := range page.GetHistories() {
			r.add(h)
		}
		if page.GetNextPageToken() != "" {
			show(fmt.Sprintf("%d namespaces read", r.count))
		}
	}
	return nil
}
