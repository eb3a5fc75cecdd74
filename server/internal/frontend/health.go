package frontend

import (
	"encoding/json"
	"net/http"

	"github.com/sealane/sealane/server/access"
)

func (g *gateway) healthz(w http.ResponseWriter, r *http.Request) {
	writeHealth(w, r, g.services.Failures())
}

func (g *gateway) readyz(w http.ResponseWriter, r *http.Request) {
	writeHealth(w, r, g.services.Unready())
}

// writeHealth answers 200, or 503 with the reasons. Probes have no credential; the reasons speak of the node's inside and are for those who may look
// at it.
func writeHealth(w http.ResponseWriter, r *http.Request, reasons []string) {
	answer := struct {
		Status  string   `json:"status"`
		Reasons []string `json:"reasons,omitempty"`
	}{"ok", reasons}
	code := http.StatusOK
	if len(reasons) > 0 {
		answer.Status, code = "unavailable", http.StatusServiceUnavailable
		if access.From(r.Context()).May(access.Monitor|access.Cluster) != nil {
			answer.Reasons = nil
		}
	}
	body, err := json.Marshal(answer)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // the prober may be gone
}

// frontPage links what HTTP serves.
const frontPage = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><title>Sealane</title></head>
<body>
<h1>Sealane</h1>
<p>A durable delivery engine. This is the HTTP door of one node.</p>
<ul>
<li><a href="/v1/cluster">/v1/cluster</a>: nodes and shards</li>
<li><a href="/v1/destinations">/v1/destinations</a>: where messages go</li>
<li><a href="/v1/lanes">/v1/lanes</a>: queues, gates and circuits</li>
<li><a href="/v1/messages">/v1/messages</a>: messages</li>
<li><a href="/v1/deadLetters">/v1/deadLetters</a>: dead letters</li>
<li><a href="/v1/uncertainAttempts">/v1/uncertainAttempts</a>: attempts of which nobody can tell whether they arrived</li>
<li><a href="/openapi.json">/openapi.json</a>: the API as a document</li>
<li><a href="/metrics">/metrics</a>, <a href="/healthz">/healthz</a>, <a href="/readyz">/readyz</a></li>
</ul>
</body></html>
`
