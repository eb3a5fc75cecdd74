package server

import "runtime/debug"

// Version is the build's version: what the linker set, or else the version of this module that Go recorded.
var Version = "unknown"

const modulePath = "github.com/sealane/sealane"

func init() {
	info, ok := debug.ReadBuildInfo()
	if !ok || Version != "unknown" {
		return
	}
	for _, m := range append(info.Deps, &info.Main) {
		if m.Path == modulePath && m.Version != "" && m.Version != "(devel)" {
			Version = m.Version
		}
	}
}
