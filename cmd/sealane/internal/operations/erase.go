package operations

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

// erasure is one run of a command that erases in several operations.
type erasure struct {
	a          *cli.App
	id         string // of the first operation in each namespace
	quiet      bool   // print nothing about an operation that has found nothing
	operations int
	found      map[string]bool // several dry runs can find the same event
}

// EraseAll runs an erasure in as many operations as it takes, in one namespace or with --all-namespaces in all.
func EraseAll(a *cli.App, cmd *cobra.Command, o Flags, req *sealanev1.CreateOperationRequest) error {
	if o.NoWait {
		return cli.Usagef("attribute and all-namespaces exclude no-wait, since they may take several operations")
	}
	if err := o.check(); err != nil {
		return err
	}
	req.Reason = o.Reason
	e := &erasure{a: a, id: cmp.Or(o.OperationID, client.NewKey()), found: map[string]bool{}}
	return a.Watch(cmd, 0, func(ctx context.Context, c *client.Client) error {
		if cli.AllNamespaces(cmd) {
			return e.inAllNamespaces(ctx, c, req)
		}
		err := e.run(ctx, c, req)
		if err == nil && e.operations > 1 {
			fmt.Fprintf(a.Err, "done: %d operations found %d events and submitted messages\n", e.operations, len(e.found))
		}
		return err
	})
}

// inAllNamespaces searches every namespace for an attribute. IDs are erased in the namespaces to which they belong.
func (e *erasure) inAllNamespaces(ctx context.Context, c *client.Client, req *sealanev1.CreateOperationRequest) error {
	e.quiet = true
	p := req.GetErase()
	eventIDs, messageIDs := p.GetEventIds(), p.GetMessageIds()
	owners := map[string]string{}
	for _, id := range slices.Concat(eventIDs, messageIDs) {
		owner, err := e.a.Invoke(ctx, c.Platform().FindEvent, &sealanev1.FindEventRequest{Id: id})
		if err != nil {
			return &cli.AboutError{What: "nothing was erased: " + id, Err: err}
		}
		owners[id] = owner.GetNamespace()
	}
	names := slices.Compact(slices.Sorted(maps.Values(owners)))
	var err error
	if p.GetAttribute() != "" {
		if names, err = e.a.NamespaceNames(ctx, c); err != nil {
			return err
		}
	}
	err = e.a.EachNamespace(ctx, names, func(name string) (bool, error) {
		elsewhere := func(id string) bool { return owners[id] != name }
		p.EventIds = slices.DeleteFunc(slices.Clone(eventIDs), elsewhere)
		p.MessageIds = slices.DeleteFunc(slices.Clone(messageIDs), elsewhere)
		return true, e.run(ctx, c.In(name), req)
	})
	if err == nil {
		fmt.Fprintf(e.a.Err, "done: searched %s; events and submitted messages found: %d\n",
			cli.Count(len(names), "namespace"), len(e.found))
	}
	return err
}

// run runs one operation after another in a namespace, until the search for an attribute or for copies has
// reached its end.
func (e *erasure) run(ctx context.Context, c *client.Client, req *sealanev1.CreateOperationRequest) error {
	req.OperationId = e.id
	req.GetErase().PageToken = ""
	for count := 2; ; count++ {
		call, cancel := context.WithTimeout(ctx, e.a.Timeout)
		op, err := create(call, c, req)
		cancel()
		if err != nil {
			return explainCreateError(e.a, req, err)
		}
		if !ended(op.GetState()) {
			if op, err = awaitEnd(ctx, e.a, c, op, e.a.Progress()); err != nil {
				return err
			}
		}
		e.operations++
		for _, id := range slices.Concat(op.GetErase().GetEventIds(), op.GetErase().GetMessageIds()) {
			e.found[id] = true
		}
		if err := e.print(op); err != nil {
			return err
		}
		req.GetErase().PageToken = op.GetErasure().GetNextPageToken()
		if req.GetErase().PageToken == "" {
			return nil
		}
		req.OperationId = fmt.Sprint(e.id, "-", count)
	}
}

func (e *erasure) print(op *sealanev1.Operation) error {
	if e.quiet && op.GetProgress().GetMatched() == 0 {
		return failureOf(op)
	}
	e.a.StatusLine("")
	if e.quiet && !e.a.JSON() {
		fmt.Fprintf(e.a.Out, "namespace %s: ", op.GetNamespace())
	}
	for _, w := range op.GetWarnings() {
		e.a.Warnf("%s", w)
	}
	return finish(e.a, op)
}

// printLeftByErasure says what an erasure has not reached.
func printLeftByErasure(w io.Writer, result *sealanev1.ErasureResult) {
	if result.GetNextPageToken() != "" {
		fmt.Fprintf(w, "  %-8s more may have the attribute or be copies, which takes another operation\n", "left")
	}
}
