package svix

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/types/known/structpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/stream"
)

// The labels by which a repeated import knows what it has made.
const (
	idLabel      = "svix.com/id"
	updatedLabel = "svix.com/updated-at"
)

// Limits of the platform's catalog.
const (
	maxEventTypes       = 1000
	maxTypeDescription  = 512
	maxTypeDocumentSize = 32 << 10
	// maxCatalogSize leaves room in the platform's definition for the names and descriptions of all further types.
	maxCatalogSize = 700 << 10
)

// losses collects what an object has lost on the way, each as a phrase.
type losses []string

func (l *losses) add(format string, args ...any) { *l = append(*l, fmt.Sprintf(format, args...)) }

// nameOf returns the name of an application or endpoint in Sealane: its uid if that is a valid name, or else its ID.
func nameOf(id, uid string, lost *losses) string {
	if catalog.ValidObjectName(uid) {
		return uid
	}
	if uid != "" {
		lost.add("its uid %.80q is no valid name, so it is named by its ID", uid)
	}
	return id
}

// labelsOf converts metadata. It leaves room for the labels of the import and of the portal.
func labelsOf(id string, metadata map[string]string, lost *losses) map[string]string {
	const ownLabels = 3
	labels := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		reserved := strings.HasPrefix(key, "svix.com/") || strings.HasPrefix(key, "sealane.io/")
		switch problems := catalog.CheckLabels("", map[string]string{key: metadata[key]}, ""); {
		case reserved:
			lost.add("the metadata %.80q is left out: its prefix is reserved", key)
		case len(problems) > 0:
			lost.add("the metadata %.80q is left out: %s %s", key, problems[0].Field, problems[0].Reason)
		case len(labels) == catalog.MaxLabels-ownLabels:
			lost.add("the metadata %.80q is left out: there is room for %d labels", key, len(labels))
		default:
			labels[key] = metadata[key]
		}
	}
	labels[idLabel] = id
	return labels
}

// oneLine returns a description without control characters and without the overrides that reverse the order of letters,
// cut to a limit. Other invisible characters stay, because emoji and scripts such as Persian need them.
func oneLine(text string, limit int, lost *losses) string {
	separates := func(r rune) bool {
		return r == ' ' || r == '\u202d' || r == '\u202e' || unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp)
	}
	text = strings.Join(strings.FieldsFunc(text, separates), " ")
	if len(text) > limit {
		lost.add("its description is cut to %d bytes", limit)
		text = strings.ToValidUTF8(text[:limit], "")
	}
	return text
}

func namespaceOf(app *application, streamName string, lost *losses) *sealanev1.CreateNamespaceRequest {
	if rate := cmp.Or(app.ThrottleRate, app.RateLimit); rate > 0 {
		lost.add("its throttle of %d messages a second is not moved; give its endpoints lane.rate_per_second", rate)
	}
	return &sealanev1.CreateNamespaceRequest{
		Name:          nameOf(app.ID, app.UID, lost),
		Reason:        "imported from Svix",
		Description:   oneLine(app.Name, catalog.MaxDescriptionBytes, lost),
		Labels:        labelsOf(app.ID, app.Metadata, lost),
		Streams:       []string{streamName},
		AllowExisting: true,
	}
}

func (e *endpoint) updated() string { return e.UpdatedAt.UTC().Format(time.RFC3339Nano) }

// switchedOff includes an endpoint with an expiry, which would otherwise get events for ever.
func (e *endpoint) switchedOff() bool { return e.Disabled || !e.Expiry.IsZero() }

// destinationOf converts an endpoint. known are the names of all event types. It fails if the endpoint would not work,
// or would get other events than it has asked for.
func destinationOf(
	e *endpoint, parts *endpointParts, streamName string, known []string, lost *losses,
) (*sealanev1.Destination, error) {
	target, err := targetOf(e, parts, lost)
	if err != nil {
		return nil, err
	}
	types, err := filterOf(slices.Concat(e.EventTypes, e.FilterTypes), known, lost)
	if err != nil {
		return nil, err
	}
	if !e.Expiry.IsZero() {
		lost.add("its expiry at %s is not moved, so it is switched off", e.Expiry.UTC().Format(time.RFC3339))
	}
	*lost = append(*lost, parts.unknown...)
	d := &sealanev1.Destination{
		Description: new(oneLine(e.Description, catalog.MaxDescriptionBytes, lost)),
		Labels:      labelsOf(e.ID, e.Metadata, lost),
		SwitchedOff: new(e.switchedOff()),
		Subscribe:   &sealanev1.Subscribe{Stream: streamName, EventTypes: types},
	}
	d.Labels[updatedLabel] = e.updated()
	if rate := cmp.Or(e.ThrottleRate, e.RateLimit); rate > 0 {
		d.Lane = &sealanev1.LaneLimits{RatePerSecond: rate}
	}
	if len(e.Channels) > 0 {
		channels := &structpb.ListValue{}
		for _, name := range e.Channels {
			channels.Values = append(channels.Values, structpb.NewStringValue(name))
		}
		d.Subscribe.Attributes = map[string]*structpb.ListValue{"channel": channels}
	}
	d.Adapter = &sealanev1.Destination_Http{Http: target}
	return d, nil
}

// filterOf returns an endpoint's event types within the limit of a filter. If they are too many, each group of which
// the endpoint has all known types is replaced by its prefix.
func filterOf(types, known []string, lost *losses) ([]string, error) {
	types = slices.Compact(slices.Sorted(slices.Values(types)))
	if len(types) <= stream.MaxEventTypes {
		return types, nil
	}
	var patterns []string
	for _, name := range types {
		group, _, dotted := strings.Cut(name, ".")
		missing := func(other string) bool {
			return strings.HasPrefix(other, group+".") && !slices.Contains(types, other)
		}
		if dotted && !slices.ContainsFunc(known, missing) {
			name = group + ".*"
		}
		patterns = append(patterns, name)
	}
	patterns = slices.Compact(patterns)
	if len(patterns) > stream.MaxEventTypes {
		return nil, fmt.Errorf("it has %d event types, and a filter takes %d types or prefixes", len(types),
			stream.MaxEventTypes)
	}
	lost.add("its %d event types are selected by prefixes, which also match types that are added later", len(types))
	return patterns, nil
}

// validTypeName matches the names that an event type can have. Svix's own are narrower, but one byte longer.
var validTypeName = regexp.MustCompile(`^[!-)+-~]{1,255}$`)

func catalogTypeOf(t *eventType, lost *losses) *sealanev1.CatalogEventType {
	out := &sealanev1.CatalogEventType{
		Name:        t.Name,
		Description: oneLine(t.Description, maxTypeDescription, lost),
		Deprecated:  t.Archived || t.Deprecated,
	}
	if t.FeatureFlag != "" || len(t.FeatureFlags) > 0 {
		lost.add("it is behind a feature flag, so it is marked as deprecated, and the portal does not offer it")
		out.Deprecated = true
	}
	if len(t.Schemas) == 0 {
		return out
	}
	// The keys are version numbers.
	newest := slices.MaxFunc(slices.Collect(maps.Keys(t.Schemas)), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
	})
	var schema bytes.Buffer
	if json.Compact(&schema, t.Schemas[newest]) != nil || schema.Len() > maxTypeDocumentSize {
		lost.add("its schema has more than %d bytes", maxTypeDocumentSize)
		return out
	}
	out.Schema = schema.String()
	var with struct{ Examples []json.RawMessage }
	if json.Unmarshal(schema.Bytes(), &with) == nil && len(with.Examples) > 0 {
		out.Example = string(with.Examples[0])
	}
	return out
}
