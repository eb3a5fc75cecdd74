package operations

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/failure"
)

func laneCommand(a *cli.App) *cobra.Command {
	c := a.ClientGroup("lane", "Inspect and control lanes, the delivery queues of destinations",
		laneList(a), laneGet(a), lanePause(a), laneResume(a), laneClose(a), laneReset(a))
	c.Long = c.Short + ".\n\nA consumer group is named STREAM:SUBSCRIPTION here, and has one slot for each partition."
	return c
}

func laneList(a *cli.App) *cobra.Command {
	var destination string
	var troubled bool
	page := func(ctx context.Context, c *client.Client, size int32, token string) ([]*sealanev1.Lane, string, error) {
		resp, err := c.Query().ListLanes(ctx, &sealanev1.ListLanesRequest{
			Destination: destination, TroubledOnly: troubled, PageSize: size, PageToken: token,
		})
		return resp.GetLanes(), resp.GetNextPageToken(), err
	}
	notes := func(_ context.Context, _ *client.Client, rows []*sealanev1.Lane) {
		for _, l := range rows {
			noteHeldKeys(a, l)
		}
	}
	c := cli.List[*sealanev1.Lane]{Name: "lanes", Page: page, Table: laneTable, Notes: notes}.Command(a, "List lanes")
	c.Flags().StringVar(&destination, "destination", "", "filter by destination")
	c.Flags().BoolVar(&troubled, "troubled", false,
		"only lanes that are paused, disabled, closed, failing or behind, or that need a decision")
	return c
}

// noteHeldKeys prints how to unblock the messages of a lane that wait behind an uncertain message of their ordering
// key.
func noteHeldKeys(a *cli.App, l *sealanev1.Lane) {
	if l.GetBehindUncertain() > 0 {
		fmt.Fprintf(a.Out, "\n%s slot %d: %s\n", l.GetDestination(), l.GetSlot(), heldKeysText(l))
		fmt.Fprintln(a.Out, "  to send it again, at the risk of a duplicate:",
			a.Suggest("sealane uncertain resolve %s --verdict retry --reason TEXT", l.GetUncertainHead()))
		fmt.Fprintln(a.Out, "  to see all that is uncertain:",
			a.Suggest("sealane uncertain list --destination %s", l.GetDestination()))
	}
}

func heldKeysText(l *sealanev1.Lane) string {
	n := l.GetBehindUncertain()
	return fmt.Sprintf("%s waiting behind an uncertain one, such as %s", cli.Count(n, "message"),
		l.GetUncertainHead())
}

func laneTable(rows []*sealanev1.Lane) *cli.Table {
	t := cli.NewTable("DESTINATION", "SLOT", "SHARD", "STATE", "CIRCUIT", "PENDING", "IN FLIGHT", "UNCERTAIN",
		"OLDEST DUE", "WHY")
	for _, l := range rows {
		t.Add(l.GetDestination(), slotOf(l), cli.Number(l.GetShard()), cli.SendState(l.GetSendStatus()), circuit(l),
			cli.Number(l.GetPending()), cli.Number(l.GetInFlight()), cli.Number(l.GetUncertain()),
			cli.Time(l.GetOldestDueAt()), cli.WhyNotSending(l.GetSendStatus(), l))
	}
	return t
}

// slotOf returns the lane's slot number, or "exports" for a lane of exported dead letters.
func slotOf(l *sealanev1.Lane) string {
	if l.GetExports() {
		return "exports"
	}
	return cli.Number(l.GetSlot())
}

// omitOnlySlot removes a table's column of slots, unless it tells some of the lanes apart.
func omitOnlySlot(a *cli.App, t *cli.Table, lanes []*sealanev1.Lane) {
	isFurther := func(l *sealanev1.Lane) bool { return l.GetSlot() > 0 || l.GetExports() }
	if !bool(a.Verbose) && !slices.ContainsFunc(lanes, isFurther) {
		t.Omit("SLOT")
	}
}

// circuit returns the circuit phase of the lane's current target: the URL or topic to which new messages go. After a
// rollback of the destination, the current target is not the last in the list. It has no circuit until its first
// message.
func circuit(l *sealanev1.Lane) string {
	targets := l.GetTargets()
	i := slices.IndexFunc(targets, (*sealanev1.LaneTarget).GetCurrent)
	if i < 0 {
		return "-"
	}
	return targets[i].GetCircuit().GetPhase().String()
}

