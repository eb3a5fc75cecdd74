package main

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/client"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func (a *app) laneCommand() *cobra.Command {
	commands := []*cobra.Command{a.laneList(), a.laneGet(), a.lanePause(), a.laneResume(), a.laneClose(), a.laneReset()}
	a.clientFlags(commands...)
	c := group("lane", "Queues of destinations: whether they send, and if not, why", commands...)
	c.Long = c.Short + ".\n\nA consumer group is named STREAM:SUBSCRIPTION here, and has one slot for each partition."
	return c
}

func (a *app) laneList() *cobra.Command {
	var p paging
	var destination string
	var troubled bool
	c := &cobra.Command{
		Use: "list", Short: "List lanes", Args: args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := p.check(); err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				rows, next, err := fetch(p, func(size int32, token string) ([]*sealanev1.Lane, string, error) {
					resp, err := c.Query().ListLanes(ctx, &sealanev1.ListLanesRequest{
						Destination: destination, TroubledOnly: troubled, PageSize: size, PageToken: token,
					})
					return resp.GetLanes(), resp.GetNextPageToken(), err
				})
				if err != nil {
					return err
				}
				a.warnOfUnknownDestination(ctx, c, cmd, len(rows))
				if a.output == outputJSON {
					return rowsJSON(a, "lanes", rows, next)
				}
				a.printRows(laneTable(rows), len(rows), "no lanes", next)
				for _, l := range rows {
					a.noteHeldKeys(l)
				}
				return nil
			})
		},
	}
	p.flags(c)
	c.Flags().StringVar(&destination, "destination", "", "only of this destination")
	c.Flags().BoolVar(&troubled, "troubled", false, "only lanes that are paused, closed, not ready or failing, or held up by an uncertain message")
	return c
}

// noteHeldKeys says how to free the messages that wait behind uncertain ones.
func (a *app) noteHeldKeys(l *sealanev1.Lane) {
	if l.GetBehindUncertain() > 0 {
		fmt.Fprintf(a.out, "\n%s slot %d: %s\n", l.GetDestination(), l.GetSlot(), heldKeysText(l))
		fmt.Fprintf(a.out, "  to send it again, at the risk of a duplicate: sealane uncertain resolve %s --verdict retry --reason TEXT%s\n",
			l.GetUncertainHead(), a.addrFlag(a.addr))
		fmt.Fprintf(a.out, "  to see all that is uncertain: sealane uncertain list --destination %s%s\n", l.GetDestination(), a.addrFlag(a.addr))
	}
}

func heldKeysText(l *sealanev1.Lane) string {
	n := l.GetBehindUncertain()
	return fmt.Sprintf("%d %s waiting behind an uncertain one, such as %s", n, plural(int(n), "message"), l.GetUncertainHead())
}

func laneTable(rows []*sealanev1.Lane) *table {
	t := &table{}
	t.add("DESTINATION", "SLOT", "SHARD", "GATE", "READINESS", "CIRCUIT", "SENDING", "PENDING", "IN FLIGHT", "UNCERTAIN", "OLDEST DUE")
	for _, l := range rows {
		t.add(l.GetDestination(), slotOf(l), number(l.GetShard()), l.GetGate().String(), readiness(l.GetReadiness()), circuit(l),
			l.GetHold().String(), number(l.GetPending()), number(l.GetInFlight()), number(l.GetUncertain()), at(l.GetOldestDueAt()))
	}
	return t
}

// slotOf is the lane's slot, or that it carries dead letters which are exported to the destination.
func slotOf(l *sealanev1.Lane) string {
	if l.GetExports() {
		return "exports"
	}
	return number(l.GetSlot())
}

func readiness(r sealanev1.Readiness_Value) string {
	if r == sealanev1.Readiness_READINESS_UNSPECIFIED {
		return "-"
	}
	return r.String()
}

// circuit is the phase of the newest target's circuit: the one that new messages go to.
func circuit(l *sealanev1.Lane) string {
	if len(l.GetTargets()) == 0 {
		return "-"
	}
	return l.GetTargets()[len(l.GetTargets())-1].GetCircuit().GetPhase().String()
}

func (a *app) laneGet() *cobra.Command {
	var r reading
	var slot uint32
	c := &cobra.Command{
		Use: "get DESTINATION", Short: "Show a lane: whether it sends, and if not, why", Args: args("DESTINATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			level, err := r.level()
			if err != nil {
				return err
			}
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Query().GetLane(ctx, &sealanev1.GetLaneRequest{
					Destination: args[0], Slot: slot, Consistency: level, Position: r.position, Wait: durationpb.New(r.wait),
				})
				if cmd.Flags().Changed("slot") {
					return answerOne(a, &r, resp.GetLane(), resp.GetRead(), err, printLane)
				}
				if e, ok := client.AsError(err); ok && e.Reason == "LANE_NOT_FOUND" {
					if known, failed := a.knownLanes(ctx, c, args[0]); known || failed != nil {
						return failed
					}
				}
				if err := answerOne(a, &r, resp.GetLane(), resp.GetRead(), err, printLane); err != nil {
					return err
				}
				return a.otherLanes(ctx, c, args[0])
			})
		},
	}
	r.flags(c)
	c.Flags().Uint32Var(&slot, "slot", 0, "which of the destination's lanes; without it slot 0, with a line for each of the others")
	return c
}

