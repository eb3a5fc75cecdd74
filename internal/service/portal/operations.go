package portal

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/service/sendstatus"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxIDBytes leaves room in an operation's ID for the prefix of innerID.
const maxIDBytes = 200

// innerID prefixes an operation ID, to separate a link's operations from the platform's and from those of links to
// other streams. A link can therefore neither read other operations nor use up their IDs.
func (c *call) innerID(id string) string {
	streams := sha256.Sum256([]byte(strings.Join(c.link.Streams, " ")))
	return fmt.Sprintf("%s%x:%s", actorPrefix, streams[:6], id)
}

func orNewID(id string) string { return cmp.Or(id, rand.Text()) }

func (c *call) showOperation(o *sealanev1.Operation) {
	if o == nil {
		return
	}
	o.OperationId = strings.TrimPrefix(o.GetOperationId(), c.innerID(""))
	if o.GetError() != nil {
		o.Error = status.Convert(forCustomer(status.ErrorProto(o.GetError()))).Proto()
	}
}

func (c *call) createOperation(m *sealanev1.CreateOperationRequest) (*sealanev1.CreateOperationResponse, error) {
	if n := len(m.GetOperationId()); n == 0 || n > maxIDBytes {
		return nil, apierr.Invalid("operation_id", "has %d bytes, want 1 to %d", n, maxIDBytes)
	}
	if m.GetParameters() == nil {
		return nil, apierr.Invalid("parameters", "one of %s is required", strings.Join(operationKinds, ", "))
	}
	if c.caller.May(access.OfOperation(request.KindOf(m))) != nil {
		return nil, errMakerLacks
	}
	inner := proto.CloneOf(m)
	inner.OperationId = c.innerID(m.GetOperationId())
	var err error
	switch p := inner.GetParameters().(type) {
	case *sealanev1.CreateOperationRequest_PauseLane:
		_, err = c.endpoint(p.PauseLane.GetDestination())
	case *sealanev1.CreateOperationRequest_ResumeLane:
		_, err = c.endpoint(p.ResumeLane.GetDestination())
	case *sealanev1.CreateOperationRequest_Replay:
		err = c.prepareResend(p.Replay)
	case *sealanev1.CreateOperationRequest_Recover:
		err = c.prepareRecover(p.Recover)
	default:
		err = denied("this operation")
	}
	if err != nil {
		return nil, err
	}
	out, err := c.inner.Control.CreateOperation(c.ctx, inner)
	c.showOperation(out.GetOperation())
	return out, err
}

// prepareResend restricts a link's replay to one message on the endpoint's newest version, since an older version may
// have a URL with another origin, and other credentials. A replay of several messages would count towards the cluster's
// limit on open operations, which recovers and single resends do not.
func (c *call) prepareResend(p *sealanev1.Replay) error {
	if n := len(p.GetMessageIds()); n != 1 {
		return apierr.Invalid("replay.message_ids", "has %d ids, want 1 with a portal link; recover sends many", n)
	}
	if p.GetVersion() != "" && p.GetVersion() != "latest" {
		return forbidden("replay.version", "can only be latest with a portal link")
	}
	p.Version = "latest"
	if _, err := c.getMessage(&sealanev1.GetMessageRequest{Id: p.GetMessageIds()[0]}); err != nil {
		return err
	}
	return c.take(resends)
}

func (c *call) prepareRecover(p *sealanev1.Recover) error {
	if p.GetRatePerSecond() != 0 && !p.GetDryRun() {
		return forbidden("recover.rate_per_second", "can be set with a portal link only for a dry run")
	}
	if _, err := c.endpoint(p.GetDestination()); err != nil || p.GetDryRun() {
		return err
	}
	p.RatePerSecond = c.recoverRate()
	if p.GetMessageId() != "" {
		return c.take(resends)
	}
	if p.GetIncludeDelivered() || p.GetIncludeSkipped() {
		if err := c.checkStorageQuota(); err != nil {
			c.inner.Refused(c.link.Namespace, err)
			return err
		}
	}
	return c.take(recovers)
}

// checkStorageQuota returns an error if the namespace has used up its quota of stored bytes.
func (c *call) checkStorageQuota() error {
	limit := c.tenant.Quota.StoredBytes
	if !limit.Set {
		return nil
	}
	out, err := c.inner.Access.GetNamespace(c.ctx, &sealanev1.GetNamespaceRequest{Name: c.link.Namespace})
	if use := out.GetNamespace().GetUse().GetStoredBytes(); err == nil && !limit.Allows(use+1) {
		return c.tenant.Exceeded(catalog.ResourceStoredBytes, use)
	}
	return err
}

func (c *call) getOperation(m *sealanev1.GetOperationRequest) (*sealanev1.GetOperationResponse, error) {
	out, err := c.inner.Control.GetOperation(c.ctx, &sealanev1.GetOperationRequest{Id: c.innerID(m.GetId())})
	if isNotFound(err) || err == nil && !strings.HasPrefix(out.GetOperation().GetActor(), actorPrefix) {
		return nil, &notFound{fmt.Errorf("%w: %s", catalog.ErrOperationNotFound, request.Clipped(m.GetId()))}
	}
	c.showOperation(out.GetOperation())
	return out, err
}

// listLanes returns an endpoint's lanes, without the lanes that carry exports of dead letters.
func (c *call) listLanes(m *sealanev1.ListLanesRequest) (*sealanev1.ListLanesResponse, error) {
	if _, err := c.endpoint(m.GetDestination()); err != nil {
		return nil, err
	}
	out, err := c.inner.Query.ListLanes(c.ctx, &sealanev1.ListLanesRequest{
		Destination: m.GetDestination(),
		PageSize:    request.MaxPageSize,
	})
	lanes := slices.DeleteFunc(out.GetLanes(), (*sealanev1.Lane).GetExports)
	for _, l := range lanes {
		nameWhoPaused(l)
	}
	return &sealanev1.ListLanesResponse{Lanes: lanes}, err
}

// nameWhoPaused replaces the name of the actor who has paused a lane with the side that it is on.
func nameWhoPaused(l *sealanev1.Lane) {
	switch {
	case l == nil:
	case sendstatus.Has(l.SendStatus, sealanev1.StopCause_ON_HOLD):
		l.GateActor = "operator"
	case sendstatus.Has(l.SendStatus, sealanev1.StopCause_PAUSED, sealanev1.StopCause_CLOSED):
		l.GateActor = "customer"
	default:
		l.GateActor = ""
	}
}
