package messages

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/stream"
)

func messageCommand(a *cli.App) *cobra.Command {
	return a.ClientGroup("message", "Submit, inspect, cancel and reschedule messages",
		messageSubmit(a), messageGet(a), messageList(a), messageCancel(a), messageReschedule(a), messageWatch(a),
		messagePreflight(a))
}

func messageGet(a *cli.App) *cobra.Command {
	var r cli.ReadFlags
	var payload string
	c := &cobra.Command{
		Use: "get ID", Short: "Show a message's state and delivery history", Args: cli.Args("ID"),
		Long: "Shows a message's state, every attempt with its result, what happens next and when, " +
			"and which actions\nare safe. --verbose adds the evidence for each result, and --output json prints " +
			"the full record.\n\n" +
			"ID is a message ID, or the webhook-id that a receiver saw. Every command accepts either.\n" +
			"For one that begins with evt_, `sealane trace` finds the messages.",
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &sealanev1.GetMessageRequest{Id: args[0], IncludePayload: payload != ""}
			if err := r.Fill(req); err != nil {
				return err
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Query().GetMessage(ctx, req)
				if err = cmp.Or(err, cli.CheckReads(r.Position, resp.GetRead())); err != nil {
					return err
				}
				if payload != "" {
					return writePayload(a, payload, resp.GetMessage())
				}
				if a.JSON() {
					return a.PrintJSON(resp)
				}
				now := readAt(resp.GetRead(), a.Now())
				history := historyPrinter{w: a.Advising(a.Out), now: now, m: resp.GetMessage(), app: a}
				history.verbose = a.Verbose
				history.probe = nextProbe(ctx, c, history.m)
				history.destinationDeleted = lostItsDestination(ctx, c, history.m)
				history.groupDeleted = lostItsGroup(ctx, c, history.m)
				history.versions = newerVersions(ctx, c, history.m)
				history.printHistory()
				return nil
			})
		},
	}
	r.Register(c)
	c.Flags().StringVar(&payload, "payload-to", "",
		"write only the payload, unchanged, to this file; - is standard output")
	return c
}

// lostItsDestination reports whether a message has ended undelivered, and its destination is known to be deleted.
func lostItsDestination(ctx context.Context, c *client.Client, m *sealanev1.Message) bool {
	return endedUndelivered(m) && cli.UnknownDestination(ctx, c, m.GetDestination()) != nil
}

// lostItsGroup is lostItsDestination for a consumer group, or for the stream of a delayed publish. It asks for a
// preflight and not for the definition, because a new one may have taken the name.
func lostItsGroup(ctx context.Context, c *client.Client, m *sealanev1.Message) bool {
	if !endedUndelivered(m) || !stream.IsKey(m.GetDestination()) {
		return false
	}
	req := &sealanev1.PreflightRequest{Id: m.GetId(), Action: sealanev1.IntendedAction_replay}
	resp, _ := c.Control().Preflight(ctx, req)
	return resp.GetRefusalReason() == "SUBSCRIPTION_NOT_FOUND" || resp.GetRefusalReason() == "STREAM_NOT_FOUND"
}

// newerVersions returns the types in the versions of a delayed publish. They come only with its payload.
func newerVersions(ctx context.Context, c *client.Client, m *sealanev1.Message) []string {
	if !stream.IsStream(m.GetDestination()) {
		return nil
	}
	resp, _ := c.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{Id: m.GetId(), IncludePayload: true})
	return slices.Sorted(maps.Keys(resp.GetMessage().GetVersions()))
}

func endedUndelivered(m *sealanev1.Message) bool {
	return terminal(m.GetState()) && m.GetState() != sealanev1.GenerationState_DELIVERED
}

// readAt returns the time of a read: the shard's clock, or this machine's if that is later or the node sent none.
func readAt(r *sealanev1.ReadMetadata, now time.Time) time.Time {
	if t := r.GetShardClock(); t != nil && t.AsTime().After(now) {
		return t.AsTime()
	}
	return now
}

