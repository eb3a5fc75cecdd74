package deploy

import (
	"os"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
)

// checkLinks checks every page of the manual in an unpacked package.
func checkLinks(t *testing.T, dir string) {
	t.Helper()
	if err := doctest.CheckManual(os.DirFS(dir)); err != nil {
		t.Error(err)
	}
}
