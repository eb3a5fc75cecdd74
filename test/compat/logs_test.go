package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/compat/internal/applylog"
)

// TestRecordedLogs applies logs that stay at or below the apply version of the release that recorded them. After every
// entry, state and verdicts must be what that release computed.
func TestRecordedLogs(t *testing.T) {
	forEach(t, releases, func(t *testing.T, r release) {
		leaveOlderToCheck(t, r)
		files, err := filepath.Glob(r.testdata("logs/*" + applylog.Extension))
		if err != nil || len(files) == 0 {
			t.Fatalf("no recorded logs: %v", err)
		}
		for _, file := range files {
			t.Run(strings.TrimSuffix(filepath.Base(file), applylog.Extension), func(t *testing.T) {
				logs, err := applylog.Read(file)
				must(t, err)
				for i := range logs {
					if err := replay(&logs[i], r); err != nil {
						t.Fatalf("%s, log %d: %v\nPut the change behind a rule in internal/rules.", file, i, err)
					}
				}
			})
		}
	})
}

// replay stops at the first entry that differs.
func replay(l *applylog.Log, by release) error {
	r, err := applylog.NewReplica(l)
	if err != nil {
		return err
	}
	for i, e := range l.Entries {
		got, verdicts, err := r.Apply(&e)
		switch want := l.Digests[i]; {
		case err != nil:
			return fmt.Errorf("index %d: %w", e.Index, err)
		case got.State != want.State:
			return fmt.Errorf("index %d: the state differs from the released build's after\n%.2000s", e.Index, verdicts)
		case got.Verdicts != want.Verdicts:
			return fmt.Errorf("index %d: these verdicts differ from the released build's:\n%.2000s", e.Index, verdicts)
		}
	}
	version, err := r.Version()
	if err == nil && version != uint32(by.version) {
		err = fmt.Errorf("the log ends at apply version %d, want %d", version, by.version)
	}
	return err
}
