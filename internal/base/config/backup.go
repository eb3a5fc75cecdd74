package config

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/s3"
)

// maxBackupKeep is the highest backup-keep. It bounds how many manifests each scheduled backup must read.
const maxBackupKeep = 10_000

// validateBackups checks only the syntax of the backup settings. An unreachable bucket must not keep a node from
// starting.
func (c Config) validateBackups(v *configProblems) {
	v.check(!c.BackupContinuous || !c.BackupContinuousOff, "backup-continuous", "must not be both true and false")
	if c.BackupTo == "" {
		// A file that spells out the daily schedule must not keep a node without backups from starting.
		v.check(c.BackupEvery == 0 || c.BackupEvery == 24*time.Hour, "backup-every", "needs backup-to")
		v.check(c.BackupKeep == 0 || c.BackupKeep == DefaultBackupKeep, "backup-keep", "needs backup-to")
		v.check(!c.BackupContinuous, "backup-continuous", "needs backup-to")
		return
	}
	v.check(c.BackupEvery == 0 || c.BackupEvery >= time.Second, "backup-every", "must be at least 1s")
	v.check(c.BackupKeep >= 1 && c.BackupKeep <= maxBackupKeep,
		"backup-keep", fmt.Sprintf("must be from 1 to %d", maxBackupKeep))
	if s3.IsURL(c.BackupTo) {
		_, err := s3.Parse(c.BackupTo)
		v.check(err == nil, "backup-to", fmt.Sprint(err))
		return
	}
	v.check(c.DataDir == "" || !files.Within(c.BackupTo, c.DataDir),
		"backup-to", "must be outside data-dir, or the backups are lost with it")
}

// BackupSettings returns the backup settings that an invited node copies, each as key=value. It leaves out those that
// have their defaults. None of them can hold a credential.
func BackupSettings(c *Config) []string {
	if c.BackupTo == "" {
		return nil
	}
	to := c.BackupTo
	if !s3.IsURL(to) {
		to, _ = filepath.Abs(to) // the other node has another working directory
	}
	settings := []string{"backup-to=" + to}
	if c.BackupEvery != 0 {
		settings = append(settings, fmt.Sprint("backup-every=", c.BackupEvery))
	}
	if c.BackupKeep != DefaultBackupKeep {
		settings = append(settings, fmt.Sprint("backup-keep=", c.BackupKeep))
	}
	if c.BackupContinuous || c.BackupContinuousOff {
		settings = append(settings, fmt.Sprint("backup-continuous=", c.BackupContinuous))
	}
	return settings
}

// KeyInDataDir reports whether a node keeps its cluster key in its data directory, or would generate it there. A key
// from `sealane init` does not count, because that command has the operator copy it.
func KeyInDataDir(c *Config) bool {
	if c.InMemory || c.CredentialsDir != "" {
		return false
	}
	return c.ClusterKey == "" || files.Within(c.ClusterKey, c.DataDir)
}
