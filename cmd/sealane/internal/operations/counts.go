package operations

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/failure"
)

// wording has the noun for the items that a kind of operation counts, and the verb for what it does to each.
type wording struct{ thing, done string }

// wordings has the wording of the operations on lanes and messages. A new kind needs no entry: see wordingOf.
var wordings = map[string]wording{
	"replay":           {"message", "replayed"},
	"resolve":          {"message", "resolved"},
	"purge":            {"message", "purged"},
	"abandon_export":   {"export", "abandoned"},
	"pause_lane":       {"lane", "paused"},
	"resume_lane":      {"lane", "resumed"},
	"close_lane":       {"message", "dead-lettered"},
	"reset_circuit":    {"lane", "reset"},
	"repin_messages":   {"message", "moved"},
	"cancel_messages":  {"message", "cancelled"},
	"erase":            {"record", "erased"},
	"delete_namespace": {"record", "removed"},
	"recover":          {"message", "queued for delivery"},

	"repeat_changes":          {"change", "repeated"},
	"apply_endpoint_defaults": {"endpoint", "given the defaults"},
}

// wordingOf returns an operation's wording, and whether its result is printed as counts rather than as a list of
// targets. Every kind with a dry run counts items, so it gets a general wording if wordings has none.
func wordingOf(op *sealanev1.Operation) (w wording, counted bool) {
	if w, ok := wordings[operationKind(op)]; ok {
		return w, true
	}
	if p := parametersOf(op); p != nil && p.Message().Fields().ByName("dry_run") != nil {
		return wording{"item", "changed"}, true
	}
	return wording{}, false
}

// countNoun returns the noun for n of the items that an operation counts.
func countNoun(op *sealanev1.Operation, n uint64) string {
	if w, ok := wordingOf(op); ok {
		return cli.Plural(n, w.thing)
	}
	if op.GetRotateKeys() != nil {
		return cli.Plural(n, "stored secret")
	}
	return cli.Plural(n, "step")
}

// isDryRun reports whether an operation, or the request for one, is a dry run.
func isDryRun(m proto.Message) bool {
	field := parametersOf(m)
	if field == nil {
		return false
	}
	p := m.ProtoReflect().Get(field).Message()
	flag := p.Descriptor().Fields().ByName("dry_run")
	return flag != nil && p.Get(flag).Bool()
}

