package credential

import "testing"

func TestSameOrigin(t *testing.T) {
	for other, want := range map[string]bool{
		"https://kiosk.example/b?c": true, " HTTPS://KIOSK.example:443/ ": true,
		"http://kiosk.example/a": false, "https://kiosk.example:8443/a": false, "https://kiosk.example.other.example/a": false,
		"https://kiosk.example@other.example/a": false, "https://\u212aiosk.example/a": false, "//kiosk.example/a": false, "": false,
	} {
		if got := SameOrigin("https://kiosk.example/a", other); got != want {
			t.Errorf("%q: %t", other, got)
		}
	}
}
