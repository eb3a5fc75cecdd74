package backup

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/sealane/sealane/storage"
	"github.com/sealane/sealane/test/support/testcheck"
)

func TestScratchStateKeepsItsChangesWhenItIsCompacted(t *testing.T) {
	store, err := openStore(storage.Options{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	testcheck.NoError(t, err)
	defer store.Close()
	b := store.State(0).NewBatch()
	testcheck.NoError(t, b.Set([]byte("deleted"), []byte("old")))
	b.SetApplied(1)
	testcheck.NoError(t, b.Commit())
	b.Close()

	s := newScratchState(store.State(0))
	defer s.close()
	testcheck.NoError(t, s.Delete([]byte("deleted")))
	testcheck.NoError(t, s.Set([]byte("empty"), nil))
	var value []byte
	for i := range byte(40) {
		value = bytes.Repeat([]byte{i}, 1<<20)
		testcheck.NoError(t, s.Set([]byte("large"), value))
		testcheck.NoError(t, s.compact())
	}
	if s.written > scratchSlack+4<<20 {
		t.Errorf("the batch holds %d bytes for one value of 1 MiB", s.written)
	}
	for key, want := range map[string][]byte{"deleted": nil, "empty": {}, "large": value} {
		if got, ok, err := s.Get([]byte(key)); err != nil || ok != (want != nil) || !bytes.Equal(got, want) {
			t.Errorf("%s has %d bytes, exists %t: %v", key, len(got), ok, err)
		}
	}
	if _, ok, _ := store.State(0).Get([]byte("deleted")); !ok {
		t.Error("a change has reached the committed state")
	}
}
