package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/storage"
)

// Progress reports how far a check or a restore is.
type Progress struct {
	File        string // being worked on
	Done, Total int64  // bytes of the backup; while Total is 0, Done counts the bytes read for File
}

// A Reporter is told of progress. It may be nil.
type Reporter func(Progress)

// Report calls r, unless it is nil.
func (r Reporter) Report(p Progress) {
	if r != nil {
		r(p)
	}
}

// Problem describes one fault in a backup.
type Problem struct {
	File string `json:"file"`
	Text string `json:"text"`
}

// VerifyOptions say how a backup is checked.
type VerifyOptions struct {
	// Progress may be nil.
	Progress Reporter
	// Memory is the size up to which a file in a bucket is read into memory and checked in full. Zero means 128 MiB.
	Memory int64
	// NotRecounted, which may be nil, is called for each file in a bucket that is larger than Memory. Of such a file
	// only the checksum is verified, which covers every byte.
	NotRecounted func(file string)
}

// Verify checks a whole backup without a cluster: the manifest, every checksum, every key, each state's digest, and the
// counters of every shard. It continues after a problem in order to name all damaged files; err is then ErrDamaged.
// The location is a directory or s3://bucket/prefix.
func Verify(ctx context.Context, location string, o VerifyOptions) (m *Manifest, problems []Problem, err error) {
	f, err := openFolder(location)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	if m, err = readManifest(ctx, f); err != nil {
		return nil, nil, err
	}
	o.Memory = cmp.Or(o.Memory, defaultVerifyMemory)
	at := Progress{Total: m.bytes()}
	for i := range m.States {
		s := &m.States[i]
		at.File = s.File
		o.Progress.Report(at)
		var found []string
		if _, local := f.(directory); local {
			reading := &scanProgress{ctx: ctx, at: Progress{File: s.File}, progress: o.Progress}
			found = verifyFile(ctx, watchedFS{vfs.Default, reading}, f.Path(s.File), s)
		} else {
			found, err = verifyObject(ctx, f, s, at, &o)
		}
		if err := cmp.Or(ctx.Err(), err); err != nil {
			return m, problems, err
		}
		for _, text := range found {
			problems = append(problems, Problem{File: s.File, Text: text})
		}
		at.Done += s.Bytes
	}
	if len(problems) > 0 {
		return m, problems, fmt.Errorf("%w: %s: %s", ErrDamaged, f.Path(problems[0].File), problems[0].Text)
	}
	return m, nil, nil
}

// verifyFile checks one state file and returns its problems, including any error that kept it from being read to the
// end.
func verifyFile(ctx context.Context, fs vfs.FS, path string, s *State) []string {
	problems, err := verifyState(ctx, fs, path, s)
	if err != nil {
		problems = append(problems, strings.TrimPrefix(err.Error(), path+": ")) // a Problem names its file
	}
	return problems
}

func (m *Manifest) bytes() (n int64) {
	for _, s := range m.States {
		n += s.Bytes
	}
	return n
}

// verifyState checks one state file against its manifest entry, and recounts a shard's counters. An error means that
// the file could not be read to the end.
func verifyState(ctx context.Context, fs vfs.FS, path string, s *State) (problems []string, err error) {
	a, err := storage.OpenExportFile(ctx, fs, path, s.Group)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, a.Close()) }()
	digest := a.Digest()
	switch {
	case a.Applied() != s.Index || a.Size() != s.Bytes || !sameDigest(s.SHA256, a.Sum()):
		return []string{"it is the file of another backup"}, nil
	case !sameDigest(s.Digest, digest):
		return []string{fmt.Sprintf("digest of the state is %x, the manifest says %s", digest, s.Digest)}, nil
	case s.Group == catalog.ControlGroup:
		return nil, catalog.All(a, func(catalog.Version) error { return ctx.Err() })
	}
	return check.Check(a)
}
