package accessapi

import (
	"context"
	"log/slog"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/quota"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
)

// Service manages namespaces and API keys.
type Service struct {
	sealanev1.UnimplementedAccessServiceServer
	log     *slog.Logger
	callers *access.Callers // nil while authentication is off
	groups  *group.Set
	reader  *read.Reader
	others  Dependencies
}

// Dependencies holds the other services and components that the Service needs to manage namespaces.
type Dependencies struct {
	Streams     sealanev1.StreamServiceServer
	Control     sealanev1.ControlServiceServer
	Definitions *definitions.Cache
	Meter       *usage.Meter
	Intake      *quota.Intake
	// DescribeDeletion adds to a namespace what its deletion would do.
	DescribeDeletion func(context.Context, *sealanev1.Namespace) error
	// ReusePause is the wait before a deleted namespace's name is reused: the constant ReusePause, or less in tests.
	ReusePause time.Duration
}

// New returns the service.
func New(
	log *slog.Logger, callers *access.Callers, groups *group.Set, reader *read.Reader, others Dependencies,
) *Service {
	return &Service{log: log, callers: callers, groups: groups, reader: reader, others: others}
}

// revoke proposes a revocation and waits until the other nodes enforce it. The returned warning names the nodes that
// did not confirm.
func (s *Service) revoke(ctx context.Context, c catalog.Command) (r catalog.Result, warnings warning.List, err error) {
	if r, err = s.groups.Control.Do(ctx, c); err != nil {
		return r, nil, err
	}
	behind, err := s.reader.NodesBehind(r.Index)
	if len(behind) > 0 {
		text := "not confirmed by " + strings.Join(behind, ", ") +
			": a node that is running but cut off accepts revoked keys until it catches up"
		warnings = warning.List{{Code: warning.NotConfirmed, Subjects: behind, Text: text}}
	}
	return r, warnings, err
}

func (s *Service) logChange(ctx context.Context, what, reason string, fields ...any) {
	s.log.Info(what, append(fields, "actor", auth.ActorOf(ctx), "reason", reason)...)
}

func auditOf(a catalog.Audit) *sealanev1.AuditRecord {
	if a.IsZero() {
		return nil
	}
	return &sealanev1.AuditRecord{Actor: a.Actor, At: convert.Timestamp(a.At), Reason: a.Reason}
}
