package frontend

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/internal/portal"
)

// Patterns of the portal's page.
const (
	portalPage     = "GET " + portal.Path + "{$}"
	portalRedirect = "GET /portal"
)

// redirectToPortal adds the slash. The location is relative, so that it holds behind a proxy.
func redirectToPortal(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "portal/")
	w.WriteHeader(http.StatusMovedPermanently)
}

// portalPaths serves everything below portal.Path, and passes other requests to rest. The API there takes the token of a
// link and no other credential, also while authentication is off, so a proxy can expose this one path. Since nothing
// there trusts the network, it needs no protection against other hosts and origins.
func (g *gateway) portalPaths(admitted, rest http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		below, ok := strings.CutPrefix(r.URL.Path, portal.Path)
		switch {
		case !ok:
			rest.ServeHTTP(w, r)
		case below == "" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
			admitted.ServeHTTP(w, r)
		case portal.Token(r.Header.Values("Authorization")) == "":
			g.refuseCaller(w, r, nil, fmt.Errorf("%w: this path takes only the token of a portal link", access.ErrNoCredential))
		default:
			if strings.HasPrefix(below, "v1/") {
				inner := *r.URL
				inner.Path, inner.RawPath = "/"+below, strings.TrimPrefix(inner.RawPath, strings.TrimSuffix(portal.Path, "/"))
				r.URL = &inner // r is a copy already
			}
			admitted.ServeHTTP(w, r)
		}
	})
}
