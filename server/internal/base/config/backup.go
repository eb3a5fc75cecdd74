package config

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/sealane/sealane/server/internal/base/s3"
)

// maxBackupKeep is the highest backup-keep. It bounds how many manifests each scheduled backup must read.
const maxBackupKeep = 10_000

// validateBackups checks only the syntax of the backup settings. An unreachable bucket must not keep a node from
// starting.
func (c Config) validateBackups(v *configProblems) {
	if c.BackupTo == "" {
		v.check(c.BackupEvery == 0 || c.BackupEvery == DefaultBackupEvery, "backup-every", "needs backup-to")
		v.check(c.BackupKeep == 0 || c.BackupKeep == DefaultBackupKeep, "backup-keep", "needs backup-to")
		v.check(!c.BackupContinuous, "backup-continuous", "needs backup-to")
		return
	}
	v.check(c.BackupEvery >= time.Second, "backup-every", "must be at least 1s")
	v.check(c.BackupKeep >= 1 && c.BackupKeep <= maxBackupKeep,
		"backup-keep", fmt.Sprintf("must be from 1 to %d", maxBackupKeep))
	if s3.IsURL(c.BackupTo) {
		_, err := s3.Parse(c.BackupTo)
		v.check(err == nil, "backup-to", fmt.Sprint(err))
		return
	}
	v.check(c.DataDir == "" || !within(c.BackupTo, c.DataDir),
		"backup-to", "must be outside data-dir, or the backups are lost with it")
}

func within(path, dir string) bool {
	path, _ = filepath.Abs(path) // fails only without a working directory
	dir, _ = filepath.Abs(dir)
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}
