package messages

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/stream"
)

// An operation stores its filter, which therefore has no attribute or key. For the selectors that only a listing has,
// the command lists the messages, and cancels each by its ID.

// listedOnly reports whether a selector is set that no operation has. It goes by the values and not by the flags, so
// that one which selects nothing, such as --attempt-failed=false, is no reason to cancel a whole namespace.
func (s *selectors) listedOnly() bool {
	r := &s.req
	return r.State != 0 || r.IdempotencyKey+r.EventId+r.Attribute != "" || r.AttemptFailed ||
		r.AttemptedAfter != nil || r.AttemptedBefore != nil
}

func (p *cancelChoice) cancelListed(a *cli.App, cmd *cobra.Command, reason string) error {
	err := refuseFlags(cmd, "a state, an attribute, an event ID, a key or attempts", "include-held", "include-restored",
		"all-destinations", "all-namespaces", "undo", "rate", "operation-id", "no-wait", "generation", "ordering-key")
	if err != nil {
		return err
	}
	if _, value, ok := strings.Cut(p.req.Attribute, "="); ok && value == "" { // most likely an unset variable
		return cli.Usagef("attribute has an empty value")
	}
	if terminal(p.req.State) {
		return cli.Usagef("state is %s, and only a message that has not ended can be cancelled", p.req.State)
	}
	return a.Call(cmd, func(_ context.Context, c *client.Client) error {
		ctx := cmd.Context() // --timeout holds for each call
		ids, err := p.listPending(ctx, a, c)
		switch {
		case err != nil:
			return err
		case len(ids) == 0:
			a.WarnOfUnknownDestination(ctx, c, cmd, 0)
			a.FoundNothing()
		case !p.DryRun:
			if err := a.Confirm(p.yes, "Cancel "+cli.Count(len(ids), "message")+"?"); err != nil {
				return err
			}
			return cancelEach(ctx, a, c, ids, reason)
		}
		if a.JSON() {
			return a.PrintRaw(map[string]any{"matched": len(ids), "cancelled": 0})
		}
		fmt.Fprintf(a.Out, "%s matched, and nothing was changed\n", cli.Count(len(ids), "pending message"))
		for i, id := range ids[:min(len(ids), 10)] {
			fmt.Fprintf(a.Out, "  %-8s %s\n", cli.FirstLabel(i, "sample"), id)
		}
		return nil
	})
}

func (p *cancelChoice) listPending(ctx context.Context, a *cli.App, c *client.Client) (ids []string, err error) {
	if p.Stream != "" { // a mistyped name would just match nothing
		if _, err := a.Invoke(ctx, c.Streams().GetStream, &sealanev1.GetStreamRequest{Name: p.Stream}); err != nil {
			return nil, err
		}
	}
	p.req.Pending = true
	p.req.Consistency = sealanev1.Consistency_linearizable
	p.req.PageSize = cli.MaxPage
	for page, err := range a.Pages(ctx, c.Query().ListMessages, &p.req) {
		if err != nil {
			return nil, err
		}
		for _, m := range page.GetMessages() {
			to := m.GetDestination()
			inStream := p.Stream == "" || stream.IsStream(to) && stream.Name(to) == p.Stream
			if inStream && !m.GetDeliverAt().AsTime().Before(p.DeliverAfter.AsTime()) {
				ids = append(ids, m.GetId())
			}
		}
	}
	return ids, nil
}

// cancelEach goes on after a message that is under way or has ended, and stops at any other error.
func cancelEach(ctx context.Context, a *cli.App, c *client.Client, ids []string, reason string) error {
	var mu sync.Mutex
	cancelled := 0
	progress := a.Progress()
	err := wait.Each(ids, func(_ int, id string) error {
		_, err := a.Invoke(ctx, c.Delivery().Cancel, &sealanev1.CancelRequest{Id: id, Reason: reason})
		mu.Lock()
		defer mu.Unlock()
		if e, ok := client.AsError(err); ok && e.Code == codes.FailedPrecondition {
			a.Warnf("%s is not cancelled: %s", id, cli.Printable(e.Message))
			return nil
		}
		if err == nil {
			cancelled++
			progress(fmt.Sprintf("%d of %d cancelled", cancelled, len(ids)))
		}
		return err
	})
	a.StatusLine("")
	if err == nil && cancelled < len(ids) {
		err = fmt.Errorf("left %s", cli.Count(len(ids)-cancelled, "message"))
	}
	if a.JSON() {
		return cmp.Or(a.PrintRaw(map[string]any{"matched": len(ids), "cancelled": cancelled}), err)
	}
	fmt.Fprintf(a.Out, "%d of %s cancelled\n", cancelled, cli.Count(len(ids), "message"))
	return err
}