func laneGet(a *cli.App) *cobra.Command {
	var r cli.ReadFlags
	var slot uint32
	c := &cobra.Command{
		Use: "get DESTINATION", Short: "Show a lane's state, and why it is not sending", Args: cli.Args("DESTINATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &sealanev1.GetLaneRequest{Destination: args[0], Slot: slot}
			if err := r.Fill(req); err != nil {
				return err
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := getLane(ctx, c, req)
				args[0] = req.GetDestination()
				show := func(_ io.Writer, l *sealanev1.Lane) { printLane(a, l) }
				if cmd.Flags().Changed("slot") {
					return cli.PrintRead(a, &r, resp.GetLane(), resp.GetRead(), err, show)
				}
				if e, ok := client.AsError(err); ok && e.Reason == "LANE_NOT_FOUND" {
					if known, failed := knownLanes(ctx, a, c, args[0]); known || failed != nil {
						return failed
					}
				}
				if err := cli.PrintRead(a, &r, resp.GetLane(), resp.GetRead(), err, show); err != nil {
					return err
				}
				return otherLanes(ctx, a, c, args[0])
			})
		},
	}
	r.Register(c)
	c.Flags().Uint32Var(&slot, "slot", 0, "lane number; default: slot 0, with a summary of the other lanes")
	return c
}

// getLane reads a lane. If no destination has the name and a consumer group does, it changes req to that group's lane.
func getLane(ctx context.Context, c *client.Client, req *sealanev1.GetLaneRequest) (*sealanev1.GetLaneResponse, error) {
	resp, err := c.Query().GetLane(ctx, req)
	e, refused := client.AsError(err)
	if !refused || e.Code != codes.NotFound || cli.UnknownDestination(ctx, c, req.GetDestination()) == nil {
		return resp, err
	}
	// Without such a group, the first error stands.
	group, _ := c.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: req.GetDestination()})
	if group.GetSubscription().GetLane() == "" {
		return resp, err
	}
	req.Destination = group.GetSubscription().GetLane()
	return c.Query().GetLane(ctx, req)
}

// otherLanes lists a destination's lanes other than slot 0, which was already shown. With JSON output it only mentions
// them on standard error.
func otherLanes(ctx context.Context, a *cli.App, c *client.Client, destination string) error {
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
	if !a.JSON() {
		fmt.Fprintln(a.Out)
		laneTable(others).Print(a.Out)
		printStoppedExports(a, others)
	}
	_, err := fmt.Fprintf(a.Advising(a.Err), "%s has %d more %s; `sealane lane get %[1]s --slot N` shows one\n",
		destination, len(others), cli.Plural(len(others), "lane"))
	return err
}

// printStoppedExports prints the details of the first export lane that cannot reach its target. The user cannot ask for
// such a lane, because it has no slot number.
func printStoppedExports(a *cli.App, lanes []*sealanev1.Lane) {
	stopped := func(t *sealanev1.LaneTarget) bool {
		return t.GetBlocked() != nil || t.GetCircuit().GetPhase() == sealanev1.CircuitPhase_OPEN
	}
	for _, l := range lanes {
		if l.GetExports() && slices.ContainsFunc(l.GetTargets(), stopped) {
			fmt.Fprintln(a.Out)
			printLane(a, l)
			return
		}
	}
}

// knownLanes prints the lanes of a destination whose slot 0 has had no message yet: its other slots, and the lanes that
// export dead letters to it. It reports whether there are any.
func knownLanes(ctx context.Context, a *cli.App, c *client.Client, destination string) (known bool, err error) {
	for l, err := range c.Lanes(ctx, &sealanev1.ListLanesRequest{Destination: destination}) {
		if err != nil {
			return known, err
		}
		known = true
		if !a.JSON() {
			printLane(a, l)
		} else if err := a.PrintJSON(l); err != nil {
			return known, err
		}
	}
	return known, nil
}

