package admin

import (
	"context"
	"log/slog"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/auth"
	"github.com/sealane/sealane/server/internal/convert"
	"github.com/sealane/sealane/server/internal/group"
	"github.com/sealane/sealane/server/internal/read"
	"github.com/sealane/sealane/server/internal/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// AccessService manages namespaces, API keys and signing secrets.
type AccessService struct {
	sealanev1.UnimplementedAccessServiceServer
	log          *slog.Logger
	callers      *access.Callers // nil while authentication is off
	groups       *group.Set
	reader       *read.Reader
	destinations *DestinationService
}

// NewAccessService returns the service.
func NewAccessService(log *slog.Logger, callers *access.Callers, reader *read.Reader, d *DestinationService) *AccessService {
	return &AccessService{log: log, callers: callers, groups: d.groups, reader: reader, destinations: d}
}

// begin finishes the checks of a change and brings the state up to date. It checks the caller once more, so that a
// revoked key cannot make itself a successor through a node that lags.
func (s *AccessService) begin(ctx context.Context, c *request.Checker, what, reason string) error {
	if checkReason(c, reason); c.Err() != nil {
		return c.Err()
	}
	if err := s.destinations.upgrader.Require(ctx, rules.Onboarding, what); err != nil {
		return err
	}
	if err := s.groups.Control.Refresh(ctx); err != nil {
		return err
	}
	return access.From(ctx).Still()
}

func checkReason(c *request.Checker, reason string) {
	if reason == "" || len(reason) > request.MaxReasonBytes || !utf8.ValidString(reason) {
		c.Fail("reason", "must be 1 to %d bytes of UTF-8", request.MaxReasonBytes)
	}
}

// revoke proposes a revocation and waits until the other nodes enforce it. A warning names those that did not confirm.
func (s *AccessService) revoke(ctx context.Context, c catalog.Command) (r catalog.Result, warnings []string, err error) {
	if r, err = s.groups.Control.Do(ctx, c); err != nil {
		return r, nil, err
	}
	behind, err := s.reader.NodesBehind(r.Index)
	if len(behind) > 0 {
		warnings = []string{"not confirmed by " + strings.Join(behind, ", ") +
			": a node that is running but cut off accepts revoked keys until it catches up"}
	}
	return r, warnings, err
}

func (s *AccessService) logChange(ctx context.Context, what, reason string, fields ...any) {
	s.log.Info(what, append(fields, "actor", auth.ActorOf(ctx), "reason", reason)...)
}

func auditOf(a catalog.Audit) *sealanev1.AuditRecord {
	if a.IsZero() {
		return nil
	}
	return &sealanev1.AuditRecord{Actor: a.Actor, At: convert.Timestamp(a.At), Reason: a.Reason}
}

func respond[M any](out *M, err error) (*M, error) {
	if err != nil {
		return nil, apierr.Response(err)
	}
	return out, nil
}

type listRequest interface {
	proto.Message
	GetPageSize() int32
	GetPageToken() string
}

// pageOf reads one page of records that are sorted by key, and makes the token of the next.
func pageOf[T any](
	l request.Listing, m listRequest, key func(*T) string, list func(after string, limit int) ([]T, error),
) (rows []T, next string, err error) {
	limit, err := request.PageSize(m.GetPageSize())
	if err != nil {
		return nil, "", err
	}
	after, err := request.ParsePageToken(l, request.FiltersOf(m), m.GetPageToken())
	if err != nil {
		return nil, "", err
	}
	if rows, err = list(string(after), limit+1); err != nil || len(rows) <= limit {
		return rows, "", err
	}
	return rows[:limit], request.PageToken(l, request.FiltersOf(m), []byte(key(&rows[limit-1]))), nil
}
