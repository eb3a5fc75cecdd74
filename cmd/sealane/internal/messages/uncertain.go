package messages

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/stream"
)

func uncertainCommand(a *cli.App) *cobra.Command {
	return a.ClientGroup("uncertain", "List and resolve delivery attempts whose outcome is unknown",
		uncertainList(a), uncertainResolve(a))
}

func uncertainList(a *cli.App) *cobra.Command {
	var r cli.ReadFlags
	var p cli.Paging
	var age time.Duration
	req := &sealanev1.ListUncertainAttemptsRequest{IncludeCounts: true}
	all := &sealanev1.ListUncertainAttemptsResponse{}
	page := func(
		ctx context.Context, c *client.Client, size int32, token string,
	) ([]*sealanev1.UncertainAttempt, string, error) {
		req.PageSize = size
		req.PageToken = token
		resp, err := c.Query().ListUncertainAttempts(ctx, req)
		err = cmp.Or(err, cli.CheckReads(r.Position, resp.GetReads()...))
		if req.IncludeCounts {
			all.Counts = resp.GetCounts()
			all.CountsCapped = resp.GetCountsCapped()
			req.IncludeCounts = false
		}
		return resp.GetUncertainAttempts(), resp.GetNextPageToken(), err
	}
	c := &cobra.Command{
		Use: "list", Short: "List messages with an unknown outcome, oldest first",
		Args: cli.Args(),
		Long: "Lists the messages with an unknown outcome, oldest first, " +
			"with the receiver's response to the last probe\n" +
			"(uncertainty.probe) and what happens next automatically. " +
			"--message ID shows one message in full detail,\nand what each verdict would do. " +
			"JSON has a row for each unknown attempt.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := cmp.Or(r.Fill(req), p.Check())
			if err != nil {
				return err
			}
			req.ByMessage = req.MessageId == "" && !a.JSON()
			if age > 0 {
				req.MinAge = durationpb.New(age)
			}
			if cli.AllNamespaces(cmd) {
				req.IncludeCounts = false
				list := cli.List[*sealanev1.UncertainAttempt]{
					Name: "uncertain_attempts", None: noneUncertain, Page: page,
					Table: func(rows []*sealanev1.UncertainAttempt) *cli.Table { return uncertainTable(a, rows) },
				}
				return list.PrintAllNamespaces(a, cmd, p)
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				all.UncertainAttempts, all.NextPageToken, err = cli.FetchPages(p,
					func(size int32, token string) ([]*sealanev1.UncertainAttempt, string, error) {
						return page(ctx, c, size, token)
					})
				if err != nil {
					return err
				}
				a.WarnOfUnknownDestination(ctx, c, cmd, len(all.UncertainAttempts))
				if a.JSON() {
					return a.PrintJSON(all)
				}
				printUncertainList(a, all, req.GetMessageId() != "")
				return nil
			})
		},
	}
	r.Register(c)
	p.Register(c)
	cli.AllNamespacesFlag(c)
	c.Flags().StringVar(&req.Destination, "destination", "", "filter by destination")
	c.Flags().StringVar(&req.Cause, "cause", "", "only with this cause, for example TIMEOUT")
	c.Flags().StringVar(&req.MessageId, "message", "", "show only this message, in full detail")
	cli.DurationVar(c.Flags(), &age, "min-age", 0, "only those that have been unknown for at least this long")
	return c
}

const noneUncertain = "nothing is uncertain"

func uncertainTable(a *cli.App, rows []*sealanev1.UncertainAttempt) *cli.Table {
	t := cli.NewTable("UNKNOWN SINCE", "DESTINATION", "CAUSE", "MESSAGE", "GEN", "ATTEMPTS",
		"RECEIVER SAYS", "NEXT", "KEY")
	for _, u := range rows {
		t.Add(cli.Duration(u.GetAge().AsDuration())+" ago", u.GetDestination(), cmp.Or(u.GetCause(), "-"),
			u.GetMessageId(), cli.Number(u.GetGeneration()), cli.Number(u.GetAttemptsUnknown()),
			probeSummary(u.GetLastProbe()), automaticNextStep(u), cmp.Or(u.GetIdempotencyKey(), "-"))
	}
	if !a.Verbose {
		t.Omit("GEN")
	}
	if !slices.ContainsFunc(rows, func(u *sealanev1.UncertainAttempt) bool { return u.GetLastProbe() != nil }) {
		t.Omit("RECEIVER SAYS")
	}
	return t
}

