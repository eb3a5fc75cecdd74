package testnode

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
)

// Backup takes a backup into a new directory, and returns that.
func (t *T) Backup(cluster sealanev1.ClusterServiceClient) string {
	t.Helper()
	dir := t.TempDir()
	_, err := backup.Take(t.Context(), cluster, dir, backup.TakeOptions{})
	t.Must(err)
	return dir
}

// Restore returns a new machine whose data directory, on the real file system, is restored from a backup. Its cluster
// is paused until the operation resume_cluster.
func (t *T) Restore(location, id string, change ...func(*server.Config)) (*Machine, *backup.Restored) {
	t.Helper()
	return t.RestoreTo(location, backup.Goal{}, id, change...)
}

// RestoreTo is Restore for a chosen point of a location.
func (t *T) RestoreTo(
	location string, goal backup.Goal, id string, change ...func(*server.Config),
) (*Machine, *backup.Restored) {
	t.Helper()
	point, err := backup.FindPoint(t.Context(), location, goal, nil)
	t.Must(err)
	dir := t.TempDir()
	m := t.NewMachine(id, change...)
	m.Config.InMemory = false
	m.Config.DataDir = dir
	options := backup.RestoreOptions{DataDir: dir, NodeID: id, Logger: m.Log, CompareDigests: true}
	restored, err := point.Restore(t.Context(), options)
	t.Must(err)
	return m, restored
}

// Location is a directory for scheduled backups and the log archive, which a test can make fail.
type Location struct {
	// Path is a link to the directory, or during a failure to a file.
	Path string

	t *T
}

// NewLocation returns an empty location that works.
func (t *T) NewLocation() *Location {
	parent := t.TempDir()
	t.Must(os.Mkdir(filepath.Join(parent, "directory"), 0o700))
	t.Must(os.WriteFile(filepath.Join(parent, "file"), nil, 0o600))
	l := &Location{Path: filepath.Join(parent, "backups"), t: t}
	l.Mend()
	return l
}

// Continuous has a node keep its backups and the log archive in the location.
func (l *Location) Continuous(cfg *server.Config) {
	cfg.BackupTo = l.Path
	cfg.BackupContinuous = true
}

// Fail makes every access to the location fail. Like Mend, it may be called from any goroutine.
func (l *Location) Fail() { l.link("file") }

// Mend ends a failure.
func (l *Location) Mend() { l.link("directory") }

func (l *Location) link(to string) {
	next := l.Path + "." + rand.Text()
	if err := errors.Join(os.Symlink(to, next), os.Rename(next, l.Path)); err != nil {
		l.t.Error(err)
	}
}