// printCounts prints the result of an operation on lanes or messages: its counts, why items were skipped, and for a dry
// run a sample.
func printCounts(a *cli.App, op *sealanev1.Operation) {
	w, p := a.Out, op.GetProgress()
	kind, _ := wordingOf(op)
	verb := kind.done
	if isDryRun(op) {
		verb = "would be " + verb + " (nothing was changed)"
	}
	fmt.Fprintf(w, "%s: %s (operation %s)\n", describeOperation(op), op.GetState(), op.GetOperationId())
	defer printLeftByErasure(w, op.GetErasure())
	cancelled := op.GetState() == sealanev1.OperationState_CANCELLED
	if cancelled {
		fmt.Fprintln(w, "  more may remain: these counts cover only what it reached")
	}
	if p.GetRecover() != nil {
		printRecovered(a, w, op)
		return
	}
	if op.GetCloseLane() != nil && op.GetState() == sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING {
		fmt.Fprintln(w, a.Advice("  messages that are in flight or uncertain remain; see `sealane uncertain list`"))
	}
	if deleted := op.GetDeleteNamespace(); deleted.GetGrace() != nil {
		fmt.Fprintf(a.Advising(w), "  namespace %s is suspended until its grace ends; "+
			"`sealane namespace restore %[1]s --reason TEXT` brings it back\n", deleted.GetNamespace())
		return
	}
	if op.GetSeek() != nil {
		printMoves(a, op)
		return
	}
	if op.GetCancelMessages().GetUndo() {
		fmt.Fprintf(w, "  %s\n", cli.Printable(cmp.Or(op.GetError().GetMessage(),
			"the withdrawal is taken back; recover --include-skipped, or a seek of a group, can send the events that "+
				"a stream has, and those that were still delayed must be published again under new keys")))
		return
	}
	if op.GetCancelMessages() != nil {
		printUncancelled(w, op)
	}
	if n := p.GetHeldCancelled(); n > 0 {
		fmt.Fprintf(w, "  %s %s\n", unrelayedText(n), verb)
	}
	if closed := op.GetCloseLane(); closed.GetDeleteDestination() {
		fmt.Fprintf(w, "  destination %s is deleted\n", closed.GetDestination())
	} else if deleted := op.GetDeleteNamespace(); deleted != nil {
		if op.GetState() == sealanev1.OperationState_COMPLETED {
			fmt.Fprintf(w, "  namespace %s is deleted\n", deleted.GetNamespace())
		}
	} else if p.GetMatched()+p.GetHeldCancelled() == 0 && !cancelled {
		thing := kind.thing
		if op.GetCancelMessages() != nil {
			thing = "waiting " + thing
		}
		if sweepLeftSome(op) {
			fmt.Fprintf(w, "  no %s matched%s\n", thing, searched(op))
			printLeftBySweep(a, op)
			return
		}
		if withdraws(op) { // it also holds for events that have no waiting message
			fmt.Fprintf(w, "  no %s matched%s\n", thing, searched(op))
			return
		}
		fmt.Fprintf(w, "  there was nothing to do: no %s matched%s\n", thing, searched(op))
		a.FoundNothing()
		return
	}
	total := p.GetMatched()
	if cancelled && !p.GetTotalEstimated() {
		total = max(total, p.GetTotal())
	}
	if n := p.GetDestinations(); n > 0 {
		verb = fmt.Sprintf("in %s %s", cli.Count(n, "destination"), verb)
	}
	fmt.Fprintf(w, "  %d of %d %s %s\n", p.GetApplied(), total, countNoun(op, total), verb)
	if op.GetApplyEndpointDefaults() != nil {
		printRollout(w, op)
		return
	}
	if op.GetRepeatChanges() != nil {
		printRepeat(a, op)
		return
	}
	printDetails(a, op)
	if sweepLeftSome(op) {
		printLeftBySweep(a, op)
	}
	if isDryRun(op) {
		printSample(a, op)
	}
}

// printRepeat says what has become of the changes that a repeat_changes has not repeated.
func printRepeat(a *cli.App, op *sealanev1.Operation) {
	p := op.GetProgress()
	if p.GetSkipped() > 0 {
		fmt.Fprintf(a.Out, "  %d left out or needless, as `sealane cluster changes` shows\n", p.GetSkipped())
	}
	if p.GetFailed() > 0 {
		fmt.Fprintf(a.Out, "  %d still waiting: %s\n", p.GetFailed(), cli.Printable(op.GetTargets()[0].GetNote()))
	}
}

// searched says where an operation that found nothing has looked, since the user may have meant another namespace.
func searched(op *sealanev1.Operation) string {
	if op.GetCancelMessages().GetAllNamespaces() || op.GetRecover().GetAllNamespaces() {
		return " in any namespace"
	}
	return cli.Prefixed(" in the namespace ", op.GetNamespace())
}

// sweepLeftSome reports whether an operation on all destinations has ended with something left undone.
func sweepLeftSome(op *sealanev1.Operation) bool {
	if op.GetState() != sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING {
		return false
	}
	cancel, recovery := op.GetCancelMessages(), op.GetRecover()
	return cancel.GetAllDestinations() || cancel.GetAllNamespaces() ||
		recovery.GetAllDestinations() || recovery.GetAllNamespaces()
}

// withdraws reports whether a cancellation has the parameters of a withdrawal.
func withdraws(op *sealanev1.Operation) bool {
	p := op.GetCancelMessages()
	return (p.GetAllDestinations() || p.GetAllNamespaces()) && p.GetIncludeHeld() &&
		(p.GetEventType() != "" || p.GetAcceptedAfter() != nil || p.GetAcceptedBefore() != nil)
}

