package destinationapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/auth"
	"github.com/sealane/sealane/server/internal/convert"
	"github.com/sealane/sealane/server/internal/request"
	"github.com/sealane/sealane/server/internal/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxEditTries bounds how often an edit starts again because another call changed the destination first.
const maxEditTries = 8

// editBase is what an edit of secrets starts from.
type editBase struct {
	sealing.Sealer
	last    catalog.Version        // zero for a new name
	current *sealanev1.Destination // last as the API shows it; nil if there is none or it is deleted
}

// editSecrets calls edit with the newest version, and again if that was overtaken. Without the check, two calls at once
// could each show a generated secret, of which only one signs.
func (s *Service) editSecrets(ctx context.Context, name, what string, edit func(*editBase) error) error {
	if err := s.upgrader.Require(ctx, rules.Onboarding, what); err != nil {
		return err
	}
	ring, err := auth.ClusterKeys(s.cfg.ClusterKey)
	if err != nil {
		advice := "run `sealane secret new-key FILE` once, and start every node with --cluster-key FILE"
		if s.cfg.ClusterKey != "" {
			advice = "its --cluster-key file is unreadable or damaged; copy it from another node"
		}
		return fmt.Errorf("%w: %s needs one on node %s: %s", apierr.ErrNoClusterKey, what, s.cfg.NodeID, advice)
	}
	for try := 1; ; try++ {
		base := editBase{Sealer: sealing.Sealer{Ring: ring, Namespace: auth.NamespaceOf(ctx)}}
		if err := s.groups.Control.Refresh(ctx); err != nil {
			return err
		}
		base.last, _, err = catalog.Newest(s.groups.ControlState(), base.Namespace, name)
		if err == nil && base.last.Version > 0 && !base.last.Deleted {
			base.current, err = convert.DestinationOf(&base.last)
		}
		if err == nil {
			err = edit(&base)
		}
		if !errors.Is(err, catalog.ErrConcurrentEdit) || try == maxEditTries {
			return err
		}
	}
}

// applySealed applies a definition that has secrets with value or generate.
func (s *Service) applySealed(
	ctx context.Context, m *sealanev1.ApplyDestinationRequest,
) (out *sealanev1.ApplyDestinationResponse, err error) {
	name := cmp.Or(m.GetDestination().GetName(), m.GetName())
	var c request.Checker
	if c.Destination("name", name); c.Err() != nil {
		return nil, c.Err()
	}
	err = s.editSecrets(ctx, name, "a secret with value or generate", func(base *editBase) error {
		sealed, err := base.Seal(m.GetDestination(), base.current)
		if err != nil {
			return err
		}
		encrypted := &sealanev1.ApplyDestinationRequest{Name: m.GetName(), Destination: sealed.Destination}
		if out, err = s.apply(ctx, encrypted, catalog.Edit{Version: base.last.Version + 1}); err == nil {
			out.GeneratedSecret, out.Warnings = sealed.Generated, append(out.Warnings, sealed.Warnings...)
		}
		return err
	})
	return out, err
}
