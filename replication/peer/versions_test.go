package peer

import (
	"strings"
	"testing"
)

// upgraded makes a node one of a cluster at apply version 8.
func upgraded(o *Options) {
	o.ApplyVersions = func() ApplyVersions { return ApplyVersions{Supported: 8, Required: 8} }
}

func FuzzApplyVersions(f *testing.F) {
	f.Add("")
	f.Add(ApplyVersions{Supported: 9, Required: 8}.encode() + "from a later release")
	f.Fuzz(func(t *testing.T, value string) {
		v, err := decodeApplyVersions([]string{value})
		if (err == nil) != (len(value) >= 8) || err == nil && !strings.HasPrefix(value, v.encode()) {
			t.Fatalf("%q was read as %+v, %v", value, v, err)
		}
	})
}
