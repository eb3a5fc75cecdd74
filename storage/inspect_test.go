package storage_test

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/storagetest"
)

// slowTables delays the first look at each table.
type slowTables struct {
	vfs.FS
	delay time.Duration
	seen  sync.Map
}

func (fs *slowTables) Stat(name string) (vfs.FileInfo, error) {
	if _, again := fs.seen.LoadOrStore(name, true); !again && strings.HasSuffix(name, ".sst") {
		time.Sleep(fs.delay)
	}
	return fs.FS.Stat(name)
}

func TestStartFailsOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s := storagetest.Open(t, storagetest.Options(t, fs))
		for group := range uint32(4) {
			storagetest.Apply(t, s.State(group), 1)
			must(t, s.Flush(t.Context()))
		}
		must(t, s.Close())

		_, err := storage.Open(storagetest.Options(t, &slowTables{FS: fs, delay: time.Hour}))
		if err == nil || !strings.Contains(err.Error(), "no progress for 10m") {
			t.Fatalf("on a disk that hangs: %v", err)
		}
		time.Sleep(time.Hour) // the abandoned check ends with its read

		var log strings.Builder
		slow := storagetest.Options(t, &slowTables{FS: fs, delay: 9 * time.Minute})
		slow.Logger = slog.New(slog.NewTextHandler(&log, nil))
		began := time.Now()
		must(t, storagetest.Open(t, slow).Close())
		if took := time.Since(began); took < 30*time.Minute || !strings.Contains(log.String(), "stage=tables done=2") {
			t.Errorf("on a slow disk the start took %s, and logged:\n%s", took, &log)
		}
	})
}