// printLeftBySweep says where an operation on all destinations has left something, and what to do about it.
func printLeftBySweep(a *cli.App, op *sealanev1.Operation) {
	fmt.Fprintf(a.Out, "  %s\n", cli.Printable(op.GetError().GetMessage()))
	try := "run the command for one of them to see what it leaves"
	switch {
	case op.GetCancelMessages() == nil:
	case op.GetProgress().GetFailed() > 0:
		try = "after a restore from a backup, add --include-restored"
	case !withdraws(op):
		try += ". A retry may still send any that are uncertain, unless you withdraw their events: " +
			"add --include-held, and --event-type or --since"
	}
	fmt.Fprintf(a.Out, "  %-8s %s\n", "try", a.Advice(try))
}

// printDetails prints the labelled lines below an operation's counts.
func printDetails(a *cli.App, op *sealanev1.Operation) {
	w, p := a.Out, op.GetProgress()
	label := "of them"
	switch {
	case op.GetReplay() != nil:
		label = "earlier" // these are the reasons from before the replay
	case op.GetErase() != nil:
		label = "messages" // the other records are entries, which have no reason
	}
	for i, c := range counts(op, (*sealanev1.OperationTarget).GetMatchedReasons) {
		fmt.Fprintf(w, "  %-8s %d: %s\n", cli.FirstLabel(i, label), c.GetCount(),
			cmp.Or(failure.Reason(c.GetReason()), c.GetReason()))
	}
	for i, c := range counts(op, (*sealanev1.OperationTarget).GetRefusals) {
		fmt.Fprintf(w, "  %-8s %d %s\n", cli.FirstLabel(i, "left"), c.GetCount(), c.GetReason())
	}
	for _, t := range op.GetTargets() {
		if op.GetErase() != nil && t.GetError() != nil {
			fmt.Fprintf(w, "  %-8s %s\n", "why", cli.Printable(t.GetError().GetMessage()))
		}
	}
	// The advice for a rejected operation is printed with its error.
	if op.GetState() != sealanev1.OperationState_REJECTED {
		for i, try := range adviceForRefusals(op) {
			fmt.Fprintf(w, "  %-8s %s\n", cli.FirstLabel(i, "try"), a.Advice(try))
		}
	}
	if p.GetSkipped() > 0 && op.GetErase() != nil {
		fmt.Fprintf(w, "  %-8s %d erased before\n", "left", p.GetSkipped())
	}
	if e := op.GetFileErasure(); e != nil && erasedSome(op) {
		fmt.Fprintf(w, "  %-8s %s\n", "files", fileErasureText(e))
	}
	if op.GetResumeLane().GetSkipMissed() {
		fmt.Fprintf(w, "  %-8s %d skipped\n", "missed", p.GetMissedSkipped())
	}
	if n := p.GetLeftInStreams(); n > 0 {
		fmt.Fprintf(a.Advising(w),
			"  %-8s streams may still store the payload of %d %s; `sealane stream erase` removes an entry\n",
			"note", n, countNoun(op, n))
	}
	missing := 0
	for _, t := range op.GetTargets() {
		if t.GetProgress().GetMatched() > 0 && len(t.GetSample()) == 0 && t.GetNote() != "" {
			fmt.Fprintf(w, "  %-8s %s: %s\n", cli.FirstLabel(missing, "missing"), targetName(t),
				cli.Printable(t.GetNote()))
			missing++
		}
	}
}

// adviceForRefusals returns the advice for each kind of an operation's refusals, the commonest first. If there are
// several kinds, each advice begins with its reason.
func adviceForRefusals(op *sealanev1.Operation) (list []string) {
	refusals := counts(op, (*sealanev1.OperationTarget).GetRefusals)
	for _, refusal := range refusals {
		reason := refusal.GetReason()
		try := cmp.Or(adviceForKind(op, reason), cli.ReasonAdvice(reason))
		if try == "" {
			continue
		}
		if len(refusals) > 1 {
			try = reason + ": " + try
		}
		list = append(list, try)
	}
	return list
}