func printLane(a *cli.App, l *sealanev1.Lane) {
	w := a.Advising(a.Out)
	line := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	if l.GetExports() {
		line("dead letters that are exported to %s, in shard %d", l.GetDestination(), l.GetShard())
	} else {
		line("%s slot %d, in shard %d", l.GetDestination(), l.GetSlot(), l.GetShard())
	}
	if l.GetDestinationDeleted() {
		line("  deleted    the destination is gone; the lane stays for its history")
	}
	stops, doing := l.GetSendStatus().GetStops(), cli.Printable(l.GetHoldExplanation())
	if len(stops) > 0 && stops[0].GetCause() < sealanev1.StopCause_FAILING {
		doing = "" // it only repeats that stop
	}
	line("  now        %s%s", cli.SendState(l.GetSendStatus()), cli.Prefixed(": ", doing))
	a.PrintStops(a.Out, "  stopped    ", stops)
	if a.Verbose { // an open gate sends and an open circuit does not, so the lines above say it in other words
		line("  gate       %s%s", l.GetGate(), cli.By(cli.Printable(l.GetGateActor())))
	}
	if since := l.GetFailingSince(); since != nil {
		line("  failing    since %s, with no delivery", cli.Time(since))
	}
	if d := l.GetDisabled(); d != nil {
		line("  disabled   by the system at %s (%s)", cli.Time(d.GetAt()), d.GetCause())
	}
	line("  pending    %d: %d scheduled, %d in flight, %d uncertain; %s", l.GetPending(), l.GetScheduled(),
		l.GetInFlight(), l.GetUncertain(), cli.Count(l.GetPendingBytes(), "byte"))
	if l.GetBehindUncertain() > 0 {
		line("  order      %s; see `sealane uncertain resolve`", heldKeysText(l))
	}
	k := l.GetKept()
	line("  kept       %d delivered, %d dead-lettered, %d cancelled, %d expired", k.GetDelivered(), k.GetDeadLettered(),
		k.GetCancelled(), k.GetExpired())
	if l.GetHeld() > 0 {
		line("  held       %d dead letters, until they are exported", l.GetHeld())
	}
	line("  oldest due %s", cli.Time(l.GetOldestDueAt()))
	s := l.GetLimits()
	line("  limits     %d in flight, %s, %d pending", s.GetMaxInFlight(), rateOf(s), s.GetMaxPending())
	for _, t := range l.GetTargets() {
		line("  target     %s (version %d)%s", cli.Printable(t.GetDescription()), t.GetDestinationVersion(),
			a.Verbose.Detail(": %s, %s", t.GetReadiness(), t.GetHold()))
		if b := t.GetBlocked(); b != nil {
			since := ""
			if b.GetSince() != nil {
				since = " since " + cli.Time(b.GetSince())
			}
			line("    not yet  %s%s%s", b.GetClass(), since, cli.Prefixed(": ", cli.Printable(b.GetDetail())))
			if b.GetExpected() != "" || b.GetFound() != "" {
				line("             expected %s, found %s", cli.Printable(b.GetExpected()), cli.Printable(b.GetFound()))
			}
			if !l.GetExports() && (!t.GetCurrent() ||
				t.GetDestinationVersion() > 1 && b.GetClass() != "IDENTITY_CHANGED") {
				line("             waiting messages keep the version that accepted them; "+
					"`sealane destination repin %s --reason TEXT` moves them to the newest",
					l.GetDestination())
			}
		}
		for _, text := range t.GetLimitations() {
			line("    limited  %s", cli.Printable(text))
		}
		printCircuit(line, t.GetCircuit(), s.GetMaxInFlight())
	}
}

var circuitPhases = map[sealanev1.CircuitPhase_Value]string{
	sealanev1.CircuitPhase_CLOSED:    "sees no outage",
	sealanev1.CircuitPhase_OPEN:      "holds messages back",
	sealanev1.CircuitPhase_HALF_OPEN: "lets one message through at a time",
}

var rampCauses = map[string]string{"OUTAGE": "an outage", "TIMEOUTS": "several requests timed out together"}

func printCircuit(line func(string, ...any), c *sealanev1.Circuit, maxInFlight uint32) {
	text := cmp.Or(circuitPhases[c.GetPhase()], c.GetPhase().String())
	switch c.GetPhase() {
	case sealanev1.CircuitPhase_OPEN:
		text += fmt.Sprintf(" (%s) at least until %s", cmp.Or(c.GetReason(), "-"), cli.Time(c.GetOpenUntil()))
		if n := c.GetOpenings(); n > 0 {
			text += fmt.Sprintf(", opening %d in a row", n)
		}
	case sealanev1.CircuitPhase_HALF_OPEN:
		text += fmt.Sprintf(", %d trials succeeded in a row", c.GetTrialSuccesses())
	default:
		if n := c.GetConsecutiveFailures(); n > 0 {
			text += fmt.Sprintf(", %s in a row", cli.Count(n, "failure"))
		}
	}
	if n := c.GetRampLimit(); n > 0 && n < maxInFlight {
		text += fmt.Sprintf(", %d in flight allowed while it ramps up", n)
		text += cli.Prefixed(" after ", rampCauses[c.GetRampReason()])
	}
	line("    circuit  %s", text)
	if c.GetLastErrorClass() != "" {
		label := "trouble"
		if c.GetPhase() == sealanev1.CircuitPhase_CLOSED && c.GetConsecutiveFailures() == 0 {
			label = "earlier"
		}
		line("    %s  %s%s", label, c.GetLastErrorClass(), cli.Prefixed(": ", cli.Printable(c.GetLastErrorDetail())))
		if advice := failure.Advice(c.GetLastErrorClass()); advice != "" && label == "trouble" {
			line("    try      %s", advice)
		}
	}
}

