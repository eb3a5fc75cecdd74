// Package streams defines, lists, browses and deletes streams and subscriptions, and reports their progress. Package
// ingest publishes, and package consume reads.
package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// service holds the dependencies and helpers that Streams and Subscriptions share.
type service struct {
	cfg         *config.Config
	groups      *group.Set
	definitions *definitions.Cache
	reader      *read.Reader
	installer   *destinations.Installer
	upgrader    *upgrade.Upgrader
	control     sealanev1.ControlServiceServer
}

// New returns both services. control carries out deletions.
func New(
	cfg *config.Config, groups *group.Set, defs *definitions.Cache, reader *read.Reader,
	installer *destinations.Installer, upgrader *upgrade.Upgrader, control sealanev1.ControlServiceServer,
) (*Streams, *Subscriptions) {
	s := &service{
		cfg: cfg, groups: groups, definitions: defs, reader: reader, installer: installer, upgrader: upgrader,
		control: control,
	}
	return &Streams{service: s}, &Subscriptions{service: s}
}

func (s *service) find(ctx context.Context, o catalog.Object, name string) (*definitions.Definition, error) {
	s.groups.Control.CatchUp(ctx)
	return s.definitions.Definition(ctx, o, auth.NamespaceOf(ctx), name)
}

// target is the stream or subscription that an apply request names, with the catalog's current record of the name.
type target struct {
	name  string
	named catalog.Named
	last  *definitions.Definition // the name's current definition; nil if the name is not in use
}

func (s *service) targetOf(ctx context.Context, o catalog.Object, inPath, inBody string) (t target, err error) {
	var c request.Checker
	t.name = cmp.Or(inPath, inBody)
	c.Object("name", t.name)
	if inBody != "" && inBody != t.name {
		c.Fail("name", "is %q in the path and %q in the definition", request.Clipped(inPath), request.Clipped(inBody))
	}
	if err := c.Err(); err != nil {
		return t, err
	}
	s.groups.Control.CatchUp(ctx)
	t.named, err = o.Lookup(s.groups.ControlState(), auth.NamespaceOf(ctx), t.name)
	if err == nil && t.named.Live {
		t.last, err = s.definitions.Definition(ctx, o, auth.NamespaceOf(ctx), t.name)
	}
	return t, err
}

// page returns one page of stream or subscription definitions whose catalog keys pass selects. A nil selects accepts
// all.
func (s *service) page(
	ctx context.Context, o catalog.Object, of request.Listing, m request.ListRequest, selects func(key string) bool,
) (page []*definitions.Definition, next string, err error) {
	nameOf := func(d **definitions.Definition) string { return stream.Name((*d).Spec.Name) }
	return request.PageOf(of, m, nameOf, func(after string, limit int) ([]*definitions.Definition, error) {
		return s.scan(ctx, o, after, selects, limit)
	})
}

func (s *service) scan(
	ctx context.Context, o catalog.Object, after string, selects func(key string) bool, limit int,
) (all []*definitions.Definition, err error) {
	s.groups.Control.CatchUp(ctx)
	lookup := s.definitions.NewLookup()
	err = o.Scan(s.groups.ControlState(), auth.NamespaceOf(ctx), after, func(namespace, key string) (bool, error) {
		if selects != nil && !selects(key) {
			return true, nil
		}
		d, err := lookup.Definition(ctx, o, namespace, stream.Name(key))
		if err == nil {
			all = append(all, d)
		} else if _, deleted := errors.AsType[*record.Rejection](err); deleted {
			err = nil
		}
		return len(all) < limit, err
	})
	return all, err
}

type deleteRequest interface {
	GetOperationId() string
	GetReason() string
}

// delete starts the control operation of a deletion.
func (s *service) delete(
	ctx context.Context, m deleteRequest, op *sealanev1.CreateOperationRequest,
) (*sealanev1.Operation, error) {
	op.OperationId = cmp.Or(m.GetOperationId(), fmt.Sprintf("delete-%016x", process.RandomID()))
	op.Reason = cmp.Or(m.GetReason(), "no reason was given")
	out, err := s.control.CreateOperation(ctx, op)
	return out.GetOperation(), err
}
