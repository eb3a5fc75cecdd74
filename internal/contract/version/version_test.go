package version

import "testing"

func TestOfModule(t *testing.T) {
	for recorded, want := range map[string]string{
		"":                                   Base,
		"(devel)":                            Base,
		"v0.10.0":                            "v0.10.0",
		"v0.0.0-20260102030405-61a52d8e0123": Base + "+61a52d8e0123",
		"v0.9.1-0.20260102030405-61a52d8e0123+dirty": Base + "+61a52d8e0123.dirty",
	} {
		if got := ofModule(recorded); got != want {
			t.Errorf("%q gives %q, want %q", recorded, got, want)
		}
	}
}