func stateFlag(state string) (sealanev1.GenerationState_Value, error) {
	return cli.EnumFlag[sealanev1.GenerationState_Value]("state", state,
		"SCHEDULED, IN_FLIGHT, RETRY_WAIT, UNCERTAIN, DELIVERED, DEAD_LETTERED, CANCELLED, EXPIRED or SUPERSEDED")
}

func reason(r sealanev1.TerminalReason_Value) string {
	if r == sealanev1.TerminalReason_REASON_UNSPECIFIED {
		return "-"
	}
	return r.String()
}

const orderingKeyUsage = "with --stream and --idempotency-key: the ordering key of the delayed publish, if it has one"

// namedID returns the argument ID, or "" if flags name a delayed publish by its stream and keys.
func namedID(cmd *cobra.Command, args []string) (string, error) {
	if len(args) == 0 && cmd.Flags().Changed("stream") && cmd.Flags().Changed("idempotency-key") {
		return "", nil
	}
	if err := cli.Args("ID")(cmd, args); err != nil {
		return "", err
	}
	return args[0], refuseFlags(cmd, "an ID", "stream", "idempotency-key", "ordering-key")
}

// refuseFlags fails if one of the flags is given, because it does not go with what the command line also has.
func refuseFlags(cmd *cobra.Command, with string, flags ...string) error {
	if i := slices.IndexFunc(flags, cmd.Flags().Changed); i >= 0 {
		return cli.Usagef("%s does not go with %s", flags[i], with)
	}
	return nil
}

func messageReschedule(a *cli.App) *cobra.Command {
	req := &sealanev1.RescheduleRequest{}
	c := &cobra.Command{
		Use:   "reschedule [ID] --deliver-at TIME",
		Short: "Reschedule a message that waits for its first attempt or a retry",
		Long: "Reschedules a message that waits for its first attempt or a retry. A delayed publish can also be named by\n" +
			"its event ID, or by --stream, --idempotency-key and --ordering-key.",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if req.Id, err = namedID(cmd, args); err != nil {
				return err
			}
			if req.DeliverAt == nil {
				return cli.Usagef("deliver-at is missing: name a time, or 0s for at once")
			}
			req.RequestId = cmp.Or(req.RequestId, client.NewKey())
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				resp, err := c.Delivery().Reschedule(ctx, req)
				return a.Print(resp, adviseOnEvent(ctx, c, req.Id, err), func() error {
					made := a.Verbose.Detail(" as generation %d at %s", resp.GetGeneration(), resp.GetPosition())
					// Print no delivery time: the earlier request's time applies, and the response lacks it.
					if resp.GetDeduplicated() {
						_, err = fmt.Fprintf(a.Out,
							"%s was rescheduled%s by an earlier request with this ID; nothing changed\n",
							resp.GetMessageId(), made)
						return err
					}
					_, err = fmt.Fprintf(a.Out, "%s rescheduled%s for %s\n", resp.GetMessageId(), made,
						cli.Time(req.GetDeliverAt()))
					return err
				})
			})
		},
	}
	c.Flags().StringVar(&req.Stream, "stream", "", "in place of ID: the stream of a delayed publish")
	c.Flags().StringVar(&req.IdempotencyKey, "idempotency-key", "", "with --stream: the key of the delayed publish")
	c.Flags().StringVar(&req.OrderingKey, "ordering-key", "", orderingKeyUsage)
	c.Flags().Uint32Var(&req.Generation, "generation", 0, "fail unless this generation is the current one; 0: any")
	a.TimeVar(c.Flags(), &req.DeliverAt, "deliver-at", cli.FromNow, "earliest delivery: a time, or a duration from now")
	a.TimeVar(c.Flags(), &req.ExpireAt, "expire-at", cli.FromNow,
		"no attempt starts after this time, or this duration from now; default: unchanged")
	c.Flags().StringVar(&req.RequestId, "request-id", "",
		"ID that makes the command safe to repeat; default: a random one")
	return a.ReasonFlag(c)
}