// otherLanes lists the lanes of a destination beside slot 0, which was shown. Programs get the one lane that they asked for; the others are mentioned.
func (a *app) otherLanes(ctx context.Context, c *client.Client, destination string) error {
	var others []*sealanev1.Lane
	for l, err := range c.Lanes(ctx, &sealanev1.ListLanesRequest{Destination: destination}) {
		if err != nil {
			return err
		}
		if l.GetSlot() != 0 || l.GetExports() {
			others = append(others, l)
		}
	}
	if len(others) == 0 {
		return nil
	}
	if a.output != outputJSON {
		fmt.Fprintln(a.out)
		laneTable(others).print(a.out)
		printStoppedExports(a.out, others)
	}
	_, err := fmt.Fprintf(a.err, "%s has %d more %s; `sealane lane get %s --slot N%s` shows one\n", destination, len(others), plural(len(others), "lane"),
		destination, a.addrFlag(a.addr))
	return err
}

// printStoppedExports shows the first export lane that cannot reach its target, since the table gives no slot to ask for.
func printStoppedExports(w io.Writer, lanes []*sealanev1.Lane) {
	stopped := func(t *sealanev1.LaneTarget) bool {
		return t.GetBlocked() != nil || t.GetCircuit().GetPhase() == sealanev1.CircuitPhase_OPEN
	}
	for _, l := range lanes {
		if l.GetExports() && slices.ContainsFunc(l.GetTargets(), stopped) {
			fmt.Fprintln(w)
			printLane(w, l)
			return
		}
	}
}

// knownLanes shows the lanes of a destination whose slot 0 had no message yet: other slots, and those that carry dead letters to it.
func (a *app) knownLanes(ctx context.Context, c *client.Client, destination string) (known bool, err error) {
	for l, err := range c.Lanes(ctx, &sealanev1.ListLanesRequest{Destination: destination}) {
		if err != nil {
			return known, err
		}
		known = true
		if a.output != outputJSON {
			printLane(a.out, l)
		} else if err := a.printJSON(l); err != nil {
			return known, err
		}
	}
	return known, nil
}

func printLane(w io.Writer, l *sealanev1.Lane) {
	line := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	if l.GetExports() {
		line("dead letters that are exported to %s, in shard %d", l.GetDestination(), l.GetShard())
	} else {
		line("%s slot %d, in shard %d", l.GetDestination(), l.GetSlot(), l.GetShard())
	}
	if l.GetDestinationDeleted() {
		line("  deleted    the destination is gone; the lane stays for its history")
	}
	line("  now        %s%s", l.GetHold(), prefixed(": ", printable(l.GetHoldExplanation())))
	line("  gate       %s%s%s", l.GetGate(), by(printable(l.GetGateActor())), prefixed(": ", printable(l.GetGateReason())))
	line("  pending    %d: %d scheduled, %d in flight, %d uncertain; %s", l.GetPending(), l.GetScheduled(), l.GetInFlight(), l.GetUncertain(), size(l.GetPendingBytes()))
	if l.GetBehindUncertain() > 0 {
		line("  order      %s; see `sealane uncertain resolve`", heldKeysText(l))
	}
	k := l.GetKept()
	line("  kept       %d delivered, %d dead-lettered, %d cancelled, %d expired", k.GetDelivered(), k.GetDeadLettered(), k.GetCancelled(), k.GetExpired())
	if l.GetHeld() > 0 {
		line("  held       %d dead letters, until they are exported", l.GetHeld())
	}
	line("  oldest due %s", at(l.GetOldestDueAt()))
	s := l.GetLimits()
	line("  limits     %d in flight, %s per second, %d pending", s.GetMaxInFlight(), unlimited(s.GetRatePerSecond()), s.GetMaxPending())
	for _, t := range l.GetTargets() {
		line("  target     %s (version %d): %s, %s", printable(t.GetDescription()), t.GetDestinationVersion(), readiness(t.GetReadiness()), t.GetHold())
		if b := t.GetBlocked(); b != nil {
			since := ""
			if b.GetSince() != nil {
				since = " since " + at(b.GetSince())
			}
			line("    not yet  %s%s%s", b.GetClass(), since, prefixed(": ", printable(b.GetDetail())))
			if b.GetExpected() != "" || b.GetFound() != "" {
				line("             expected %s, found %s", printable(b.GetExpected()), printable(b.GetFound()))
			}
			if !l.GetExports() && (!t.GetCurrent() || t.GetDestinationVersion() > 1) {
				line("             waiting messages keep the version that accepted them; `sealane destination repin` moves them to the newest")
			}
		}
		printCircuit(line, t.GetCircuit())
	}
}

