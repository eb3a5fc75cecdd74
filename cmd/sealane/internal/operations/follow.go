package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// Request returns a request for the operation that has these parameters, such as a *sealanev1.DrainNode.
func Request(parameters proto.Message) *sealanev1.CreateOperationRequest {
	req := &sealanev1.CreateOperationRequest{}
	m := parameters.ProtoReflect()
	kinds := req.ProtoReflect().Descriptor().Oneofs().ByName("parameters").Fields()
	for i := range kinds.Len() {
		if kinds.Get(i).Message() == m.Descriptor() {
			req.ProtoReflect().Set(kinds.Get(i), protoreflect.ValueOfMessage(m))
			return req
		}
	}
	panic(fmt.Sprintf("no operation has the parameters %T", parameters))
}

// NewCommand builds a command that starts a control operation. build makes the request from the arguments and flags.
func NewCommand(
	a *cli.App, use, short, long string, names []string,
	build func(cmd *cobra.Command, args []string) (*sealanev1.CreateOperationRequest, error),
) *cobra.Command {
	var o Flags
	c := &cobra.Command{
		Use: use + " --reason TEXT", Short: short, Long: long, Args: cli.Args(names...),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := build(cmd, args)
			if err != nil {
				return err
			}
			return Start(a, cmd, o, req)
		},
	}
	o.Register(c)
	return c
}

// Flags holds the flags of a command that starts a control operation: its ID, its reason, and whether to wait for it.
type Flags struct {
	OperationID, Reason string
	Wait, NoWait        bool
}

func (o *Flags) Register(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.OperationID, "operation-id", "",
		"ID that makes the command safe to repeat; default: a random one, which is printed")
	f.StringVar(&o.Reason, "reason", "", "reason to record in the audit trail, up to 256 bytes; required")
	f.BoolVar(&o.Wait, "wait", false, "wait until the operation is done; the default on a terminal")
	f.BoolVar(&o.NoWait, "no-wait", false, "return once the operation is registered; the default outside a terminal")
}

// WaitByDefault makes a command wait for its operation even outside a terminal. It is for short operations on which a
// script's next command depends.
func WaitByDefault(c *cobra.Command) *cobra.Command {
	wait, noWait := c.Flags().Lookup("wait"), c.Flags().Lookup("no-wait")
	describeWaitAsDefault(c)
	c.PreRunE = func(*cobra.Command, []string) error {
		if wait.Changed || noWait.Changed {
			return nil
		}
		return wait.Value.Set("true")
	}
	return c
}

func describeWaitAsDefault(c *cobra.Command) {
	c.Flags().Lookup("wait").Usage = "wait until the operation is done; the default"
	c.Flags().Lookup("no-wait").Usage = "return once the operation is registered"
}

func (o *Flags) check() error {
	if o.Wait && o.NoWait {
		return cli.Usagef("wait and no-wait exclude each other")
	}
	return cli.CheckReason(o.Reason)
}

// Start registers an operation, and waits for its end if the flags or a terminal call for that. A signal ends the
// waiting, never the operation.
func Start(a *cli.App, cmd *cobra.Command, o Flags, req *sealanev1.CreateOperationRequest) error {
	if err := o.check(); err != nil {
		return err
	}
	req.OperationId = cmp.Or(o.OperationID, client.NewKey())
	req.Reason = o.Reason
	return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		op, err := create(ctx, c, req)
		if err != nil {
			return explainCreateError(a, req, err)
		}
		for _, w := range op.GetWarnings() {
			a.Warnf("%s", cli.Printable(w))
		}
		if p := req.GetReplay(); p != nil && p.GetVersion() == Pinned {
			hintNewest(ctx, a, c, op.GetOperationId(), p)
		}
		if f := cmp.Or(req.GetReplay().GetFilter(), req.GetPurge().GetFilter()); f != nil {
			NoteExpired(ctx, a, c, f, true)
		}
		if f := req.GetPurge().GetFilter(); f != nil {
			noteReplayed(ctx, a, c, f)
		}
		if name := req.GetRecover().GetDestination(); name != "" {
			a.NoteRemainingStops(ctx, c, name, "recover")
		}
		noteUnrelayedLeft(a, op)
		if node := req.GetRemoveNode().GetNodeId(); node != "" {
			warnOfFewerReplicas(ctx, a, c, node)
		}
		if ended(op.GetState()) {
			return finish(a, op)
		}
		notePending(a, op)
		// Outside a terminal the default is not to wait. A dry run is the exception, since its result is all that it
		// gives.
		if !o.Wait && (o.NoWait || !cli.IsTerminal(a.Out) && !isDryRun(req)) {
			return printRegistered(a, op)
		}
		fmt.Fprintf(a.Err, "operation %s registered; it goes on if you leave\n", op.GetOperationId())
		waiting, stop := cli.UntilSignal(cmd.Context())
		defer stop()
		return follow(waiting, a, c, op, a.Progress())
	})
}

