package testnode

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/server/backup"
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