func printSample(a *cli.App, op *sealanev1.Operation) {
	row := 0
	for _, t := range op.GetTargets() {
		for _, s := range t.GetSample() {
			if row < maxSample && s.GetMessageId() != "" {
				fmt.Fprintf(a.Out, "  %-8s %s%s%s\n", cli.FirstLabel(row, "sample"), s.GetMessageId(),
					a.Verbose.Detail(" generation %d", s.GetGeneration()), cli.Prefixed(": ", s.GetRefused()))
				row++
			}
		}
	}
}

// maxSample is how many sample messages the text output shows. --output json has all of them.
const maxSample = 10

// counts adds up what an operation's targets (its shards or the control group) counted by reason, the most frequent
// first.
func counts(
	op *sealanev1.Operation, of func(*sealanev1.OperationTarget) []*sealanev1.OperationCount,
) (all []*sealanev1.OperationCount) {
	for _, t := range op.GetTargets() {
		for _, c := range of(t) {
			i := slices.IndexFunc(all, func(have *sealanev1.OperationCount) bool {
				return have.GetReason() == c.GetReason()
			})
			if i < 0 {
				all = append(all, &sealanev1.OperationCount{Reason: c.GetReason(), Count: c.GetCount()})
				continue
			}
			all[i].Count += c.GetCount()
		}
	}
	slices.SortFunc(all, func(a, b *sealanev1.OperationCount) int {
		return cmp.Or(cmp.Compare(b.GetCount(), a.GetCount()), cmp.Compare(a.GetReason(), b.GetReason()))
	})
	return all
}

func printRollout(w io.Writer, op *sealanev1.Operation) {
	p := op.GetProgress()
	if p.GetSkipped() > 0 {
		fmt.Fprintf(w, "  %-8s %d with these defaults already\n", "left", p.GetSkipped())
	}
	note := cli.Printable(op.GetTargets()[0].GetNote())
	fmt.Fprintf(w, "  %-8s %s\n", "with", strings.ReplaceAll(note, "; ", "\n           "))
}

// printMoves prints where a seek has found each partition's cursor, and the command that puts it back.
func printMoves(a *cli.App, op *sealanev1.Operation) {
	for _, m := range op.GetProgress().GetMoves() {
		fmt.Fprintf(a.Out, "  %-8s from %s to %s, %s\n", "next", m.GetFrom(), m.GetTo(), moveText(m))
		if !isDryRun(op) {
			fmt.Fprintf(a.Advising(a.Out), "  %-8s `sealane subscription seek %s --to %s --reason TEXT`\n", "undo",
				op.GetSeek().GetSubscription(), m.GetFrom())
		}
	}
	goesBack := func(m *sealanev1.CursorMove) bool { return m.GetEntries() < 0 }
	if isDryRun(op) {
		fmt.Fprintln(a.Out, "  nothing was changed")
	} else if slices.ContainsFunc(op.GetProgress().GetMoves(), goesBack) {
		fmt.Fprintf(a.Out, "  %-8s %s\n", "note",
			a.Advice("messages made of those entries meanwhile stay; to end them, run "+
				"`sealane message cancel --destination NAME --since TIME --reason TEXT`"))
	}
}

func moveText(m *sealanev1.CursorMove) string {
	if n := m.GetEntries(); n < 0 {
		return fmt.Sprintf("which reads up to %s again", cli.Count(-n, "event"))
	}
	return fmt.Sprintf("which skips up to %s", cli.Count(m.GetEntries(), "event"))
}

// printUncancelled prints what a cancellation has left because the receiver may have it.
func printUncancelled(w io.Writer, op *sealanev1.Operation) {
	for _, t := range op.GetTargets() {
		if t.GetNote() != "" && t.GetProgress().GetFailed() == 0 {
			fmt.Fprintf(w, "  not cancelled in %s: %s\n", targetName(t), cli.Printable(t.GetNote()))
		}
	}
}
