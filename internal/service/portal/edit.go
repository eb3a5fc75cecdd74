package portal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/warning"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxEditTries bounds how often an edit starts again because another call changed the endpoint first.
const maxEditTries = 8

// The endpoint fields that a portal link may set, as update mask paths: the common ones, and those of each kind.
var (
	commonPaths = []string{
		"description", "subscribe.stream", "subscribe.event_types", "subscribe.attributes", "subscribe.opt_in",
		"switched_off",
	}
	webhookPaths = []string{
		"http.url", "http.headers", "http.secret_headers", "http.oauth2", "http.tls.client_cert", "http.tls.client_key",
		"http.format",
	}
	queuePaths = []string{
		"sqs.queue_url", "sqs.region", "sqs.access_key_id", "sqs.secret_access_key", "sqs.role_arn", "sqs.encoding",
	}
	settable = slices.Concat(commonPaths, webhookPaths, queuePaths)
)

// applyEndpoint creates an endpoint, or replaces its settable fields and keeps all others. As in an ordinary
// ApplyDestination, an omitted description, subscribe, opt_in or switched_off keeps its value.
func (c *call) applyEndpoint(
	m *sealanev1.ApplyDestinationRequest,
) (out *sealanev1.ApplyDestinationResponse, err error) {
	want := cmp.Or(proto.CloneOf(m.GetDestination()), &sealanev1.Destination{})
	name := cmp.Or(m.GetName(), want.GetName())
	if want.GetName() != "" && want.GetName() != name {
		return nil, apierr.Invalid("name", "is %q in the path and %q in the definition", request.Clipped(name),
			request.Clipped(want.GetName()))
	}
	err = retryOnConflict(m.IfVersion, func() error {
		current, err := c.destination(name, 0)
		switch {
		case err != nil:
			return err
		case current != nil && !c.sees(current):
			return errNameTaken
		case current == nil, m.IfVersion != nil && *m.IfVersion == 0: // the inner call recognises a repeated creation
			out, err = c.create(name, want, m)
			return err
		}
		kept := proto.CloneOf(want)
		kept.Description = cmp.Or(want.Description, current.Description)
		kept.Subscribe = cmp.Or(want.Subscribe, current.Subscribe)
		chooses := len(want.GetSubscribe().GetOptIn()) > 0
		if !chooses {
			kept.Subscribe.OptIn = current.Subscribe.OptIn
		}
		kept.SwitchedOff = cmp.Or(want.SwitchedOff, current.SwitchedOff)
		done, err := c.change(current, kept, chooses, m.IfVersion)
		out = &sealanev1.ApplyDestinationResponse{
			Name:          name,
			Version:       done.GetVersion(),
			Unchanged:     done.GetUnchanged(),
			CreatedAt:     done.GetCreatedAt(),
			CodedWarnings: done.GetCodedWarnings(),
		}
		return err
	})
	if err == nil {
		out.Warnings, out.CodedWarnings = customerWarnings(out.CodedWarnings).Split()
	}
	return out, err
}

// customerWarnings returns only the warnings about the customer's choice of event types and format. Other warnings may
// reveal the platform's settings.
func customerWarnings(all warning.List) warning.List {
	return all.With(warning.UnknownEventType, warning.FormatMissing)
}

var errNameTaken = forbidden("name", "is taken; choose another")

func (c *call) updateEndpoint(
	m *sealanev1.UpdateDestinationRequest,
) (out *sealanev1.UpdateDestinationResponse, err error) {
	err = retryOnConflict(m.IfVersion, func() error {
		current, err := c.endpoint(m.GetName())
		if err != nil {
			return err
		}
		want := view(current)
		if err := patch(want, m.GetDestination(), m.GetUpdateMask()); err != nil {
			return err
		}
		chooses := len(m.GetDestination().GetSubscribe().GetOptIn()) > 0
		out, err = c.change(current, want, chooses, m.IfVersion)
		return err
	})
	if err == nil {
		out.Warnings, out.CodedWarnings = customerWarnings(out.CodedWarnings).Split()
	}
	return out, err
}

// retryOnConflict repeats an edit that lost to a concurrent change, unless the caller set if_version. Each write is
// conditional on the version that the portal checked, so the checks cannot be out of date.
func retryOnConflict(ifVersion *uint32, edit func() error) error {
	for try := 1; ; try++ {
		err := edit()
		if err == nil || ifVersion != nil || try == maxEditTries ||
			apierr.ReasonOf(apierr.StatusOf(err)) != apierr.ReasonVersionMismatch {
			return err
		}
	}
}

