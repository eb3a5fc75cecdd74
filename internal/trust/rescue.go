package trust

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"path/filepath"
	"strings"

	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/files"
)

// A rescue key restores access after every API key is lost. It relies on write access to the node's files, which gives
// control of the node anyway. A command puts the hash of a rescue key into a file, and the node accepts that key while
// the file exists. The key itself is only in the command's memory, so nobody can authenticate with a file that a crash
// has left behind.

// rescuePrefix begins every rescue key, which has the form of an API key with the ID zero. A node reads the rescue file
// only for keys with this prefix.
const rescuePrefix = "slk_0000000000_"

// RescueFile is the path of the file that holds the hash of a rescue key. It is empty for a node that keeps no files.
type RescueFile string

// RescueFileOf returns the rescue file of a node with these directories.
func RescueFileOf(credentialsDir, dataDir string) RescueFile {
	dir := cmp.Or(credentialsDir, dataDir)
	if dir == "" {
		return ""
	}
	return RescueFile(filepath.Join(dir, "rescue.sha256"))
}

func rescueHash(key string) []byte {
	sum := sha256.Sum256([]byte(key))
	return hex.AppendEncode(nil, sum[:])
}

// NewKey makes the node accept a new rescue key, in place of any earlier one.
func (f RescueFile) NewKey() (string, error) {
	var secret [32]byte
	rand.Read(secret[:]) // never fails: the runtime ends the process instead
	key := rescuePrefix + hex.EncodeToString(secret[:])
	// Readable by all, because root may write it for a node that runs as another user.
	return key, durable.WriteFile(string(f), rescueHash(key), 0o644)
}

// Accepts reports whether a key is the present rescue key.
func (f RescueFile) Accepts(key string) bool {
	if f == "" || !strings.HasPrefix(key, rescuePrefix) {
		return false
	}
	hash, err := files.Read(string(f))
	return err == nil && subtle.ConstantTimeCompare(hash, rescueHash(key)) == 1
}

// Remove revokes the rescue key.
func (f RescueFile) Remove() error { return durable.RemoveFile(string(f)) }
