package messages

import (
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
)

// uncertainSelection holds the flags that select many unknown attempts for one verdict.
type uncertainSelection struct {
	destination, class string
	age                time.Duration
	rate               uint32
	all                bool
}

func (m *uncertainSelection) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&m.destination, "destination", "", "select the unknown attempts to this destination")
	f.StringVar(&m.class, "error-class", "", "select the unknown attempts with this error class, for example TIMEOUT")
	cli.DurationVar(f, &m.age, "min-age", 0, "only those that have been unknown for at least this long")
	f.BoolVar(&m.all, "all", false, "select all unknown attempts")
	f.Uint32Var(&m.rate, "rate", 0,
		"for many messages: how many per second across all shards, up to 100000; 0 means 1000")
}

func (m *uncertainSelection) chosen() bool {
	return m.destination != "" || m.class != "" || m.age != 0 || m.all
}

// resolveMany starts one operation for the named messages, or else for the unknown attempts that the flags select.
func resolveMany(a *cli.App, cmd *cobra.Command, d *resolution, m *uncertainSelection, ids []string) error {
	some := m.destination != "" || m.class != "" || m.age != 0
	switch {
	case !m.chosen() && len(ids) == 0:
		return cli.Usagef(
			"MESSAGE_ID is missing; or select many with --destination, --error-class or --min-age, or say --all")
	case m.all && some:
		return cli.Usagef("all means every unknown attempt; leave it out, or the flags that select some")
	case d.attempt != 0 || d.generation != 0:
		return cli.Usagef("attempt and generation go with one message")
	case m.age != 0 && d.operation.OperationID != "":
		return cli.Usagef("min-age counts from now, so that a repetition means others; leave operation-id out")
	case m.age < 0:
		return cli.Usagef("min-age is %s, want a positive duration", m.age)
	}
	if err := d.choose(); err != nil {
		return err
	}
	resolve := &sealanev1.Resolve{
		MessageIds: ids, Verdict: d.chosen, Evidence: d.evidence, RatePerSecond: m.rate, DryRun: d.dryRun,
	}
	if len(ids) > 0 {
		d.operation.Wait = !d.operation.NoWait // a script gets the result, however many IDs its list has
	} else {
		resolve.Filter = &sealanev1.UncertainFilter{Destination: m.destination, ErrorClass: m.class}
	}
	if m.age > 0 {
		resolve.Filter.SinceBefore = timestamppb.New(a.Now().Add(-m.age))
	}
	return operations.Start(a, cmd, d.operation, operations.Request(resolve))
}
