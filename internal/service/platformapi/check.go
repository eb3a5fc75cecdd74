package platformapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/phrase/warning"
	"github.com/sealane/sealane/internal/phrase/wording"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/secrecy/credential"
	"github.com/sealane/sealane/internal/service/accessapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Size limits of the platform's definition.
const (
	maxDocumentBytes = 32 << 10
	maxLogoBytes     = 256 << 10
	maxNameBytes     = 100
	maxOrigins       = 32
	// maxTypesInWarning is how many dropped event types a warning lists by name.
	maxTypesInWarning = 5
	maxGrace          = 366 * 24 * time.Hour
)

var (
	hexColor     = regexp.MustCompile(`^#?([0-9a-f]{3}|[0-9a-f]{6})$`)
	awsPrincipal = regexp.MustCompile(`^arn:aws[a-z-]{0,16}:iam::[0-9]{12}:(root|(role|user)/[\w+=,.@/-]{1,576})$`)
	logoTypes    = []string{"image/png", "image/jpeg", "image/webp"}
)

// validate checks a platform definition, and returns a normalized copy to store, with warnings.
func (s *Service) validate(ctx context.Context, given *sealanev1.Platform) (*sealanev1.Platform, []string, error) {
	if n := proto.Size(given); n > request.MaxPlatformBytes {
		return nil, nil, apierr.Violated(apierr.ErrTooLarge, "platform",
			fmt.Sprintf("has %d bytes, the limit is %d", n, request.MaxPlatformBytes))
	}
	p := proto.CloneOf(given)
	p.Version = 0
	p.CreatedAt = nil
	p.CreatedBy = ""
	var c request.Checker
	checkCatalog(&c, p.EventTypes)
	accessapi.CheckDefaults(&c, p.NamespaceDefaults)
	if p.Portal != nil {
		checkPortal(&c, p.Portal)
	}
	warnings := checkGrace(&c, p.DeletionGrace)
	if p.EndpointDefaults == nil {
		return p, warnings, c.Err()
	}
	if p.EndpointDefaults.GetHttp().GetFormat() != "" {
		c.Fail("endpoint_defaults.http.format", "is each endpoint's own")
	}
	more, err := s.endpoints.CheckDefaults(ctx, p.EndpointDefaults)
	warnings = append(warnings, more...)
	c.Violations = append(c.Violations, apierr.ViolationsOf(err)...)
	export := p.EndpointDefaults.GetDeadLetter().GetExport()
	target := cmp.Or(export.GetStream(), export.GetDestination())
	if target != "" && !slices.Contains(p.NamespaceDefaults.GetStreams(), export.GetStream()) {
		const text = "endpoint_defaults.dead_letter.export names %q; a namespace without it cannot add endpoints"
		warnings = append(warnings, fmt.Sprintf(text, target))
	}
	return p, warnings, cmp.Or(c.Err(), err)
}

// shorterGrace warns if a definition shortens the time in which a deleted namespace can be restored.
func shorterGrace(last, next *sealanev1.Platform) warning.List {
	from, to := definitions.DeletionGrace(last), definitions.DeletionGrace(next)
	if to >= from {
		return nil
	}
	const effect = "a namespace that is deleted from now on is gone after that time; earlier deletions keep their grace"
	problem := warning.Shortened(input.FormatDuration(from), input.FormatDuration(to), effect)
	return warning.List{warning.About(warning.RemovesSooner, "deletion_grace", problem)}
}

func checkGrace(c *request.Checker, given *durationpb.Duration) (warnings []string) {
	switch grace := given.AsDuration(); {
	case grace == 0:
	case grace < time.Second || grace > maxGrace:
		c.Fail("deletion_grace", "is %s, want 1s to 366d, or 0s to delete at once", grace)
	case grace < time.Hour:
		warnings = append(warnings, fmt.Sprintf("deletion_grace is only %s; the unit m means minutes", grace))
	}
	return warnings
}

func checkCatalog(c *request.Checker, types []*sealanev1.CatalogEventType) {
	if len(types) > input.MaxEntries {
		c.Fail("event_types", "has %d entries, the limit is %d", len(types), input.MaxEntries)
		return
	}
	seen := map[string]bool{}
	for i, t := range types {
		at := fmt.Sprintf("event_types[%d]", i)
		t.Description = c.DeclaredType(at, t, seen).Description
		t.Example = checkDocument(c, at+".example", t.Example)
		t.Schema = checkDocument(c, at+".schema", t.Schema)
		checkText(c, at+".text", t)
	}
}

// checkDocument checks a JSON text, and returns it without the white space around it.
func checkDocument(c *request.Checker, field, text string) string {
	text = strings.TrimSpace(text)
	switch {
	case len(text) > maxDocumentBytes:
		c.Fail(field, "has %d bytes, the limit is %d", len(text), maxDocumentBytes)
	case text != "" && !json.Valid([]byte(text)):
		c.Fail(field, "is not JSON: %v", json.Unmarshal([]byte(text), new(json.RawMessage)))
	}
	return text
}

