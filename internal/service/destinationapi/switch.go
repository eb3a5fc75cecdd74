package destinationapi

import (
	"context"
	"fmt"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/shard/record"
)

// offByPlatform returns catalog.Destination.OffByPlatform for the next version, which is switched off if off is set. It
// refuses to let a customer switch on what the platform has switched off. A destination that is created switched off
// waits for its customer, so that does not count.
func (s *Service) offByPlatform(ctx context.Context, c *change, base *editBase, off bool) (bool, error) {
	if base.current == nil {
		return false, nil
	}
	last := &base.last.Spec
	if last.OffByPlatform && !off && access.From(ctx).IsCustomer() {
		return false, fmt.Errorf("%w: only the provider can switch it on again", apierr.ErrOnHold)
	}
	party, err := auth.PartyOf(ctx, s.groups.ControlState())
	switches := c.setsSwitch || !last.SwitchedOff
	return off && (last.OffByPlatform || switches && party == record.PartyPlatform), err
}
