package storage

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// memberKeyNames are the two files that hold the member key. Like the identity, the key is stored twice, because no
// other node could restore it.
var memberKeyNames = [...]string{"MEMBERKEY", "MEMBERKEY.copy"}

// MemberKey returns the private key with which the directory's node proves its membership. If one of the key's two
// files is missing or damaged, it is rewritten from the other. If both are, as at the first call, a new key is
// generated.
func (s *Store) MemberKey() (ed25519.PrivateKey, error) {
	fs := s.opts.fs()
	var key ed25519.PrivateKey
	var unsound []string
	existed := false
	for _, name := range memberKeyNames {
		content, err := readFile(fs, fs.PathJoin(s.opts.Dir, name), ed25519.PrivateKeySize)
		existed = existed || !isNotExist(err)
		switch {
		case err != nil && !provesDamage(err):
			return nil, s.annotate(err)
		case isPrivateKey(content) && (key == nil || bytes.Equal(key, content)):
			key = content
		default:
			unsound = append(unsound, name)
		}
	}
	switch {
	case key == nil && existed:
		s.opts.Logger.Error("the member key is lost, because neither of its files is intact; a new key is generated",
			"files", unsound, "hint", "if the other nodes refuse this node, replace it as a lost node")
	case key == nil:
		s.opts.Logger.Info("the data directory has no member key; a new key is generated")
	case len(unsound) > 0:
		s.opts.Logger.Warn("a damaged file is restored from its copy", "file", unsound[0])
	}
	if key == nil {
		seed := make([]byte, ed25519.SeedSize)
		rand.Read(seed) // never fails: the runtime ends the process instead
		key = ed25519.NewKeyFromSeed(seed)
	}
	for _, name := range unsound {
		// Pass a clone: vfs.File.Write may modify its argument, and under the race detector it does.
		if err := replaceFile(privateFiles{fs}, s.opts.Dir, name, bytes.Clone(key)); err != nil {
			return nil, s.annotate(err)
		}
	}
	return key, nil
}

// isPrivateKey reports whether b is an intact Ed25519 private key, whose second half must be the public key derived
// from its first half.
func isPrivateKey(b []byte) bool {
	return len(b) == ed25519.PrivateKeySize && bytes.Equal(b, ed25519.NewKeyFromSeed(b[:ed25519.SeedSize]))
}

// privateFiles creates files that only their owner can read.
type privateFiles struct{ vfs.FS }

func (p privateFiles) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := p.FS.Create(name, category)
	if err != nil || file.Fd() == vfs.InvalidFd {
		return file, err
	}
	if err := os.Chmod(name, 0o600); err != nil {
		_ = file.Close() // nothing was written yet
		return nil, err
	}
	return file, nil
}