// cannotArriveLate is the condition for the verdict not-delivered. A receiver that is frozen or overloaded still has
// the request in its socket, and carries it out later.
const cannotArriveLate = "and the receiver has been responding for a while, so that the request cannot arrive late"

// printUncertainList prints one line for each message, or all details if full is set. Suggested commands go to standard
// error.
func printUncertainList(a *cli.App, all *sealanev1.ListUncertainAttemptsResponse, full bool) {
	rows, t := all.GetUncertainAttempts(), &cli.Table{}
	if full {
		for i, u := range rows {
			if i > 0 {
				fmt.Fprintln(a.Out)
			}
			printUncertain(a, u)
		}
	} else {
		t = uncertainTable(a, rows)
	}
	a.PrintRows(t, len(rows), noneUncertain, all.GetNextPageToken())
	if len(rows) == 0 {
		return
	}
	if !full {
		fmt.Fprintln(a.Err, countSummary(all))
	}
	id := rows[0].GetMessageId()
	fmt.Fprintf(a.Err, "next: look for %s at the receiver. If it is there:\n", receiverKey(id, rows[0]))
	fmt.Fprintln(a.Err, " ", a.Suggest(`sealane uncertain resolve %s --verdict delivered --reason "..."`, id))
	fmt.Fprintf(a.Err, "if it is not, %s:\n", cannotArriveLate)
	fmt.Fprintln(a.Err, " ", a.Suggest(`sealane uncertain resolve %s --verdict not-delivered --reason "..."`, id))
	if !full {
		fmt.Fprintln(a.Err, "all that is known about it, and what each decision would do:")
		fmt.Fprintln(a.Err, " ", a.Suggest("sealane uncertain list --message %s", id))
	}
}

// countSummary returns a line with the number of uncertain messages, in total and by destination and cause.
func countSummary(all *sealanev1.ListUncertainAttemptsResponse) string {
	var total uint64
	text := ""
	for i, c := range all.GetCounts() {
		total += c.GetAttempts()
		if i < maxCountGroups {
			text += fmt.Sprintf(", %d %s %s", c.GetAttempts(), cli.Printable(c.GetDestination()),
				cli.Printable(c.GetCause()))
		}
	}
	if len(all.GetCounts()) > maxCountGroups {
		text += ", and others"
	}
	if all.GetCountsCapped() {
		return fmt.Sprintf("at least %d are unknown: %s", total, text[min(len(text), 2):])
	}
	return fmt.Sprintf("%d unknown: %s", total, text[min(len(text), 2):])
}

// maxCountGroups is how many pairs of destination and cause the summary names.
const maxCountGroups = 5

// probeSummary describes the answer to the last probe in a few words.
func probeSummary(p *sealanev1.ProbeReport) string {
	switch p.GetAnswer() {
	case sealanev1.ProbeAnswer_FOUND:
		return "it has it"
	case sealanev1.ProbeAnswer_ABSENT:
		return "not there"
	case sealanev1.ProbeAnswer_NO_STATEMENT:
		if p.GetStatus() == 0 {
			return "inconclusive (" + cli.Printable(p.GetErrorClass()) + ")"
		}
		return fmt.Sprintf("status %d", p.GetStatus())
	case sealanev1.ProbeAnswer_NO_ANSWER:
		return "no answer, " + p.GetErrorClass()
	}
	return "not asked"
}

// nextProbe describes when the receiver of an uncertain message is next probed. It returns "" if there is no probe or
// the lookup fails, since the text is only advice.
func nextProbe(ctx context.Context, c *client.Client, m *sealanev1.Message) string {
	if m.GetState() != sealanev1.GenerationState_UNCERTAIN {
		return ""
	}
	resp, _ := c.Query().ListUncertainAttempts(ctx, &sealanev1.ListUncertainAttemptsRequest{MessageId: m.GetId()})
	for _, u := range resp.GetUncertainAttempts() {
		if u.GetLastProbe() != nil {
			return automaticNextStep(u)
		}
	}
	return ""
}