func rateOf(s *sealanev1.LaneShare) string {
	switch {
	case s.GetRatePerMinute() > 0:
		return cli.Number(s.GetRatePerMinute()) + " per minute"
	case s.GetRatePerSecond() > 0:
		return cli.Number(s.GetRatePerSecond()) + " per second"
	}
	return "any number per second"
}

func lanePause(a *cli.App) *cobra.Command {
	return gateCommand(a, "pause", "Stop sending; messages still arrive, and wait",
		"paused", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
			return Request(&sealanev1.PauseLane{Destination: name, Slot: slot})
		})
}

const resumeHelp = `Ends a pause, and enables a destination that was disabled for failing. Its push subscriptions then
send what was published meanwhile, unless --skip-missed is given. Messages that already wait in its
lanes are sent either way.`

func laneResume(a *cli.App) *cobra.Command {
	var skipMissed bool
	c := gateCommand(a, "resume", "Resume sending after a pause, or enable a disabled destination",
		"resumed", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
			return Request(&sealanev1.ResumeLane{Destination: name, Slot: slot, SkipMissed: skipMissed})
		})
	c.Long = resumeHelp
	c.Flags().BoolVar(&skipMissed, "skip-missed", false,
		"do not send the entries that were published while it was disabled")
	return c
}

const closeHelp = `Closes the queue. Unsent messages become dead letters with the reason LANE_CLOSED. Attempts in flight
finish, but are not retried. New messages and replays are refused, even for a new version of the
destination. The lane reopens only if the destination is deleted and applied again. To stop sending
temporarily, use pause.`

func laneClose(a *cli.App) *cobra.Command {
	c := gateCommand(a, "close", "Close a queue and dead-letter what was not sent",
		"closed", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
			return Request(&sealanev1.CloseLane{Destination: name, Slot: slot})
		})
	var yes bool
	c.Long = closeHelp
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	c.PreRunE = func(cmd *cobra.Command, args []string) error {
		if dry, err := cmd.Flags().GetBool("dry-run"); err != nil || dry {
			return err
		}
		if yes || !cli.IsTerminal(a.In) {
			return a.Confirm(yes, "")
		}
		return confirmClose(a, cmd, args[0])
	}
	return c
}

func laneReset(a *cli.App) *cobra.Command {
	return gateCommand(a, "reset", "Reset the circuit breaker, and accept a topic or stream that was recreated",
		"circuit reset", func(name string, slot *uint32) *sealanev1.CreateOperationRequest {
			return Request(&sealanev1.ResetCircuit{Destination: name, Slot: slot})
		})
}

// gateCommand builds a command that pauses, resumes, closes or resets the lanes of a destination.
func gateCommand(
	a *cli.App, verb, short, done string, build func(name string, slot *uint32) *sealanev1.CreateOperationRequest,
) *cobra.Command {
	var slot uint32
	var o Flags
	var dryRun bool
	c := &cobra.Command{
		Use: verb + " DESTINATION --reason TEXT", Short: short, Args: cli.Args("DESTINATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(); err != nil {
				return err
			}
			one := cli.IfGiven(cmd, "slot", &slot)
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				if dryRun {
					return PlanGate(ctx, a, c, verb, args[0], one)
				}
				req := build(args[0], one)
				err := Run(ctx, a, c, o, req, "lane "+args[0]+": "+done)
				// The resume of a lane that something else stops is refused, and needs the note most.
				if req.GetResumeLane() != nil && (err == nil || status.Code(err) == codes.FailedPrecondition) {
					a.NoteRemainingStops(ctx, c, args[0], "resume_lane")
				}
				return err
			})
		},
	}
	c.Flags().Uint32Var(&slot, "slot", 0, "only this lane of the destination; default: all")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show what would happen, and change nothing")
	o.Register(c)
	describeWaitAsDefault(c)
	return c
}
