package messages

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const preflightHelp = `Shows what would happen if the action were taken now: whether it is allowed, what it would create, and
whether the receiver could get the message twice. It runs the same checks as the action itself, and
changes nothing.

Actions: cancel, reschedule, replay, resolve-delivered, resolve-not-delivered, resolve-retry,
resolve-dead-letter, purge.`

func messagePreflight(a *cli.App) *cobra.Command {
	var r cli.ReadFlags
	var action string
	req := &sealanev1.PreflightRequest{}
	c := &cobra.Command{
		Use: "preflight ID --action ACTION", Short: "Show what an action on a message would do", Long: preflightHelp,
		Args: cli.Args("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := r.Fill(req)
			if err != nil {
				return err
			}
			words := "cancel, reschedule, replay, resolve-delivered, resolve-not-delivered, resolve-retry, " +
				"resolve-dead-letter or purge"
			if action == "" {
				return cli.Usagef("action is missing: %s", words)
			}
			apiAction := strings.Replace(action, "-delivered", "-published", 1)
			req.Action, err = cli.EnumFlag[sealanev1.IntendedAction_Value]("action", apiAction, words)
			if err != nil {
				return err
			}
			req.Id = args[0]
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Control().Preflight(ctx, req)
				show := func(w io.Writer, p *sealanev1.PreflightResponse) { printPreflight(a, w, req, p) }
				return cli.PrintRead(a, &r, resp, resp.GetRead(), err, show)
			})
		},
	}
	r.Register(c)
	c.Flags().StringVar(&action, "action", "", "the action to check; required")
	c.Flags().Uint32Var(&req.Generation, "generation", 0, "the generation; 0: the current one")
	c.Flags().Uint32Var(&req.Attempt, "attempt", 0,
		"for the resolve actions: the attempt; may be left out where only one is unknown")
	c.Flags().StringVar(&req.Version, "version", "", "for replay: pinned, latest or a number")
	return c
}

// questions has the plain wording of each check that a preflight reports.
var questions = map[sealanev1.PreflightQuestion_Value]string{
	sealanev1.PreflightQuestion_PRIOR_OUTCOME_DEFINITE: "every earlier outcome definite",
	sealanev1.PreflightQuestion_WITHIN_POLICY:          "still inside policy and lifetime",
	sealanev1.PreflightQuestion_LANE_READY:             "destination ready",
	sealanev1.PreflightQuestion_MAKES_NEW_GENERATION:   "starts a new delivery",
	sealanev1.PreflightQuestion_DUPLICATE_POSSIBLE:     "duplicate possible",
	sealanev1.PreflightQuestion_REGISTERED_AND_AUDITED: "registered and audited",
}

func printPreflight(a *cli.App, w io.Writer, req *sealanev1.PreflightRequest, p *sealanev1.PreflightResponse) {
	action := strings.NewReplacer("_", "-", "published", "delivered").Replace(req.GetAction().String())
	verdict := "would be done"
	switch {
	case !p.GetAllowed():
		verdict = "would be refused, " + p.GetRefusalReason() + ": " + cli.Printable(p.GetRefusalExplanation())
	case p.GetNeedsAllowDuplicate():
		verdict += ", but only with --allow-duplicate"
	}
	fmt.Fprintf(w, "%s of %s%s, which is %s: %s\n", action, req.GetId(),
		a.Verbose.Detail(" generation %d", p.GetGeneration()), p.GetState(), verdict)
	t := &cli.Table{}
	for _, q := range p.GetAnswers() {
		positions := strings.Join(q.GetPositions(), " ")
		t.Add("  "+cmp.Or(questions[q.GetQuestion()], q.GetQuestion().String()),
			strings.ReplaceAll(strings.ToLower(q.GetVerdict().String()), "_", " "),
			cli.Printable(q.GetExplanation())+a.Verbose.Detail("%s", cli.Prefixed(" At ", positions)))
	}
	t.Print(w)
	if next := nextCommand(req, p); p.GetAllowed() && next != "" {
		fmt.Fprintf(a.Err, "next: %s\n", a.Suggest("%s", next))
	}
}

// nextCommand returns the command line that would carry out the checked action, or "".
func nextCommand(req *sealanev1.PreflightRequest, p *sealanev1.PreflightResponse) string {
	id := req.GetId()
	switch verb := req.GetAction().String(); {
	case verb == "cancel":
		return "sealane message cancel " + id
	case verb == "reschedule":
		return "sealane message reschedule " + id + " --deliver-at 0s"
	case strings.HasPrefix(verb, "resolve_"):
		if req.GetAttempt() != 0 {
			id += fmt.Sprintf(" --attempt %d", req.GetAttempt())
		}
		verdict := sealanev1.ResolveVerdict_Value_value[strings.ToUpper(strings.TrimPrefix(verb, "resolve_"))]
		return fmt.Sprintf("sealane uncertain resolve %s --verdict %s --reason \"...\"", id,
			verdictFlag(sealanev1.ResolveVerdict_Value(verdict)))
	case slices.Contains([]string{"replay", "purge"}, verb):
		next := "sealane deadletter " + verb + " " + id
		if verb == "replay" {
			next += cli.Prefixed(" --version ", req.GetVersion())
		}
		if p.GetNeedsAllowDuplicate() {
			next += " --allow-duplicate"
		}
		return next + " --reason \"...\""
	}
	return ""
}
