package outbound

import (
	"github.com/sealane/sealane/catalog"
)

// AdapterHTTP is the adapter kind of webhooks.
const AdapterHTTP = "http"

// TargetSpec is what the adapter needs of a definition. The shards keep it as it is and read nothing of it; a probe is pinned with it.
type TargetSpec struct {
	*catalog.HTTPTarget
	Probe *catalog.Probe `json:"probe,omitempty"`
}
