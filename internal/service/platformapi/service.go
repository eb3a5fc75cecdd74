// Package platformapi serves the PlatformService, and carries out the operation apply_endpoint_defaults.
//
// service.go stores and reads the platform's definition, which check.go and versions.go check. rollout.go is the
// operation, and find.go looks for an event in all namespaces. The packages that use a part of the definition read it
// from definitions.Cache.
package platformapi

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/service/destinationapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxTries bounds how often a change to the platform's definition is tried when concurrent changes get in first.
const maxTries = 16

// Service keeps the platform's definition.
type Service struct {
	sealanev1.UnimplementedPlatformServiceServer
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	upgrader    *upgrade.Upgrader
	endpoints   *destinationapi.Service
}

// New returns the service. The caller adds Rollout to the runner of operations.
func New(
	groups *group.Set, defs *definitions.Cache, reader *read.Reader, upgrader *upgrade.Upgrader,
	endpoints *destinationapi.Service,
) *Service {
	return &Service{groups: groups, definitions: defs, reader: reader, upgrader: upgrader, endpoints: endpoints}
}

// ApplyPlatform stores a new version of the platform's definition, unless the newest version is identical.
func (s *Service) ApplyPlatform(
	ctx context.Context, m *sealanev1.ApplyPlatformRequest,
) (*sealanev1.ApplyPlatformResponse, error) {
	if m.GetPlatform() == nil {
		return nil, apierr.Invalid("platform", "is required")
	}
	if err := s.endpoints.RequireNewFields(ctx, m); err != nil {
		return nil, err
	}
	next, warnings, err := s.validate(ctx, m.GetPlatform())
	if err != nil {
		return nil, err
	}
	if err := checkVersionsAndAttributes(next); err != nil {
		return nil, err
	}
	warnings = append(warnings, textWarnings(next.EventTypes)...)
	out := &sealanev1.ApplyPlatformResponse{}
	var replaced *definitions.Platform
	newest, err := s.change(ctx, func(last *definitions.Platform) (*catalog.SetPlatform, error) {
		replaced = last
		if m.IfVersion != nil && uint64(m.GetIfVersion()) != last.Version {
			text := fmt.Sprintf("is %d, and the definition is at version %d", m.GetIfVersion(), last.Version)
			return nil, apierr.Violated(apierr.ErrVersionMismatch, "if_version", text)
		}
		changes.KeepOrder(next, last.Settings)
		out.Warnings, out.CodedWarnings = shorterGrace(last.Settings, next).Split()
		out.Warnings = slices.Concat(changeWarnings(last, next), out.Warnings, warnings)
		out.Unchanged = last.Version > 0 && proto.Equal(last.Settings, next)
		if out.Unchanged {
			return nil, nil
		}
		if err := s.checkVersionChanges(ctx, last.Settings, next, m.GetForce()); err != nil {
			return nil, err
		}
		spec, err := proto.Marshal(next)
		return &catalog.SetPlatform{Spec: spec}, err
	})
	if err != nil {
		return nil, err
	}
	if !out.Unchanged && !s.groups.Rehearsing() {
		s.reader.AwaitEverywhere(ctx)
	}
	if replaced.Version == 0 {
		changes.Note(ctx, nil, next)
	} else {
		changes.Note(ctx, show(replaced), next)
	}
	out.Version = uint32(newest.Version)
	out.CreatedAt = convert.Timestamp(newest.CreatedAt)
	return out, nil
}

// DeletePlatform removes the platform's definition with all its versions.
func (s *Service) DeletePlatform(
	ctx context.Context, _ *sealanev1.DeletePlatformRequest,
) (*sealanev1.DeletePlatformResponse, error) {
	out := &sealanev1.DeletePlatformResponse{}
	_, err := s.change(ctx, func(last *definitions.Platform) (*catalog.SetPlatform, error) {
		out.Unchanged = last.Version == 0
		if out.Unchanged {
			return nil, nil
		}
		if hasVersions(last.Settings) {
			return nil, apierr.Invalid("platform", "has event types with replaces, without which a publish could not "+
				"have versions; apply it without them first")
		}
		return &catalog.SetPlatform{Delete: true}, nil
	})
	return out, err
}

// change calls decide with the newest version of the platform's definition, and proposes the command that decide
// returns, if any. It starts again after a concurrent change, and returns the version that is newest afterwards.
func (s *Service) change(
	ctx context.Context, decide func(last *definitions.Platform) (*catalog.SetPlatform, error),
) (newest catalog.Platform, err error) {
	for try := 1; ; try++ {
		if err := s.groups.Control.Refresh(ctx); err != nil {
			return newest, err
		}
		last, err := s.read(0)
		if err != nil {
			return newest, err
		}
		c, err := decide(last)
		if c == nil {
			return last.Platform, err
		}
		c.Replaces = last.Version
		c.Actor = auth.ActorOf(ctx)
		r, err := s.groups.Control.Do(ctx, c)
		if err == nil {
			return *r.Platform, nil
		}
		if !errors.Is(err, catalog.ErrStale) || try == maxTries {
			return newest, err
		}
	}
}

// read returns a version of the platform's definition. Version 0 means the newest.
func (s *Service) read(version uint32) (*definitions.Platform, error) {
	stored, ok, err := catalog.GetPlatform(s.groups.ControlState(), uint64(version))
	if err == nil && !ok && version != 0 {
		err = apierr.Invalid("version", "is %d, which is not kept: only the newest %d are, and none after a deletion",
			version, catalog.KeptPlatforms)
	}
	if err != nil {
		return nil, err
	}
	return definitions.DecodePlatform(stored)
}

// GetPlatform returns the requested version of the platform's definition, by default the newest.
func (s *Service) GetPlatform(
	ctx context.Context, m *sealanev1.GetPlatformRequest,
) (*sealanev1.GetPlatformResponse, error) {
	s.groups.Control.CatchUp(ctx)
	p, err := s.read(m.GetVersion())
	if err != nil {
		return nil, err
	}
	return &sealanev1.GetPlatformResponse{Platform: show(p)}, nil
}

// show adds the output-only fields to the settings of a version that read has returned.
func show(p *definitions.Platform) *sealanev1.Platform {
	out := p.Settings
	out.Version = uint32(p.Version)
	out.CreatedAt = convert.Timestamp(p.CreatedAt)
	out.CreatedBy = p.CreatedBy
	return out
}
