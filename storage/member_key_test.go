package storage_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/sealane/sealane/storage"
)

func TestMemberKeySurvivesTheDamageOfOneCopy(t *testing.T) {
	dir := t.TempDir()
	s, err := storage.Open(storage.Options{Dir: dir, OnFatal: func(err error) { t.Error(err) }})
	must(t, err)
	defer func() { must(t, s.Close()) }()
	first, err := s.MemberKey()
	must(t, err)
	for _, name := range []string{"MEMBERKEY", "MEMBERKEY.copy"} {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("%s: %v, error %v", name, info, err)
		}
		damaged := append([]byte{first[0] ^ 1}, first[1:]...)
		must(t, os.WriteFile(path, damaged, 0o600))
		if again, err := s.MemberKey(); err != nil || !again.Equal(first) {
			t.Errorf("after damage to %s the key is another; error %v", name, err)
		}
	}
}