// patch copies the fields that an update mask names from the request's definition to want. Without a mask it copies the
// fields that are set.
func patch(want, from *sealanev1.Destination, mask []string) error {
	if len(mask) == 0 {
		mask = input.SetPaths(from.ProtoReflect())
	}
	for _, text := range mask {
		path, err := input.ParsePath(want.ProtoReflect().Descriptor(), text)
		if err != nil {
			return apierr.Invalid("update_mask", "is refused: %v", err)
		}
		within := func(field string) bool { return strings.HasPrefix(path.String()+".", field+".") }
		whole := slices.Contains(strings.Fields(endpointFields), path.String()) || path.String() == "http.tls"
		if !slices.ContainsFunc(settable, within) && !whole {
			return forbidden(request.Clipped(path.String()), notSettable)
		}
		path.Copy(want.ProtoReflect(), from.ProtoReflect())
	}
	return nil
}

// change gives an endpoint the settable fields of want. chooses says that the request itself lists subscribe.opt_in.
func (c *call) change(
	current, want *sealanev1.Destination, chooses bool, ifVersion *uint32,
) (*sealanev1.UpdateDestinationResponse, error) {
	if ifVersion != nil && *ifVersion != current.GetVersion() {
		return nil, fmt.Errorf("%w: %d", apierr.ErrVersionMismatch, current.GetVersion())
	}
	d, err := c.settings(current, want)
	if err != nil {
		return nil, err
	}
	changes.KeepOrder(d.Subscribe, current.GetSubscribe())
	ofKind := webhookPaths
	if d.GetSqs() != nil {
		ofKind = queuePaths
	}
	mask := slices.Concat(commonPaths, ofKind, []string{"labels"})
	// The current list may have the platform's default versions, which must not become the customer's choice.
	if !chooses && slices.Equal(d.Subscribe.OptIn, current.GetSubscribe().GetOptIn()) {
		mask = slices.DeleteFunc(mask, func(field string) bool { return field == "subscribe.opt_in" })
	}
	return c.inner.Destination.UpdateDestination(c.ctx, &sealanev1.UpdateDestinationRequest{
		Name:        current.GetName(),
		Destination: d,
		IfVersion:   &current.Version,
		UpdateMask:  mask,
	})
}

func (c *call) create(
	name string, want *sealanev1.Destination, m *sealanev1.ApplyDestinationRequest,
) (*sealanev1.ApplyDestinationResponse, error) {
	if m.GetIfVersion() != 0 {
		return nil, fmt.Errorf("%w: it does not exist", apierr.ErrVersionMismatch)
	}
	if want.GetSubscribe().GetStream() == "" && len(c.link.Streams) == 1 {
		want.Subscribe = cmp.Or(want.Subscribe, &sealanev1.Subscribe{})
		want.Subscribe.Stream = c.link.Streams[0]
	}
	d, err := c.settings(nil, want)
	if err != nil {
		return nil, err
	}
	defer c.limits.lock(c.link.Namespace)()
	if err := cmp.Or(c.mayReuse(name), c.checkEndpointLimit(name)); err != nil {
		return nil, err
	}
	return c.inner.Destination.ApplyDestination(c.ctx, &sealanev1.ApplyDestinationRequest{
		Name:        name,
		Destination: d,
		IfVersion:   new(uint32),
		Paused:      m.GetPaused(),
		RequestId:   m.GetRequestId(),
	})
}

// mayReuse refuses the name of a deleted destination that the link could not see. Its messages are still kept under
// that name, and would become the new endpoint's.
func (c *call) mayReuse(name string) error {
	last, _, err := catalog.Newest(c.groups.ControlState(), c.link.Namespace, name)
	if err != nil || !last.Deleted {
		return err
	}
	// If a link's creation of a paused endpoint fails, it leaves two versions without subscribe, and no messages. Skip
	// such pairs, and judge the name by the version before them.
	for last.Spec.Subscribe == nil && last.Party.IsLink(last.CreatedBy) {
		if last.Version <= 2 {
			return nil
		}
		var kept bool
		last, kept, err = catalog.GetVersion(c.groups.ControlState(), c.link.Namespace, name, last.Version-2)
		if err != nil || !kept {
			return cmp.Or(err, errNameTaken)
		}
	}
	before, err := convert.DestinationOf(&last)
	if err == nil && !c.sees(before) {
		err = errNameTaken
	}
	return err
}
