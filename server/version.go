package server

import (
	"strings"

	"github.com/sealane/sealane/internal/contract/version"
	"github.com/sealane/sealane/internal/delivery"
)

// Version is the build's version. It is the value that the linker set, or else the module's tag, or else the upcoming
// release that the source belongs to.
var Version = "unknown"

func init() {
	if Version == "unknown" {
		Version = version.Current
	}
	version.Current = Version
	delivery.UserAgent = "Sealane/" + strings.TrimPrefix(Version, "v")
}