// automaticNextStep describes what will happen to an unknown attempt without an operator.
func automaticNextStep(u *sealanev1.UncertainAttempt) string {
	switch {
	case u.GetNextAttemptAt() != nil && stream.IsSubscription(u.GetDestination()):
		return "goes to the next reader"
	case u.GetNextAttemptAt() != nil:
		return "sent again " + cli.Time(u.GetNextAttemptAt())
	case u.GetLastProbe() == nil:
		return "waits for you"
	case u.GetLastProbe().GetNextAt() == nil:
		return "being asked now"
	case u.GetLastProbe().GetAskedAt() == nil:
		return "asked " + cli.Time(u.GetLastProbe().GetNextAt())
	}
	return "asked again " + cli.Time(u.GetLastProbe().GetNextAt())
}

// printUncertain prints one attempt in full: its age and cause, what is known, and the effect of each verdict.
func printUncertain(a *cli.App, u *sealanev1.UncertainAttempt) {
	line := func(format string, args ...any) { fmt.Fprintf(a.Out, format+"\n", args...) }
	line("%s%s attempt %d to %s", u.GetMessageId(), a.Verbose.Detail(" generation %d", u.GetGeneration()),
		u.GetAttempt(), u.GetDestination())
	line("  age     %s, since %s", cli.Duration(u.GetAge().AsDuration()), cli.Time(u.GetSince()))
	line("  cause   %s; its message is %s", cmp.Or(failure.Text(u.GetCause()), "-"), u.GetGenerationState())
	line("  at the receiver look for %s", receiverKey(u.GetMessageId(), u))
	if name := u.GetLedger().GetConsumer(); name != "" {
		line("  lease   of consumer %s", cli.Printable(name))
	}
	if k := u.GetHoldsOrderingKey(); k != "" {
		line("  blocks  everything behind it under ordering key %s", cli.Printable(k))
	}
	if n := u.GetNextAttemptAt(); n != nil {
		line("  next    its policy sends it again %s", cli.Time(n))
	}
	if p := u.GetLastProbe(); p != nil && p.GetAskedAt() == nil {
		next := automaticNextStep(&sealanev1.UncertainAttempt{LastProbe: p})
		line("  probe   no answer yet; the receiver is %s", next)
	} else if p != nil {
		line("  probe   asked %s: %s; %s", cli.Time(p.GetAskedAt()), probeSummary(p), cli.Printable(p.GetMeaning()))
		if p.GetStatus() == 0 && p.GetDetail() != "" {
			line("          %s", cli.Printable(p.GetDetail()))
		}
		if p.GetCountsFrom() != nil {
			line("          the same answer settles it from %s on", cli.Time(p.GetCountsFrom()))
		}
	}
	for i, k := range u.GetKnown() {
		line("  %-7s %s", cli.FirstLabel(i, "known"), cli.Printable(k))
	}
	printResponse(line, u.GetLedger().GetOutcome().GetEvidence(), a.Verbose)
	for i, s := range u.GetActions() {
		line("  %-7s %s", cli.FirstLabel(i, "may do"), actionText(s))
	}
}

func actionText(s *sealanev1.SafeAction) string {
	text := verdictFlag(s.GetVerdict()) + ": "
	switch {
	case !s.GetAllowed():
		text += "not now"
	case s.GetDuplicatePossible():
		text += "the receiver could get it twice"
	default:
		text += "no duplicate can come of it"
	}
	if s.GetOverride() {
		text += ", recorded as an override"
	}
	return text + cli.Prefixed("; ", cli.Printable(s.GetExplanation()))
}

// verdicts maps the values of --verdict to the API's verdicts. The first word for a verdict is the one that is printed.
var verdicts = []struct {
	word    string
	verdict sealanev1.ResolveVerdict_Value
}{
	{"delivered", sealanev1.ResolveVerdict_PUBLISHED},
	{"not-delivered", sealanev1.ResolveVerdict_NOT_PUBLISHED},
	{"published", sealanev1.ResolveVerdict_PUBLISHED},
	{"not-published", sealanev1.ResolveVerdict_NOT_PUBLISHED},
	{"retry", sealanev1.ResolveVerdict_RETRY},
	{"dead-letter", sealanev1.ResolveVerdict_DEAD_LETTER},
}

func verdictFlag(v sealanev1.ResolveVerdict_Value) string {
	for _, x := range verdicts {
		if x.verdict == v {
			return x.word
		}
	}
	return v.String()
}
