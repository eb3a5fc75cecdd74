package storage_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/storage"
)

func TestDamageToTheMemberKeyIsLogged(t *testing.T) {
	dir := t.TempDir()
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	s, err := storage.Open(storage.Options{Dir: dir, Logger: logger, OnFatal: func(err error) { t.Error(err) }})
	must(t, err)
	defer func() { must(t, s.Close()) }()
	logAfterDamage := func(names ...string) string {
		log.Reset()
		for _, name := range names {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte("damaged"), 0o600))
		}
		_, err := s.MemberKey()
		must(t, err)
		return log.String()
	}
	if got := logAfterDamage(); got != "" {
		t.Errorf("the first key logs %q", got)
	}
	if got := logAfterDamage("MEMBERKEY"); !strings.Contains(got, "restored from its copy") {
		t.Errorf("one damaged file logs %q", got)
	}
	if got := logAfterDamage("MEMBERKEY", "MEMBERKEY.copy"); !strings.Contains(got, "the member key is lost") {
		t.Errorf("two damaged files log %q", got)
	}
}
