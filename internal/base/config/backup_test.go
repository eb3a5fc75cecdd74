package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestBackupConfig(t *testing.T) {
	for _, k := range []struct {
		to    string
		every time.Duration
		keep  int
		want  string
	}{
		{"", 0, 0, "<nil>"},
		{"s3://bucket/a/", time.Second, 1, "<nil>"},
		{"/data-backups", time.Hour, 10_000, "<nil>"},
		{"", time.Hour, 0, "backup-every needs backup-to"},
		{"", 0, 3, "backup-keep needs backup-to"},
		{"/backups", time.Millisecond, 1, "backup-every must be at least 1s"},
		{"/backups", time.Hour, 0, "backup-keep must be from 1 to 10000"},
		{"/data/backups", time.Hour, 1, "backup-to must be outside data-dir"},
		{"s3://", time.Hour, 1, "backup-to has an invalid bucket"},
		{"s3:/bucket", time.Hour, 1, "backup-to must be a directory or s3://"},
		{"https://key:hidden@host/bucket", time.Hour, 1, "backup-to must be a directory or s3://"},
		{"s3://key:hidden@bucket", time.Hour, 1, "backup-to must be s3://bucket/prefix with no credentials"},
	} {
		c := DefaultConfig()
		c.DataDir, c.BackupTo, c.BackupEvery, c.BackupKeep = "/data", k.to, k.every, k.keep
		if got := fmt.Sprint(c.Validate()); !strings.Contains(got, k.want) || strings.Contains(got, "hidden") {
			t.Errorf("%+v: %s", k, got)
		}
	}
}

func TestBackupSettingsOfAnInvitedNode(t *testing.T) {
	c := DefaultConfig()
	want := func(settings ...string) {
		t.Helper()
		if got := BackupSettings(&c); !slices.Equal(got, settings) {
			t.Errorf("%q, want %q", got, settings)
		}
	}
	want()
	c.BackupTo = "s3://bucket/prefix"
	want("backup-to=s3://bucket/prefix")
	t.Chdir("/")
	c.BackupTo = "backups"
	c.BackupEvery = time.Hour
	c.BackupKeep = 3
	c.BackupContinuousOff = true
	want("backup-to=/backups", "backup-every=1h0m0s", "backup-keep=3", "backup-continuous=false")
}
