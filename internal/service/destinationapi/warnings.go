package destinationapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/adapter/httpkind"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// changeWarnings returns warnings about effects of a change that the caller may not have intended, such as a dropped
// signature.
func (s *Service) changeWarnings(
	ctx context.Context, c *change, base *editBase, next *sealing.Sealed, spec *catalog.Destination,
) (list []string) {
	// A partial update can drop fields by accident too: some JSON libraries write every unset field as null.
	list = append(droppedWarnings(base.current, next.Destination),
		droppedSettings(base.current, next.Destination, spec)...)
	urlField, address := urlOf(next.Destination)
	if remedy, refused := httpkind.RefusesURL(s.cfg, auth.NamespaceOf(ctx), address); refused {
		warning := urlField + " leads to a private address, so nothing is sent"
		if remedy != "" {
			warning += " unless the nodes have " + remedy
		}
		list = append(list, warning)
	}
	list = append(list, s.twinWarning(ctx, base.Namespace, spec)...)
	if base.current == nil {
		if spec.SwitchedOff && next.Destination.GetNamespace() != "" { // the definition was read, and not written
			list = append(list, "it is created switched off, as it was when it was saved; `sealane destination on "+
				c.name+"` switches it on")
		}
		list = append(list, s.strayWarning(base.Namespace, next.Destination)...)
		return append(list, newSecretWarning(c.name, base, next)...)
	}
	for _, old := range s.retiredSecrets(base, next.Destination) {
		list = append(list, old.String()+", and is now in use again; if it was leaked, replace it")
	}
	return list
}

// droppedWarnings names the subscription, profile, signatures and credentials that current has and next lacks.
func droppedWarnings(current, next *sealanev1.Destination) (list []string) {
	if was := current.GetSubscribe(); was != nil && next.GetSubscribe() == nil {
		list = append(list, fmt.Sprintf("subscribe was dropped: entries of the stream %q are no longer sent",
			was.GetStream()))
	}
	if current.GetProfile() == catalog.ProfileCustomer && next.GetProfile() == "" {
		list = append(list, "profile was dropped: the settings of the profile customer no longer apply")
	}
	has := sealing.References(next)
	for _, field := range slices.Sorted(maps.Keys(sealing.References(current))) {
		switch scheme, signs := strings.CutPrefix(field, "http.signing."); {
		case has[field] != nil || isPrevious(field):
		case signs:
			list = append(list, fmt.Sprintf("http.signing.%s was dropped: requests no longer carry that signature",
				strings.TrimSuffix(scheme, ".secret")))
		default:
			list = append(list, fmt.Sprintf("%s was dropped: version %d had it", field, current.GetVersion()))
		}
	}
	if signing := next.GetHttp().GetSigning(); signing != nil && proto.Size(signing) == 0 &&
		current.GetHttp().GetSigning() == nil {
		list = append(list, "http.signing is empty: requests are not signed")
	}
	return list
}

// droppedSettings warns about a webhook's non-secret settings, such as headers, that change because the next definition
// omits them. spec is the next definition with its defaults filled in.
func droppedSettings(current, next *sealanev1.Destination, spec *catalog.Destination) (list []string) {
	if current.GetHttp() == nil || next.GetHttp() == nil {
		return nil
	}
	stored, err := convert.DestinationOf(&catalog.Version{Spec: *spec})
	if err != nil {
		return nil // warnings are best-effort
	}
	for _, p := range pathsOf(input.SetPaths(current.ProtoReflect())) {
		field := p.String()
		was, _ := p.Get(current.ProtoReflect())
		is, kept := p.Get(stored.ProtoReflect())
		_, given := p.Get(next.ProtoReflect())
		header, isHeader := strings.CutPrefix(field, "http.headers.")
		byDefault := slices.ContainsFunc(spec.SetByProfile, func(f string) bool { return strings.EqualFold(f, field) })
		switch {
		case kept && is.Equal(was):
		case !byDefault && (given || isHeader && hasHeader(next.GetHttp(), header)):
		case isHeader || slices.Contains(receiverVisibleFields, field):
			list = append(list, fmt.Sprintf("%s was dropped: version %d had it", field, current.GetVersion()))
		}
	}
	return list
}

// receiverVisibleFields are the settings, beside headers and secrets, that a receiver may rely on.
var receiverVisibleFields = []string{
	"http.method", "http.forward_headers", "http.webhook_id", "http.signing.standard_webhooks.header_prefix",
	"http.format",
}

func hasHeader(h *sealanev1.HttpTarget, name string) bool {
	names := slices.AppendSeq(slices.Collect(maps.Keys(h.GetHeaders())), maps.Keys(h.GetSecretHeaders()))
	return slices.ContainsFunc(names, func(have string) bool { return strings.EqualFold(have, name) })
}

func isPrevious(field string) bool { return strings.HasSuffix(field, ".previous_secret") }

func repinCommand(name string) string {
	return "sealane destination repin " + name + ` --reason "new target"`
}
