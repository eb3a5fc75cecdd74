package portal

import (
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/httpkind"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// draft turns what a link asks for into the settings that are stored.
type draft struct {
	*call
	platform *sealanev1.Platform
	current  *sealanev1.Destination // nil for a new endpoint
	// locked says that the endpoint has a credential of the platform, which must not go to a place that the customer
	// chooses.
	locked bool
	marks  []string // of the credentials that are the customer's own
}

// settings returns the settable fields of want as they are to be stored. current is nil for a new endpoint.
func (c *call) settings(current, want *sealanev1.Destination) (*sealanev1.Destination, error) {
	stream := want.GetSubscribe().GetStream()
	if !slices.Contains(c.link.Streams, stream) {
		return nil, forbidden("subscribe.stream", "must be one of the link's: "+strings.Join(c.link.Streams, ", "))
	}
	c.groups.Control.CatchUp(c.ctx)
	platform, err := c.definitions.Platform()
	if err != nil {
		return nil, err
	}
	d := &draft{call: c, platform: platform.Settings, current: current, locked: hasPlatformCredentials(current)}
	out := &sealanev1.Destination{
		Description: want.Description,
		Labels:      map[string]string{},
		SwitchedOff: want.SwitchedOff,
		Subscribe:   &sealanev1.Subscribe{Stream: stream, EventTypes: want.GetSubscribe().GetEventTypes()},
	}
	out.Subscribe.OptIn = want.GetSubscribe().GetOptIn()
	if err := d.setTarget(out, want); err != nil {
		return nil, err
	}
	var filterMarks []string
	out.Subscribe.Attributes, filterMarks, err = d.filters(want.GetSubscribe().GetAttributes())
	for name, value := range current.GetLabels() {
		if !slices.Contains(current.SetByPlatform, "labels."+name) {
			out.Labels[name] = value
		}
	}
	setMarks(out.Labels, catalog.CustomerHeadersLabel, d.marks)
	setMarks(out.Labels, customerFiltersLabel, filterMarks)
	return out, err
}

func (d *draft) setTarget(out, want *sealanev1.Destination) error {
	const fixedKind = "cannot be set on an endpoint of another kind; add a new endpoint"
	switch {
	case want.GetSqs() != nil && d.current.GetHttp() != nil:
		return forbidden("sqs", fixedKind)
	case want.GetHttp() != nil && d.current.GetSqs() != nil:
		return forbidden("http", fixedKind)
	case want.GetSqs() != nil || d.current.GetSqs() != nil:
		queue, err := d.queue(want.GetSqs())
		out.Adapter = &sealanev1.Destination_Sqs{Sqs: queue}
		return err
	}
	webhook, err := d.webhook(want.GetHttp())
	out.Adapter = &sealanev1.Destination_Http{Http: webhook}
	return err
}

func setMarks(labels map[string]string, label string, marks []string) {
	delete(labels, label)
	if len(marks) > 0 {
		labels[label] = strings.Join(marks, " ")
	}
}

// needOffer refuses to add a setting that the platform does not offer. An endpoint that has the setting can still
// change it after the offer was withdrawn, because its owner must be able to replace a leaked credential.
func (d *draft) needOffer(offer, field string, hasIt bool) error {
	if hasIt || slices.Contains(d.platform.GetPortal().GetOffers(), offer) {
		return nil
	}
	return forbidden(field, "is not offered by the provider")
}

// checkPublic refuses a new URL that the nodes would not connect to.
func (d *draft) checkPublic(field, url, stored string) error {
	if _, refused := httpkind.RefusesURL(d.cfg, d.link.Namespace, url); refused && url != stored {
		return apierr.Invalid(field, "leads to a private address; use one that can be reached from the internet")
	}
	return nil
}

// Reasons for forbidden.
const (
	notSettable   = "cannot be set with a portal link"
	setByProvider = "is set by the provider"
	lockedField   = "cannot be changed, because the provider has given this endpoint credentials"
)

func forbidden(field, reason string) error {
	return apierr.Violated(apierr.ErrNotForPortal, field, reason)
}
