package frontend

import (
	"encoding/json"
	"net/http"

	"github.com/sealane/sealane/internal/base/access"
)

func (g *gateway) healthz(w http.ResponseWriter, r *http.Request) {
	writeHealth(w, access.From(r.Context()), g.services.Failures())
}

func (g *gateway) readyz(w http.ResponseWriter, r *http.Request) {
	writeHealth(w, access.From(r.Context()), g.services.unreadyFor(r))
}

// unreadyFor returns the reasons why a request for /readyz fails. The stricter check is a parameter and not a path,
// so that the Helm chart's probe also works with the images of releases that ignore it.
func (s *Services) unreadyFor(r *http.Request) []string {
	reasons := s.Unready()
	if r.URL.Query().Has("caught-up") {
		reasons = append(reasons, s.CatchingUp()...)
	}
	return reasons
}

// writeHealth responds with 200, or with 503 and the reasons. Health probes need no credential, but the reasons
// describe node internals, so only authorized callers get them.
func writeHealth(w http.ResponseWriter, caller *access.Caller, reasons []string) {
	answer := struct {
		Status  string   `json:"status"`
		Reasons []string `json:"reasons,omitempty"`
	}{"ok", reasons}
	code := http.StatusOK
	if len(reasons) > 0 {
		answer.Status = "unavailable"
		code = http.StatusServiceUnavailable
		if caller.May(access.Monitor|access.Cluster) != nil {
			answer.Reasons = nil
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(answer) // the prober may be gone
}
