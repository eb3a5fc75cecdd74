package testfile

import (
	"flag"
	"os"
	"testing"

	_ "github.com/cockroachdb/datadriven" // defines the flag -rewrite

	"github.com/sealane/sealane/test/support/testcheck"
)

// IsGolden reports whether a file has a text. With the flag -rewrite it writes the file first.
func IsGolden(t testing.TB, path, text string) bool {
	t.Helper()
	if flag.Lookup("rewrite").Value.String() == "true" {
		testcheck.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	stored, err := os.ReadFile(path)
	return err == nil && string(stored) == text
}
