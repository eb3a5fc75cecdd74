package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/bits"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// identityCopyName is a backup copy of the identity file. It exists because a lost identity cannot be restored from
// other nodes.
const identityCopyName = identityName + ".copy"

// readIdentityCopy returns the backup copy of the identity if the identity file is missing or damaged and the copy is
// intact. An identity file with an unknown format version counts as damaged only if it differs from the copy in exactly
// one bit.
func readIdentityCopy(fs vfs.FS, dir string) (f identityFile, ok bool) {
	text, err := readFile(fs, fs.PathJoin(dir, identityName), maxIdentity)
	if err == nil {
		_, err = decodeIdentity(text)
	}
	if err == nil || !provesDamage(err) {
		return f, false
	}
	second, unread := readFile(fs, fs.PathJoin(dir, identityCopyName), maxIdentity)
	if unread != nil {
		return f, false
	}
	if errors.Is(err, ErrFormatVersion) && !oneBitApart(text, second) {
		return f, false // a newer release has probably written the file
	}
	f, err = decodeIdentity(second)
	return f, err == nil
}

func oneBitApart(a, b []byte) bool {
	differ := 0
	for i := range min(len(a), len(b)) {
		differ += bits.OnesCount8(a[i] ^ b[i])
	}
	return differ == 1 && len(a) == len(b)
}

// repairIdentity rewrites the identity file and its copy if either is damaged or outdated. The copy can be outdated
// because older releases do not maintain it.
func (s *Store) repairIdentity() error {
	fs, want := s.opts.fs(), s.identity.encode()
	for _, name := range []string{identityName, identityCopyName} {
		text, err := readFile(fs, fs.PathJoin(s.opts.Dir, name), maxIdentity)
		if err == nil && bytes.Equal(text, want) {
			continue
		}
		if name == identityName {
			s.opts.Logger.Warn("a damaged file is restored from its copy", "file", identityName)
		}
		return writeIdentity(fs, s.opts.Dir, s.identity)
	}
	return nil
}

// writeSynced creates a small file and syncs it, but not its directory.
func writeSynced(fs vfs.FS, path string, content []byte) error {
	file, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Sync(), file.Close())
}

// replaceFile replaces a small file atomically and durably.
func replaceFile(fs vfs.FS, dir, name string, content []byte) error {
	temp := fs.PathJoin(dir, name+".new")
	if err := writeSynced(fs, temp, content); err != nil {
		return fmt.Errorf("write %s: %w", temp, err)
	}
	if err := fs.Rename(temp, fs.PathJoin(dir, name)); err != nil {
		return fmt.Errorf("rename %s: %w", temp, err)
	}
	return syncDir(fs, dir)
}

// exists is false only if the path is known to be missing.
func exists(fs vfs.FS, path string) bool {
	_, err := fs.Stat(path)
	return !isNotExist(err)
}
