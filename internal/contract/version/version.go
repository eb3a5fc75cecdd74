// Package version provides the version of this build. The binary, the clients, the packages and the chart all take
// their version from Base.
package version

import (
	"regexp"
	"runtime/debug"
)

// Base is the release that this source leads to. It ends in -dev, except in the commit that is released.
//
// The script deploy/version reads this line, and adds the number of commits to -dev so that a newer commit has a higher
// version. Manifests that must hold a literal repeat Base, and a test of test/deploy compares them with it.
const Base = "0.15.0-dev"

const modulePath = "github.com/sealane/sealane"

// Current is the version of this build. Package server replaces it at start-up if the linker has set one.
var Current = func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range append(info.Deps, &info.Main) {
			if m.Path == modulePath {
				return ofModule(m.Version)
			}
		}
	}
	return Base
}()

// pseudoVersion matches the end of the version that Go makes up for a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// ofModule converts the module version that Go recorded in the binary. A tag is returned unchanged. The pseudo-version
// of an untagged commit can begin with v0.0.0, which sorts before every release, so it becomes Base plus the commit
// hash.
func ofModule(recorded string) string {
	if match := pseudoVersion.FindStringSubmatch(recorded); match != nil {
		if match[2] != "" {
			return Base + "+" + match[1] + ".dirty"
		}
		return Base + "+" + match[1]
	}
	if recorded == "" || recorded == "(devel)" {
		return Base
	}
	return recorded
}
