package destinationapi

import (
	"context"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/mapping/adapter/httpkind"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/secrecy/credential"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// checkHTTPS refuses the new URLs of an endpoint that https_only forbids. An endpoint keeps the URLs that it has, and
// those of the platform's defaults, whose fields are in inherited.
func (s *Service) checkHTTPS(ctx context.Context, base *editBase, d *sealanev1.Destination, inherited []string) error {
	if !isEndpoint(d) || base.platform == nil {
		return nil
	}
	var kept []endpointURL
	if isEndpoint(base.current) {
		kept = endpointURLs(base.current)
	}
	var c request.Checker
	for _, f := range endpointURLs(d) {
		if slices.Contains(kept, f) || slices.Contains(inherited, f.path) || !s.lacksHTTPS(ctx, base, f.url) {
			continue
		}
		// A check that goes where the events go exposes nothing more.
		if !f.isCheck || !credential.SameOrigin(f.url, d.GetHttp().GetUrl()) {
			c.Fail(f.path, "%s", s.httpsRefusal(ctx, base, f.url))
		}
	}
	return c.Err()
}

// httpsRefusal says what is wrong with a URL that https_only forbids. It continues a sentence about the URL's field.
func (s *Service) httpsRefusal(ctx context.Context, base *editBase, address string) string {
	// The platform's settings mean nothing to the user of a portal.
	if caller, ok := access.Find(ctx); ok && caller.Link != nil {
		return "must begin with https://"
	}
	const needsHTTPS = "must begin with https://, since the platform sends events "
	if base.platform.Settings.GetHttpsOnly() {
		return needsHTTPS + "only over TLS (https_only)"
	}
	if remedy, _ := httpkind.RefusesURL(s.cfg, base.Namespace, address); remedy != "" {
		return "leads to a private address, which the nodes permit only with " + remedy
	}
	return needsHTTPS +
		"without TLS only to private addresses that allow-destinations permits to the namespace (https_only)"
}

// endpointURL is a URL to which an endpoint sends requests.
type endpointURL struct {
	path, url string
	isCheck   bool // of the receiver's health, or of an unknown outcome
}

func endpointURLs(d *sealanev1.Destination) []endpointURL {
	path, address := urlOf(d)
	return []endpointURL{
		{path: path, url: address},
		{path: "http.oauth2.token_url", url: d.GetHttp().GetOauth2().GetTokenUrl()},
		{path: "http.health_check.url", url: d.GetHttp().GetHealthCheck().GetUrl(), isCheck: true},
		{path: "uncertainty.probe.url", url: d.GetUncertainty().GetProbe().GetUrl(), isCheck: true},
	}
}

// lacksHTTPS reports whether https_only forbids a URL in the namespace of an edit.
func (s *Service) lacksHTTPS(ctx context.Context, base *editBase, address string) bool {
	if !base.platform.HTTPSOnly(base.Namespace) || !strings.HasPrefix(strings.ToLower(address), "http://") {
		return false
	}
	return base.platform.Settings.GetHttpsOnly() || !httpkind.IsPermittedPrivate(ctx, s.cfg, base.Namespace, address)
}
