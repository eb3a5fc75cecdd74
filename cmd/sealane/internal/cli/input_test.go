package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/test/support/testfile"
)

// The null device is no terminal, but a job that has it as its input must not submit an empty payload.
func TestTheNullDeviceIsNoPayload(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if IsTerminal(null) {
		t.Error("the null device counts as a terminal")
	}
	if _, err := (&App{In: null}).ReadPayload(new(cobra.Command), "", ""); err == nil {
		t.Error("the null device is accepted as a payload")
	}
}

func TestKeyFilesFromWindows(t *testing.T) {
	key := access.NewKey().Text
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(key + "\r\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"\ufeff" + key + "\r\n", utf16} {
		path := filepath.Join(t.TempDir(), "key")
		testfile.Write(t, path, text)
		if got, err := (&App{caller: credentials{apiKey: path}}).givenKey(); got != key {
			t.Errorf("%.8q: read %q, %v", text, got, err)
		}
	}
}
