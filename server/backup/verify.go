package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/shard"
	"github.com/sealane/sealane/storage"
)

// Progress reports how far a check or a restore is.
type Progress struct {
	File        string // being worked on
	Done, Total int64  // bytes of the backup
}

// Problem is one thing that is wrong with a backup.
type Problem struct {
	File string `json:"file"`
	Text string `json:"text"`
}

// Verify checks a whole backup without a cluster: the manifest, every checksum, every key, each state's digest, and the
// counters of every shard. It continues after a problem in order to name all damaged files; err is then ErrDamaged.
// progress may be nil.
func Verify(ctx context.Context, dir string, progress func(Progress)) (m *Manifest, problems []Problem, err error) {
	if m, err = ReadManifest(dir); err != nil {
		return nil, nil, err
	}
	done, total := int64(0), m.bytes()
	for i := range m.States {
		s := &m.States[i]
		if progress != nil {
			progress(Progress{File: s.File, Done: done, Total: total})
		}
		found, err := verifyState(ctx, dir, s)
		if ctx.Err() != nil {
			return m, problems, ctx.Err()
		}
		if err != nil {
			found = append(found, err.Error())
		}
		for _, text := range found {
			problems = append(problems, Problem{File: s.File, Text: text})
		}
		done += s.Bytes
	}
	if len(problems) > 0 {
		return m, problems, fmt.Errorf("%w: %s: %s", ErrDamaged, filepath.Join(dir, problems[0].File), problems[0].Text)
	}
	return m, nil, nil
}

func (m *Manifest) bytes() (n int64) {
	for _, s := range m.States {
		n += s.Bytes
	}
	return n
}

// verifyState checks one file. The error is why it could not be read any further.
func verifyState(ctx context.Context, dir string, s *State) (problems []string, err error) {
	a, err := storage.OpenArchive(ctx, vfs.Default, filepath.Join(dir, s.File), s.Group)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, a.Close()) }()
	digest, err := a.Digest(ctx)
	switch {
	case err != nil:
		return nil, err
	case a.Applied() != s.Index || a.Size() != s.Bytes || !sameDigest(s.SHA256, a.Sum()):
		return []string{"it is the file of another backup"}, nil
	case !sameDigest(s.Digest, digest):
		return []string{fmt.Sprintf("digest of the state is %x, the manifest says %s", digest, s.Digest)}, nil
	case s.Group == catalog.ControlGroup:
		return nil, catalog.All(a, func(catalog.Version) error { return ctx.Err() })
	}
	return shard.Check(a)
}
