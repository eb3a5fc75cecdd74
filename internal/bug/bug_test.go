package bug_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/storage"
)

func TestOnlyAFailureOfTheStoreIsInStorage(t *testing.T) {
	var noBatch *storage.Batch
	for name, c := range map[string]struct {
		work func() error
		want bool
	}{
		"a panic in the store": {func() error { return noBatch.Delete(nil) }, true},
		"a failed read":        {func() error { return fmt.Errorf("read: %w", bug.StorageError{Err: bug.ErrPlanted}) }, true},
		"another panic":        {func() error { panic("here") }, false},
		"another error":        {func() error { return errors.New("here") }, false},
	} {
		if err := bug.Catch(c.work); err == nil || bug.InStorage(err) != c.want {
			t.Errorf("%s: %v is in storage: %v", name, err, bug.InStorage(err))
		}
	}
}

func TestLogHasTheStackOfAPanic(t *testing.T) {
	var out strings.Builder
	err := &bug.Entry{Index: 7, Err: bug.Catch(func() error { panic("here") })}
	bug.Log(slog.New(slog.NewTextHandler(&out, nil)), "apply", err)
	for _, want := range []string{bug.Message, "entry 7", "panic in internal/bug", "_test.TestLog", "/bug_test"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in %s", want, out.String())
		}
	}
}