func printCircuit(line func(string, ...any), c *sealanev1.Circuit) {
	text := c.GetPhase().String()
	switch c.GetPhase() {
	case sealanev1.CircuitPhase_OPEN:
		text += fmt.Sprintf(" (%s) at least until %s", or(c.GetReason(), "-"), at(c.GetOpenUntil()))
		if n := c.GetOpenings(); n > 0 {
			text += fmt.Sprintf(", opening %d in a row", n)
		}
	case sealanev1.CircuitPhase_HALF_OPEN:
		text += fmt.Sprintf(", %d trials succeeded in a row", c.GetTrialSuccesses())
	default:
		if n := c.GetConsecutiveFailures(); n > 0 {
			text += fmt.Sprintf(", %d %s in a row", n, plural(int(n), "failure"))
		}
		if n := c.GetRampLimit(); n > 0 {
			text += fmt.Sprintf(", %d in flight allowed while it ramps up", n)
		}
	}
	line("    circuit  %s", text)
	if c.GetLastErrorClass() != "" {
		label := "trouble"
		if c.GetPhase() == sealanev1.CircuitPhase_CLOSED && c.GetConsecutiveFailures() == 0 {
			label = "earlier"
		}
		line("    %s  %s%s", label, c.GetLastErrorClass(), prefixed(": ", printable(c.GetLastErrorDetail())))
	}
}

func unlimited(n uint32) string {
	if n == 0 {
		return "any number"
	}
	return number(n)
}

func (a *app) lanePause() *cobra.Command {
	return a.moveGate("pause", "Stop sending; messages still arrive and still expire", "paused", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
		return &sealanev1.CreateOperationRequest{
			Parameters: &sealanev1.CreateOperationRequest_PauseLane{PauseLane: &sealanev1.PauseLane{Destination: name, Slot: slot}},
		}
	})
}

func (a *app) laneResume() *cobra.Command {
	return a.moveGate("resume", "Send again after a pause", "resumed", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
		return &sealanev1.CreateOperationRequest{
			Parameters: &sealanev1.CreateOperationRequest_ResumeLane{ResumeLane: &sealanev1.ResumeLane{Destination: name, Slot: slot}},
		}
	})
}

const closeHelp = `Closes the queue. What was not sent yet becomes a dead letter with the reason LANE_CLOSED; what is in flight ends as it
ends, without a retry. New messages and replays are refused, also under a new version of the destination. The lane opens
only if the destination is deleted and then applied again. Use pause to stop sending for a while.`

func (a *app) laneClose() *cobra.Command {
	c := a.moveGate("close", "Close a queue and dead-letter what was not sent", "closed", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
		return &sealanev1.CreateOperationRequest{
			Parameters: &sealanev1.CreateOperationRequest_CloseLane{CloseLane: &sealanev1.CloseLane{Destination: name, Slot: slot}},
		}
	})
	var yes bool
	c.Long = closeHelp
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.PreRunE = func(cmd *cobra.Command, args []string) error {
		if dry, err := cmd.Flags().GetBool("dry-run"); err != nil || dry {
			return err
		}
		return a.confirm(yes, "Close "+args[0]+"? Its unsent messages become dead letters, and it takes no more.")
	}
	return c
}

func (a *app) laneReset() *cobra.Command {
	return a.moveGate("reset", "Close the circuit at once, forget its failures and accept a recreated topic or stream", "circuit reset", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
		return &sealanev1.CreateOperationRequest{
			Parameters: &sealanev1.CreateOperationRequest_ResetCircuit{ResetCircuit: &sealanev1.ResetCircuit{Destination: name, Slot: slot}},
		}
	})
}

// moveGate is the command of one move of the gate.
func (a *app) moveGate(verb, short, done string, build func(name string, slot *uint32) *sealanev1.CreateOperationRequest) *cobra.Command {
	var slot uint32
	var operation, why string
	var dryRun bool
	c := &cobra.Command{
		Use: verb + " DESTINATION --reason TEXT", Short: short, Args: args("DESTINATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkReason(why); err != nil {
				return err
			}
			var one *uint32
			if cmd.Flags().Changed("slot") {
				one = &slot
			}
			return a.call(cmd, func(ctx context.Context, c *client.Client) error {
				if dryRun {
					return a.planGate(ctx, c, verb, args[0], one)
				}
				return a.operate(ctx, c, operation, why, build(args[0], one), "lane "+args[0]+": "+done)
			})
		},
	}
	c.Flags().Uint32Var(&slot, "slot", 0, "only this lane of the destination; default: all")
	operationFlags(c, &operation, &why, &dryRun)
	return c
}

// planGate shows the lanes that a move of the gate would touch.
func (a *app) planGate(ctx context.Context, c *client.Client, verb, destination string, slot *uint32) error {
	var rows []*sealanev1.Lane
	for l, err := range c.Lanes(ctx, &sealanev1.ListLanesRequest{Destination: destination, Slot: slot}) {
		if err != nil {
			return err
		}
		rows = append(rows, l)
	}
	if a.output == outputJSON {
		return rowsJSON(a, "lanes", rows, "")
	}
	if len(rows) > 0 {
		fmt.Fprintf(a.out, "Would %s (nothing was changed):\n", verb)
	}
	a.printRows(laneTable(rows), len(rows), "no lanes", "")
	return nil
}
