package portal

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/secrecy/credential"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// An event must pass the filters on all attributes. A customer may filter only on attributes that the platform does not
// filter on, and so can only narrow what the platform lets through.

const (
	// customerFiltersLabel lists the filters that the customer has set, each by its filterMark. A filter whose values
	// anybody else changes therefore counts as the platform's, and so do all filters if the label is lost.
	customerFiltersLabel = "sealane.io/portal-filters"
	maxOwnFilters        = 8
)

type filterMap = map[string]*structpb.ListValue

// filterMark returns a short hash of a filter, which does not depend on the order of its values.
func filterMark(name string, list *structpb.ListValue) string {
	var values []string
	for _, v := range list.GetValues() {
		values = append(values, v.GetStringValue())
	}
	slices.Sort(values)
	return catalog.SecretMark(fmt.Sprintf("%q %q", name, slices.Compact(values)))
}

// splitFilters returns the filters of an endpoint by who has set them.
func splitFilters(d *sealanev1.Destination) (own, ofPlatform filterMap) {
	own, ofPlatform = filterMap{}, filterMap{}
	marks := strings.Fields(d.GetLabels()[customerFiltersLabel])
	for name, values := range d.GetSubscribe().GetAttributes() {
		if slices.Contains(marks, filterMark(name, values)) {
			own[name] = values
		} else {
			ofPlatform[name] = values
		}
	}
	return own, ofPlatform
}

// filters returns the filters to store, which are the platform's and the requested ones, and the marks of the latter.
func (d *draft) filters(want filterMap) (all filterMap, marks []string, err error) {
	const field = "subscribe.attributes"
	if len(want) > maxOwnFilters {
		return nil, nil, apierr.Invalid(field, "has %d entries, the limit is %d", len(want), maxOwnFilters)
	}
	own, all := splitFilters(d.current)
	if len(want) == 0 {
		return all, nil, nil
	}
	if err := d.needOffer(credential.OfferFilters, field, len(own) > 0); err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if _, taken := all[name]; taken {
			return nil, nil, forbidden(field+"."+request.Clipped(name), setByProvider)
		}
		all[name] = want[name]
		marks = append(marks, filterMark(name, want[name]))
	}
	return all, marks, nil
}