// explainCreateError returns err, the error of CreateOperation. If the operation may have been registered anyway, it
// first prints the flags that make a repetition safe.
func explainCreateError(a *cli.App, req *sealanev1.CreateOperationRequest, err error) error {
	if mayBeRegistered(err) {
		id := req.GetOperationId()
		next := "repeating it with --operation-id " + id + a.AbsoluteTimeFlags() + " is safe"
		// --min-age counts back from now and has no absolute form, so repeating the command would send a different
		// request. Suggest looking the operation up instead.
		if req.GetResolve().GetFilter().GetSinceBefore() != nil {
			next = a.Advice("`sealane operation get " + id + "` shows whether it was registered")
		}
		fmt.Fprintf(a.Err, "operation %s had no answer; %s\n", id, next)
	}
	return withReplayAdvice(req, err)
}

// mayBeRegistered reports whether an error of CreateOperation leaves the outcome open.
func mayBeRegistered(err error) bool {
	e, ok := client.AsError(err)
	if !ok || client.NeverSent(err) {
		return false
	}
	switch e.Reason {
	case "":
		return e.Code != codes.InvalidArgument
	case client.ReasonMaybeAccepted, client.ReasonPeerFailed:
		return true
	}
	return e.Code == codes.DeadlineExceeded
}

// notePending says why an operation on lanes or messages has not begun in a shard, if the operation tells.
func notePending(a *cli.App, op *sealanev1.Operation) {
	if op.GetNamespace() == "" {
		return
	}
	for _, t := range op.GetTargets() {
		if t.GetState() == sealanev1.TargetState_PENDING && t.GetNote() != "" {
			fmt.Fprintf(a.Err, "%s: %s\n", targetName(t), cli.Printable(t.GetNote()))
			return
		}
	}
}

// printRegistered prints an operation that the command does not wait for, and how to watch it.
func printRegistered(a *cli.App, op *sealanev1.Operation) error {
	if a.JSON() {
		return a.PrintJSON(op)
	}
	_, err := fmt.Fprintf(a.Advising(a.Out), "operation %s %s; `sealane operation watch %[1]s` shows how it goes on\n",
		op.GetOperationId(), op.GetState())
	return err
}

// follow shows an operation's progress on standard error until it is done, and then its result. Cancelling ctx ends
// only the wait.
func follow(
	ctx context.Context, a *cli.App, c *client.Client, op *sealanev1.Operation, show func(progress string),
) error {
	op, err := awaitEnd(ctx, a, c, op, show)
	if err != nil {
		return err
	}
	return finish(a, op)
}

// Complete runs an operation as one step of a longer command, and returns it once it has succeeded. The request's ID is
// used as a prefix, followed by a try number. A repeated command thus finds the earlier operation, and starts a new one
// only if that has failed or was cancelled.
func Complete(
	ctx context.Context, a *cli.App, c *client.Client, req *sealanev1.CreateOperationRequest,
) (*sealanev1.Operation, error) {
	op, err := findOrCreate(ctx, a, c, req)
	if err != nil {
		return nil, err
	}
	if !ended(op.GetState()) {
		if op, err = awaitEnd(ctx, a, c, op, progressPrinter(a)); err != nil {
			return nil, err
		}
	}
	return op, failureOf(op)
}

// progressPrinter shows progress in the status line. Outside a terminal it prints a line for each change, so that a log
// shows the wait.
func progressPrinter(a *cli.App) func(progress string) {
	if cli.IsTerminal(a.Err) {
		return a.StatusLine
	}
	return func(progress string) { fmt.Fprintln(a.Err, "  "+progress) }
}

func findOrCreate(
	ctx context.Context, a *cli.App, c *client.Client, req *sealanev1.CreateOperationRequest,
) (*sealanev1.Operation, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	prefix := req.GetOperationId()
	for try := 1; ; try++ {
		req.OperationId = fmt.Sprint(prefix, "-", try)
		op, err := get(ctx, c, req.GetOperationId())
		if status.Code(err) == codes.NotFound {
			return create(ctx, c, req)
		}
		if err != nil || !ended(op.GetState()) || failureOf(op) == nil {
			return op, err
		}
	}
}

