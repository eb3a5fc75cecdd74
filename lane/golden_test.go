package lane

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testfile"
)

// golden compares lines with a file of testdata.
func golden(t *testing.T, name string, lines []string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	got := strings.Join(lines, "\n") + "\n"
	if !testfile.IsGolden(t, path, got) {
		t.Errorf("%s differs (review, then -rewrite):\n%s", path, got)
	}
}
