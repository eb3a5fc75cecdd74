package destinationapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/mapping/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	defaultGrace = 24 * time.Hour
	maxGrace     = 30 * 24 * time.Hour
	// A retried rotation is recognised if the first try made one of the newest retryVersions versions. For
	// retryShowsSecret after the first try, the retry's response includes the generated secret again.
	retryVersions    = 100
	retryShowsSecret = 10 * time.Minute
)

// Rotator is the part of the AccessService that rotates and shows signing secrets, which belong to destinations.
type Rotator struct {
	log          *slog.Logger
	destinations *Service
}

// Rotator returns the service's part of the AccessService.
func (s *Service) Rotator(log *slog.Logger) Rotator { return Rotator{log: log, destinations: s} }

// RotateSecret makes the next version of a webhook with a new signing secret, and changes nothing else.
func (s Rotator) RotateSecret(
	ctx context.Context, m *sealanev1.RotateSecretRequest,
) (out *sealanev1.RotateSecretResponse, err error) {
	var c request.Checker
	c.Object("name", m.GetName())
	c.Key("request_id", m.GetRequestId())
	c.Reason(m.GetReason())
	r := sealing.Rotation{Scheme: m.GetScheme(), Value: m.GetValue(), Grace: defaultGrace, Force: m.GetForce()}
	if m.GetGrace() != nil {
		r.Grace = c.AnyDuration("grace", m.GetGrace())
		if r.Grace < 0 || r.Grace > maxGrace {
			c.Fail("grace", "is %s, want 0s to 30 days", r.Grace)
		}
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	edit := catalog.Edit{Reason: m.GetReason()}
	// The fingerprint recognises a retry. It leaves out the secret's value, so that not even a hash of it is stored.
	if m.GetRequestId() != "" {
		sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d %t%s", auth.ActorOf(ctx), m.GetRequestId(), edit.Reason,
			r.Grace, r.Value == "", r.Scheme))
		edit.Request = hex.EncodeToString(sum[:])
	}
	err = s.destinations.editSecrets(ctx, m.GetName(), "rotating a secret", func(base *editBase) (err error) {
		if base.current == nil {
			return fmt.Errorf("%w: %q", apierr.ErrDestinationNotFound, m.GetName())
		}
		if out, err = s.earlierRotation(base, r, edit.Request); err != nil {
			return err
		}
		if out != nil { // the first try may have failed before the shards had the version
			return s.destinations.installer.Install(ctx, base.last)
		}
		out, err = s.rotate(ctx, base, r, edit)
		return err
	})
	return out, err
}

func (s Rotator) rotate(
	ctx context.Context, base *editBase, r sealing.Rotation, edit catalog.Edit,
) (*sealanev1.RotateSecretResponse, error) {
	sealed, err := base.Rotate(base.current, r, time.Now())
	if err != nil {
		return nil, err
	}
	if err := s.destinations.refuseRetired(base, sealed.Destination, r.Force); err != nil {
		return nil, err
	}
	parsed, err := convert.DestinationSpec(sealed.Destination)
	if err != nil {
		return nil, err
	}
	spec := base.last.Spec
	spec.HTTP = parsed.HTTP
	spec.Probe = parsed.Probe
	spec.Target = parsed.Target
	edit.Version = base.last.Version + 1
	// The command has no subscription, so an endpoint keeps its own.
	cmd := &catalog.ApplyDestination{Namespace: base.Namespace, Spec: spec, Edit: edit}
	applied, err := s.destinations.propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	s.log.Info("a signing secret was rotated",
		"namespace", base.Namespace, "destination", spec.Name, "actor", auth.ActorOf(ctx), "reason", edit.Reason)
	return &sealanev1.RotateSecretResponse{
		Name:                    spec.Name,
		Version:                 applied.GetVersion(),
		GeneratedSecret:         sealed.Generated,
		Warnings:                applied.GetWarnings(),
		PreviousSecretExpiresAt: sealing.SecretsOf(sealed.Destination, r.Scheme)[0].PreviousUntil,
	}, nil
}

// earlierRotation returns the response for a retried rotation whose first try succeeded. It returns nil if the rotation
// has not been done yet.
func (s Rotator) earlierRotation(
	base *editBase, r sealing.Rotation, fingerprint string,
) (*sealanev1.RotateSecretResponse, error) {
	done, err := s.versionMadeBy(base.last, fingerprint)
	if err != nil || done == nil && r.Value == "" {
		return nil, err
	}
	if done == nil {
		done = base.current
	}
	rotated := sealing.SecretsOf(done, r.Scheme)
	other := func(s sealing.Secrets) bool { return !base.Seals(s.Secret, r.Value) }
	if len(rotated) == 0 || r.Value != "" && slices.ContainsFunc(rotated, other) {
		return nil, nil
	}
	out := &sealanev1.RotateSecretResponse{
		Name:                    done.GetName(),
		Version:                 done.GetVersion(),
		Unchanged:               true,
		PreviousSecretExpiresAt: rotated[0].PreviousUntil,
	}
	if r.Value == "" && time.Since(done.GetCreatedAt().AsTime()) < retryShowsSecret {
		out.GeneratedSecret, err = base.Ring.Open(base.Namespace, rotated[0].Secret.GetEncrypted())
	}
	return out, err
}

// versionMadeBy searches backwards from v for the version that the request with this fingerprint created. It returns
// nil if there is none.
func (s Rotator) versionMadeBy(v catalog.Version, fingerprint string) (_ *sealanev1.Destination, err error) {
	for n := 0; fingerprint != "" && n < retryVersions && v.Version > 0 && !v.Deleted && err == nil; n++ {
		if v.Request == fingerprint {
			return s.destinations.show(&v)
		}
		v, _, err = catalog.GetVersion(s.destinations.groups.ControlState(), v.Namespace, v.Spec.Name, v.Version-1)
	}
	return nil, err
}