func checkOffers(c *request.Checker, p *sealanev1.PortalSettings) {
	var offers []string
	for i, given := range p.Offers {
		offer := strings.ReplaceAll(strings.ToLower(strings.TrimSpace(given)), "-", "_")
		if !slices.Contains(credential.Offers, offer) {
			c.Fail(fmt.Sprintf("portal.offers[%d]", i), "is %q, want one of %s", request.Clipped(given),
				strings.Join(credential.Offers, ", "))
			return
		}
		if !slices.Contains(offers, offer) {
			offers = append(offers, offer)
		}
	}
	p.Offers = offers
	p.AwsPrincipal = strings.TrimSpace(p.AwsPrincipal)
	if p.AwsPrincipal != "" && !awsPrincipal.MatchString(p.AwsPrincipal) {
		c.Fail("portal.aws_principal", "must be the ARN of an IAM role, user or account, "+
			"such as arn:aws:iam::123456789012:role/sealane")
	}
}

func checkPortal(c *request.Checker, p *sealanev1.PortalSettings) {
	p.Name = strings.TrimSpace(p.Name)
	if len(p.Name) > maxNameBytes || !utf8.ValidString(p.Name) || strings.ContainsFunc(p.Name, unicode.IsControl) {
		c.Fail("portal.name", "must be one line of at most %d bytes of UTF-8", maxNameBytes)
	}
	if n := len(p.Logo); n > maxLogoBytes {
		c.Fail("portal.logo", "has %d bytes, the limit is %d", n, maxLogoBytes)
	} else if n > 0 && !slices.Contains(logoTypes, http.DetectContentType(p.Logo)) {
		c.Fail("portal.logo", "must be a PNG, JPEG or WebP image")
	}
	if p.AccentColor != "" {
		p.AccentColor = color(c, p.AccentColor)
	}
	p.DocsUrl = c.Link("portal.docs_url", p.DocsUrl)
	checkOffers(c, p)
	if len(p.Origins) > maxOrigins {
		c.Fail("portal.origins", "has %d entries, the limit is %d", len(p.Origins), maxOrigins)
		return
	}
	for i, text := range p.Origins {
		var ok bool
		if p.Origins[i], ok = config.Origin(strings.ToLower(strings.TrimSpace(text))); !ok {
			c.Fail(fmt.Sprintf("portal.origins[%d]", i), "is %q, want %s", request.Clipped(text), config.OriginForm)
		}
	}
}

// color validates an accent colour and returns it in the form #rrggbb.
func color(c *request.Checker, text string) string {
	match := hexColor.FindStringSubmatch(strings.ToLower(strings.TrimSpace(text)))
	if match == nil {
		c.Fail("portal.accent_color", "is %q, want # and 3 or 6 hexadecimal digits, such as #0a7d55",
			request.Clipped(text))
		return text
	}
	digits := match[1]
	if len(digits) == 3 {
		digits = string([]byte{digits[0], digits[0], digits[1], digits[1], digits[2], digits[2]})
	}
	return "#" + digits
}

// changeWarnings returns warnings about effects of a new platform definition that the caller may not have intended,
// such as dropped fields.
func changeWarnings(last *definitions.Platform, next *sealanev1.Platform) (list []string) {
	was := last.Settings
	kept := input.SetPaths(next.ProtoReflect())
	for _, field := range input.SetPaths(was.ProtoReflect()) {
		if !slices.Contains(kept, field) && field != "event_types" {
			list = append(list, fmt.Sprintf("%s was dropped: version %d had it", field, last.Version))
		}
	}
	if gone := droppedTypes(was, next); len(gone) > 0 {
		names := wording.List(gone, maxTypesInWarning)
		list = append(list, fmt.Sprintf(
			"event_types no longer has %s, which endpoints may have chosen; deprecated keeps a type listed", names))
	}
	if had := was.GetNamespaceDefaults().GetStreams(); len(had) > 0 {
		for _, name := range next.GetNamespaceDefaults().GetStreams() {
			if !slices.Contains(had, name) {
				list = append(list,
					fmt.Sprintf("namespace_defaults.streams has gained %q, which existing namespaces do not get", name))
			}
		}
	}
	if last.Version > 0 &&
		!proto.Equal(cmp.Or(was.EndpointDefaults, noDefaults), cmp.Or(next.EndpointDefaults, noDefaults)) {
		list = append(list,
			"endpoint_defaults have changed for new endpoints; `sealane platform apply-defaults --all --dry-run` "+
				"shows what they would change in existing ones")
	}
	return list
}

var noDefaults = &sealanev1.Destination{}

// droppedTypes returns the event types that the next definition removes without their having been deprecated first.
func droppedTypes(was, next *sealanev1.Platform) (names []string) {
	kept := map[string]bool{}
	for _, t := range next.EventTypes {
		kept[t.Name] = true
	}
	for _, t := range was.EventTypes {
		if !kept[t.Name] && !t.Deprecated {
			names = append(names, t.Name)
		}
	}
	return names
}