// awaitEnd shows each change of an operation's progress, and returns the operation once it has ended.
func awaitEnd(
	ctx context.Context, a *cli.App, c *client.Client, op *sealanev1.Operation, show func(progress string),
) (*sealanev1.Operation, error) {
	last := ""
	defer func() {
		if last != "" && cli.IsTerminal(a.Err) {
			fmt.Fprintln(a.Err) // end the status line
		}
	}()
	for now, err := range c.WatchOperation(ctx, op.GetOperationId()) {
		switch {
		case err != nil && ctx.Err() != nil:
			return nil, &cli.NotAwaitedError{ID: op.GetOperationId(), State: op.GetState()}
		case err != nil:
			return nil, err
		}
		op = now
		text := op.GetState().String() + cli.Prefixed(": ", progressText(op))
		if text != last && !ended(op.GetState()) {
			last = text
			show(text)
		}
	}
	if !ended(op.GetState()) {
		return nil, &cli.NotAwaitedError{ID: op.GetOperationId(), State: op.GetState()}
	}
	return op, nil
}

// notedKinds are the kinds of operation whose first target has a note for the user.
var notedKinds = []string{
	"remove_node", "set_replicas", "pause_cluster", "resume_cluster", "pause_namespace", "resume_namespace",
	"restore_namespace",
}

// finish prints the result of an operation that has ended, and returns its failure, if any.
func finish(a *cli.App, op *sealanev1.Operation) error {
	failed := failureOf(op)
	if a.JSON() {
		return errors.Join(a.PrintJSON(op), failed)
	}
	if op.GetState() == sealanev1.OperationState_REJECTED && op.GetProgress().GetMatched() < 2 {
		return failed // at most one item matched, so the error says it all
	}
	if _, ok := wordingOf(op); ok {
		printCounts(a, op)
		adviseConfirming(a, op)
		if p := op.GetProgress(); op.GetState() == sealanev1.OperationState_REJECTED {
			verb := "were"
			if isDryRun(op) {
				verb = "would be"
			}
			return &cli.AboutError{What: fmt.Sprintf("all %d %s %s refused, for example", p.GetMatched(),
				countNoun(op, p.GetMatched()), verb), Err: failed}
		}
		return failed
	}
	fmt.Fprintf(a.Out, "%s: %s%s (operation %s)\n", describeOperation(op), op.GetState(),
		cli.Prefixed(": ", cli.Printable(op.GetError().GetMessage())), op.GetOperationId())
	noted := slices.Contains(notedKinds, operationKind(op))
	if op.GetVerifyDigests() != nil {
		t, _, _ := digestTable(op.GetTargets())
		t.Print(a.Out)
	} else if targets := op.GetTargets(); noted && failed == nil && targets[0].GetNote() != "" {
		fmt.Fprintln(a.Out, cli.Printable(targets[0].GetNote()))
	} else if op.GetRotateKeys() != nil {
		if op.GetError() == nil { // after a failure the note only repeats the error, which is printed above
			fmt.Fprintln(a.Out, cli.Printable(op.GetTargets()[0].GetNote()))
		}
	} else if len(op.GetTargets()) > 1 || op.GetProgress().GetFailed() > 0 || op.GetRepairReplicas() != nil {
		targetTable(op.GetTargets(), a.Verbose).Print(a.Out)
	}
	return failed
}

// failureOf returns why an ended operation did not do what was asked, or nil if it did.
func failureOf(op *sealanev1.Operation) error {
	if err := rejection(op); err != nil {
		return err
	}
	if op.GetVerifyDigests() != nil || op.GetRepairReplicas() != nil {
		if _, differ, missing := digestTable(op.GetTargets()); differ > 0 {
			return status.Errorf(codes.DataLoss, "the replicas of %s differ", cli.Count(differ, "group"))
		} else if missing > 0 {
			return fmt.Errorf("no digest to compare of %s; the others are equal", cli.Count(missing, "replica"))
		}
	}
	switch {
	case op.GetState() == sealanev1.OperationState_CANCELLED:
		return fmt.Errorf("operation %s was cancelled; what took effect stays", op.GetOperationId())
	case failedIn(op) > 0 && !isDryRun(op):
		p := op.GetProgress()
		return fmt.Errorf("%d of %d %s of operation %s failed", failedIn(op), p.GetMatched(),
			countNoun(op, p.GetMatched()), op.GetOperationId())
	case op.GetCancelMessages().GetUndo() && sweepLeftSome(op):
		return fmt.Errorf("operation %s has not taken the withdrawal back", op.GetOperationId())
	case op.GetCancelMessages() != nil && sweepLeftSome(op) && !isDryRun(op): // fail, so that a script does not resume
		return fmt.Errorf("operation %s has left messages that may still be sent", op.GetOperationId())
	}
	return nil
}
