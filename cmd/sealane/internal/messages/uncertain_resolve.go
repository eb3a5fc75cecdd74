package messages

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/operations"
	"github.com/sealane/sealane/internal/input"
)

const resolveHelp = `Resolves a message whose outcome is unknown. Check at the receiver first, then give one of these
verdicts:

  delivered      the receiver has it: the message counts as delivered
  not-delivered  the receiver does not have it: the retry policy continues as after a failure
  retry          send it again, and accept that the receiver may get it twice
  dead-letter    give up: it becomes a dead letter that is marked as possibly delivered

The API's words for the first two, published and not-published, work too.

To resolve many messages at once, give their IDs or --ids-from, or select them with --destination,
--error-class, --min-age or --all. Preview with --dry-run. With --operation-id the command is safe to
repeat; for one message it then needs --attempt.

The verdict is recorded with your reason. A verdict that Sealane cannot verify is recorded as an override.`

type resolution struct {
	attempt, generation uint32
	verdict, evidence   string
	operation           operations.Flags
	dryRun              bool
	chosen              sealanev1.ResolveVerdict_Value
}

func uncertainResolve(a *cli.App) *cobra.Command {
	var d resolution
	var m uncertainSelection
	c := &cobra.Command{
		Use:   "resolve [MESSAGE_ID...] --verdict VERDICT --reason TEXT",
		Short: "Resolve messages whose outcome is unknown", Long: resolveHelp,
		RunE: func(cmd *cobra.Command, ids []string) error {
			if len(ids) > 0 && m.chosen() {
				return cli.Usagef("name messages, or select attempts with flags, not both")
			}
			if len(ids) != 1 {
				return resolveMany(a, cmd, &d, &m, ids)
			}
			if err := d.check(); err != nil {
				return err
			}
			return resolveOne(a, cmd, ids[0], d)
		},
	}
	f := c.Flags()
	f.Uint32Var(&d.attempt, "attempt", 0, "resolve only this attempt; by default the verdict is for the whole message")
	f.Uint32Var(&d.generation, "generation", 0, "the generation; may be left out where only one has an unknown attempt")
	f.StringVar(&d.verdict, "verdict", "", "delivered, not-delivered, retry or dead-letter; required")
	f.StringVar(&d.evidence, "evidence", "",
		"what you found at the receiver, to record with the verdict; up to 256 bytes")
	f.BoolVar(&d.dryRun, "dry-run", false, "show what would happen, and change nothing")
	d.operation.Register(c)
	for _, name := range []string{"wait", "no-wait"} {
		f.Lookup(name).Usage = "for many messages: " + f.Lookup(name).Usage
	}
	m.flags(c)
	return a.ArgsFromFile(c, cli.MessageIDs)
}

func resolveOne(a *cli.App, cmd *cobra.Command, id string, d resolution) error {
	return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		target, err := findUncertain(ctx, a, c, id, d)
		if err != nil {
			return err
		}
		if d.dryRun {
			return planResolve(a, target, d.chosen)
		}
		d.operation.NoWait = false // scripts rely on the result for one message, whatever the flags say
		subject := id
		if target.GetAttempt() != 0 {
			subject += fmt.Sprintf(" attempt %d", target.GetAttempt())
		}
		req := operations.Request(&sealanev1.Resolve{
			MessageId: id, Generation: target.GetGeneration(), Attempt: target.GetAttempt(),
			Verdict: d.chosen, Evidence: d.evidence,
		})
		return operations.Run(ctx, a, c, d.operation, req, subject+": resolved as "+d.verdict)
	})
}

func (d *resolution) choose() error {
	for _, v := range verdicts {
		if input.Fold(v.word) == input.Fold(d.verdict) {
			d.verdict = v.word
			d.chosen = v.verdict
			return nil
		}
	}
	return cli.Usagef("verdict is %q, want delivered, not-delivered, retry or dead-letter", d.verdict)
}

func (d *resolution) check() error {
	if err := d.choose(); err != nil {
		return err
	}
	if d.operation.OperationID != "" && d.attempt == 0 {
		return cli.Usagef(
			"attempt is missing: an operation with an id names the attempt, so that its repetition says the same")
	}
	return cli.CheckReason(d.operation.Reason)
}

// findUncertain finds the unknown attempt of a message that the flags select. Except in a dry run, the result's
// Attempt is 0 if there are several, and its Generation is 0, which stands for the message's current generation, unless
// the user named a generation or the attempt's generation has ended.
func findUncertain(
	ctx context.Context, a *cli.App, c *client.Client, id string, d resolution,
) (*sealanev1.UncertainAttempt, error) {
	_, suffix, _ := strings.Cut(id, "-") // a webhook ID ends in its generation
	if n, err := strconv.ParseUint(suffix, 10, 32); err == nil && d.generation == 0 {
		d.generation = uint32(n)
	}
	if d.attempt != 0 && !d.dryRun {
		return &sealanev1.UncertainAttempt{MessageId: id, Generation: d.generation, Attempt: d.attempt}, nil
	}
	var found []*sealanev1.UncertainAttempt
	for u, err := range c.UncertainAttempts(ctx,
		&sealanev1.ListUncertainAttemptsRequest{MessageId: id, Consistency: sealanev1.Consistency_linearizable}) {
		if err != nil {
			return nil, err
		}
		if (d.attempt == 0 || d.attempt == u.GetAttempt()) && (d.generation == 0 || d.generation == u.GetGeneration()) {
			found = append(found, u)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has no such unknown attempt; `sealane message get %[1]s` tells its story", id)
	}
	if !terminal(found[0].GetGenerationState()) && !d.dryRun {
		found[0].Generation = d.generation
	}
	if len(found) > 1 && !d.dryRun {
		found[0].Attempt = 0
	}
	return found[0], nil
}

func planResolve(a *cli.App, u *sealanev1.UncertainAttempt, v sealanev1.ResolveVerdict_Value) error {
	if a.JSON() {
		return a.PrintJSON(u)
	}
	printUncertain(a, u)
	for _, s := range u.GetActions() {
		if s.GetVerdict() == v {
			_, err := fmt.Fprintf(a.Out, "\nWould do (nothing was changed): %s\n", actionText(s))
			return err
		}
	}
	return fmt.Errorf("the node does not say what %s would mean", verdictFlag(v))
}
