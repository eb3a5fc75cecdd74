package destinationapi

import (
	"bytes"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/sealing"
)

// Redo makes a change of a destination again, although the destination is not what it was before that change. It
// changes only the settings in which after differs from before. Without before, it applies the whole definition.
func (s *Service) Redo(ctx context.Context, before, after *catalog.ApplyDestination) error {
	name := after.Spec.Name
	return s.edit(ctx, name, true, func(base *editBase) error {
		next, err := editable(after)
		if err != nil {
			return err
		}
		if before != nil {
			if base.current == nil {
				return fmt.Errorf("%w: %q", apierr.ErrDestinationNotFound, name)
			}
			former, err := editable(before)
			if err != nil {
				return err
			}
			next = changes.Merge(updated(nil, nil, base), former, next)
			keepReplacedSecrets(base.current, former, next)
			if after.AdoptsDefaults(before) {
				base.defaults = base.platform.Defaults
			}
		}
		// The platform's switch may still hold, because the change that had lifted it was left out.
		held := base.current != nil && base.last.Spec.OffByPlatform && after.Party.IsCustomer(after.Actor)
		if held {
			next.SwitchedOff = new(true)
		}
		c := &change{name: name, update: before != nil, force: true, unattended: true}
		c.next = func(*editBase) *sealanev1.Destination { return next }
		p, err := s.plan(ctx, c, base)
		if err != nil {
			return err
		}
		if !held && (before == nil || before.Spec.SwitchedOff != after.Spec.SwitchedOff || after.Spec.OffByPlatform) {
			p.cmd.Spec.OffByPlatform = p.cmd.Spec.SwitchedOff && after.Spec.OffByPlatform
		}
		// A secret that the profile has generated had to be given above, but nobody has written it.
		if given := after.Spec.Given; len(given) > 0 && before == nil {
			p.cmd.Spec.Given = given
		} else if len(given) > 0 && bytes.Equal(given, before.Spec.Given) {
			p.cmd.Spec.Given = base.last.Spec.Given
		}
		p.cmd.Edit.Reason = after.Edit.Reason
		_, _, err = s.installer.ApplyCommand(ctx, p.cmd)
		return err
	})
}

// keepReplacedSecrets makes a rotation from before to after keep the present secrets as the previous ones. The receiver
// may never have had those of before.
func keepReplacedSecrets(present, before, after *sealanev1.Destination) {
	for _, rotated := range sealing.SecretsOf(after, "") {
		was, is := sealing.SecretsOf(before, rotated.Scheme), sealing.SecretsOf(present, rotated.Scheme)
		if rotated.Previous != nil && len(was) > 0 && len(is) > 0 && proto.Equal(rotated.Previous, was[0].Secret) {
			rotated.Previous.Source = is[0].Secret.GetSource()
		}
	}
}

// editable returns the definition of a command as an update would start from it. It reads no state, because the
// definition is of another cluster.
func editable(c *catalog.ApplyDestination) (*sealanev1.Destination, error) {
	values, err := valuesOf(&catalog.Version{Namespace: c.Namespace, Spec: c.Spec})
	if err != nil {
		return nil, err
	}
	given, err := layered(&c.Spec, values)
	if err != nil {
		return nil, err
	}
	return updated(nil, nil, &editBase{current: values, given: given}), nil
}
