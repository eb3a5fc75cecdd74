package destinationapi

import (
	"context"
	"errors"
	"time"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/internal/replica/definitions"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	// maxEditTries bounds how often an edit starts again because another call changed the destination first.
	maxEditTries = 32
	// editPause is how much the upper bound of the random pause grows with each try of an edit. The jitter keeps
	// concurrent edits from colliding again.
	editPause = 4 * time.Millisecond
)

// editBase is the state that an edit of a destination is computed from: the newest version and the platform's settings.
type editBase struct {
	sealing.Sealer                        // its cluster keys are loaded only to encrypt a secret
	last           catalog.Version        // zero for a new name
	current        *sealanev1.Destination // last as the API shows it; nil if there is none or it is deleted
	given          *sealanev1.Destination // what its user has written; nil if current is
	defaults       []byte                 // endpoint defaults: the endpoint's stored copy, or the platform's
	platform       *definitions.Platform  // nil if the name is invalid
}

// edit calls fn with a destination's newest version, and calls it again if the control group reports a concurrent edit.
// Without that check, one of two updates could be lost, and two calls could each return a generated secret although
// only one is used for signing.
//
// exact makes even the first read linearizable. Set it if fn may fail because of what it reads, since a stale version
// would then cause a wrong error instead of a retry.
func (s *Service) edit(ctx context.Context, name string, exact bool, fn func(*editBase) error) (err error) {
	for try := uint64(1); ; try++ {
		if !exact && try == 1 {
			s.groups.Control.CatchUp(ctx)
		} else if err := s.groups.Control.Refresh(ctx); err != nil {
			return err
		}
		base := editBase{Namespace: auth.NamespaceOf(ctx)}
		if err = s.readBase(&base, name); err == nil {
			err = fn(&base)
		}
		if !errors.Is(err, catalog.ErrConcurrentEdit) && !errors.Is(err, catalog.ErrStale) || try == maxEditTries {
			return err
		}
		if wait.Pause(ctx, time.Duration(process.RandomID()%(try*uint64(editPause)))) != nil {
			return err
		}
	}
}

func (s *Service) readBase(base *editBase, name string) (err error) {
	// An invalid name could be the catalog key of a stream, so do not look it up. Validation reports it later, with the
	// definition's other problems.
	if !catalog.ValidObjectName(name) {
		return nil
	}
	base.last, _, err = catalog.Newest(s.groups.ControlState(), base.Namespace, name)
	if err == nil && base.last.Version > 0 && !base.last.Deleted {
		base.current, base.given, err = s.describe(&base.last)
	}
	if err != nil {
		return err
	}
	platform, err := s.definitions.Platform()
	if err != nil {
		return err
	}
	base.defaults = platform.Defaults
	base.platform = platform
	if base.current.GetProfile() == catalog.ProfileCustomer {
		base.defaults = base.last.Spec.Defaults
	}
	return nil
}

// editSecrets is like edit, but first loads the cluster's key ring so that fn can encrypt secrets.
func (s *Service) editSecrets(ctx context.Context, name, what string, fn func(*editBase) error) error {
	ring, err := s.installer.Ring(ctx, what)
	if err != nil {
		return err
	}
	return s.edit(ctx, name, true, func(base *editBase) error {
		base.Ring = ring
		return fn(base)
	})
}

// seal encrypts the secrets of a definition that are given as value or generate.
func (s *Service) seal(
	ctx context.Context, name string, d *sealanev1.Destination, base *editBase,
) (_ sealing.Sealed, err error) {
	var c request.Checker
	c.Object("name", name)
	if c.Err() != nil {
		return sealing.Sealed{}, c.Err()
	}
	what := "a secret with value or generate"
	if d.Profile == catalog.ProfileCustomer && sealing.Signing(d).GetSecret().GetGenerate() {
		what = "the signing secret of the profile customer"
	}
	if base.Ring, err = s.installer.Ring(ctx, what); err != nil {
		return sealing.Sealed{}, err
	}
	return base.Seal(d, base.current)
}
