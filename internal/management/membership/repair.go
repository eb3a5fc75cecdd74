package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/catalog/plan"
	"github.com/sealane/sealane/internal/phrase/frozen"
)

// repair runs one of the two passes of a group's repair. The first pass compares digests and refills the replicas that
// differ, or have stopped at an entry that the others applied. The second compares again, which ends the quarantine.
// The passes are separate steps because the first may move the leadership. The first pass records the source of the
// refill in the target's Node, by which this driver or a later one recognizes the second pass.
func (d *Driver) repair(ctx context.Context, s *plan.Step) error {
	o, before, err := d.openTarget(ctx, s)
	if before == nil {
		return err
	}
	trusted := o.Params.From
	c, err := d.compare(ctx, s, trusted)
	if err != nil {
		return err
	}
	note := ""
	switch different := append(c.different(), c.stopped...); {
	case before.Node != "":
		note = frozen.WithoutProgress(before.Detail) // second pass: keep the first pass's description of the refill
	case len(different) == 0 || c.source == "":
	case slices.Contains(different, trusted):
		note = "nothing was refilled: node " + trusted + " is not in the majority"
	default:
		err = d.refill(ctx, s, different, c.source)
		if err == nil || ctx.Err() != nil {
			return err
		}
		note = err.Error()
	}
	return d.recordTarget(ctx, s, func(t *catalog.OperationTarget) {
		c.summarize(t, s)
		t.Detail = strings.Trim(note+"; "+t.Detail, "; ")
	})
}

// refill replaces the nodes' states one after the other, and records its progress.
func (d *Driver) refill(ctx context.Context, s *plan.Step, nodes []string, source string) error {
	for _, node := range nodes {
		err := d.recordTarget(ctx, s, func(t *catalog.OperationTarget) {
			t.State = catalog.TargetApplying
			t.Detail = fmt.Sprintf("refilling %s from %s", node, source)
		})
		if err == nil {
			err = d.opts.Groups.Refill(ctx, node, s.Group, source)
		}
		if err != nil {
			return fmt.Errorf("cannot refill %s from %s: %w", node, source, err)
		}
	}
	return d.recordTarget(ctx, s, func(t *catalog.OperationTarget) {
		t.State = catalog.TargetApplying
		t.Node = source
		t.Detail = fmt.Sprintf("refilled %s from %s", strings.Join(nodes, ", "), source)
	})
}
