package backup_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/location"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/test/support/testcheck"
)

var must = testcheck.NoError

// scheduled is the series of a new cluster.
type scheduled struct {
	*backup.Series
	t       *testing.T
	cluster sealanev1.ClusterServiceClient
}

func newSeries(t *testing.T, dir string) *scheduled {
	host := machine(t, "")
	host.Config.Shards = 1
	s := &scheduled{t: t, cluster: sealanev1.NewClusterServiceClient(start(t, host))}
	m, err := backup.Take(t.Context(), s.cluster, t.TempDir(), backup.TakeOptions{})
	must(t, err)
	incarnation, err := strconv.ParseUint(m.Incarnation, 16, 64)
	must(t, err)
	s.Series, err = backup.OpenSeries(dir, incarnation, host.Config.Shards)
	must(t, err)
	t.Cleanup(s.Close)
	return s
}

func (s *scheduled) export(ctx context.Context, m *sealanev1.BackupRequest, receive func(*sealanev1.BackupResponse) error) error {
	stream, err := s.cluster.Backup(ctx, m)
	for err == nil {
		var part *sealanev1.BackupResponse
		if part, err = stream.Recv(); err == nil {
			err = receive(part)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *scheduled) take() string {
	_, location, err := s.Take(s.t.Context(), s.export, backup.TakeOptions{})
	must(s.t, err)
	return location
}

func TestPruneCountsOnlyCompleteBackups(t *testing.T) {
	dir := t.TempDir()
	s, other := newSeries(t, dir), newSeries(t, dir)
	foreign := other.take()
	lookalike := s.take()
	must(t, os.RemoveAll(lookalike))
	_, err := backup.Take(t.Context(), s.cluster, lookalike, backup.TakeOptions{})
	must(t, err)
	oldest, kept, damaged, latest := s.take(), s.take(), s.take(), s.take()
	must(t, os.WriteFile(filepath.Join(oldest, "notes.txt"), nil, 0o600))
	must(t, os.Truncate(filepath.Join(damaged, "control.state"), 1))

	if removed, err := s.Prune(t.Context(), 1, damaged); err == nil || len(removed) > 0 {
		t.Fatalf("for a damaged backup, %v were removed: %v", removed, err)
	}
	if removed, err := s.Prune(t.Context(), 2, latest); err != nil || !slices.Equal(removed, []string{oldest}) {
		t.Fatalf("removed %v, want %s: %v", removed, oldest, err)
	}
	if left, _ := filepath.Glob(filepath.Join(oldest, "*")); len(left) != 1 {
		t.Errorf("%v are left, want only the notes", left)
	}
	if removed, err := s.Prune(t.Context(), 1, latest); err != nil || !slices.Equal(removed, []string{damaged, kept}) {
		t.Fatalf("removed %v, want %s and %s: %v", removed, damaged, kept, err)
	}
	all, err := backup.List(t.Context(), dir)
	must(t, err)
	var locations []string
	for _, b := range all {
		locations = append(locations, b.Location)
	}
	if want := []string{foreign, lookalike, latest}; !slices.Equal(locations, want) {
		t.Errorf("listed %v, want %v", locations, want)
	}
}

// A node that was taken for dead goes on writing a backup that another node removes.
func TestTidyMakesALiveBackupFail(t *testing.T) {
	dir := t.TempDir()
	s := newSeries(t, dir)
	good := s.take()
	_, _, err := s.Take(t.Context(), s.export, backup.TakeOptions{Progress: func(p backup.Progress) {
		if p.File == "control.state" && p.Total > 0 {
			all, err := s.List(t.Context())
			must(t, err)
			must(t, s.Tidy(t.Context(), all))
		}
	}})
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); err == nil || !slices.Equal(left, []string{good}) {
		t.Errorf("%v; %v are left, want %s", err, left, good)
	}
}

func TestNewestIsWhatTheLocationHolds(t *testing.T) {
	dir := t.TempDir()
	s := newSeries(t, dir)
	check := func(limit, want time.Time) {
		t.Helper()
		if got, err := s.Contents(t.Context(), limit); err != nil || !got.Scheduled.Equal(want) {
			t.Errorf("the newest began %v, want %v: %v", got, want, err)
		}
	}
	first, _, err := s.Take(t.Context(), s.export, backup.TakeOptions{})
	must(t, err)
	second, location, err := s.Take(t.Context(), s.export, backup.TakeOptions{})
	must(t, err)
	check(time.Now(), second.Began)
	check(first.Began, first.Began)
	must(t, os.Remove(filepath.Join(location, "control.state")))
	check(time.Now(), first.Began)
	must(t, os.RemoveAll(dir))
	check(time.Now(), time.Time{})
}

func TestFind(t *testing.T) {
	dir := t.TempDir()
	find := func(location, want string, wantErr error) {
		t.Helper()
		point, err := backup.FindPoint(t.Context(), location, backup.Goal{}, nil)
		if got := cmp.Or(point, &backup.Point{}).Backup; got != want || !errors.Is(err, wantErr) {
			t.Errorf("found %q, %v; want %q, %v", got, err, want, wantErr)
		}
	}
	find(dir, "", backup.ErrUnfinished)
	find("gs://bucket", "", location.ErrInvalid)
	old, restored := newSeries(t, dir), newSeries(t, dir)
	first := old.take()
	restored.take()
	find(dir, "", backup.ErrAmbiguous)
	m, _, err := backup.Verify(t.Context(), first, backup.VerifyOptions{})
	must(t, err)
	if others, err := restored.OtherClusters(t.Context()); err != nil || !slices.Equal(others, []string{m.Incarnation}) {
		t.Errorf("the other clusters are %v, want %s: %v", others, m.Incarnation, err)
	}
	restored.Ancestors = []backup.Ancestor{{Incarnation: m.Incarnation, RestoredAt: time.Now()}}
	newest := restored.take()
	must(t, os.Remove(filepath.Join(restored.take(), backup.ManifestName)))
	find(dir, newest, nil)
	find(first, first, nil)
	must(t, os.Remove(filepath.Join(newest, "control.state")))
	find(dir, newest, nil) // the restore then names the damage
	old.take()
	find(dir, "", backup.ErrAmbiguous)
}
