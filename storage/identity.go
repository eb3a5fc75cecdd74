package storage

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/internal/rules"
)

const (
	// FormatVersion is the layout of a new directory and of snapshot streams, and the oldest that this program opens.
	FormatVersion = 7
	// NewestFormatVersion is the highest version that a directory can be marked with; see [Store.MarkFormat].
	NewestFormatVersion = uint32(rules.Newest)
)

var (
	// ErrFormatVersion means that the directory was written in another format. The text names both versions. Run a
	// program that knows the directory's version; nothing was changed.
	ErrFormatVersion = errors.New("storage: directory has another format version")
	// ErrIdentity means that the directory belongs to another node, or log and state to different stores. Check which
	// directory is mounted where; never edit the identity file to get past it.
	ErrIdentity = errors.New("storage: directory belongs to another node")
	// ErrNoStore means that the directory is missing or empty although Options.MustExist is set. Check what is
	// mounted there.
	ErrNoStore = errors.New("storage: directory holds no store")
	// ErrNotEmpty means that a store was to begin in a directory that is not empty. Check the path; give a store a
	// directory of its own.
	ErrNotEmpty = errors.New("storage: directory is not empty")
)

// Identity names a store for the whole of its life.
type Identity struct {
	// StoreID is generated at random when the directory is created.
	StoreID [16]byte
	// FormatVersion is the directory's format.
	FormatVersion uint32
	// CreatedBy is the value of Options.CreatedBy when the directory was created.
	CreatedBy string
}

// The identity file, text, one field a line, the last line a checksum of the lines before it:
//
//	sealane-store 7
//	store-id 32 hex digits
//	created-by "quoted"
//	ready true
//	node "quoted"          once bound
//	incarnation 7          once bound
//	refill 1               during a refill (refill.go); older programs then refuse the directory
//	log-lost true          during a refill
//	damage "quoted"        during a refill
//	crc32c 8 hex digits
const (
	identityName  = "IDENTITY"
	identityMagic = "sealane-store"
	maxIdentity   = 4 << 10
	// MaxNodeBytes bounds a node id.
	MaxNodeBytes = 255
)

// identityFile is the decoded file.
type identityFile struct {
	Identity
	// ready means that both instances were created. From then on, a missing instance is data loss and not a first
	// start.
	ready       bool
	node        string
	incarnation uint64
	refill      refillRecord
}

func (f identityFile) encode() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s %d\nstore-id %x\ncreated-by %q\nready %t\n", identityMagic, f.FormatVersion, f.StoreID[:],
		f.CreatedBy, f.ready)
	if f.node != "" {
		fmt.Fprintf(&b, "node %q\nincarnation %d\n", f.node, f.incarnation)
	}
	if r := f.refill; r.aside != 0 {
		fmt.Fprintf(&b, "refill %d\nlog-lost %t\ndamage %q\n", r.aside, r.logLost, r.detail)
	}
	fmt.Fprintf(&b, "crc32c %08x\n", crc32.Checksum(b.Bytes(), castagnoli))
	return b.Bytes()
}

// decodeIdentity parses the identity file. It checks the format version first, so that a file from a newer release is
// reported as ErrFormatVersion and not as damaged.
func decodeIdentity(text []byte) (identityFile, error) {
	var f identityFile
	bad := func(format string, args ...any) (identityFile, error) {
		return identityFile{}, fmt.Errorf("%w: %s: %s", ErrCorrupt, identityName, fmt.Sprintf(format, args...))
	}
	first, _, _ := strings.Cut(string(text), "\n")
	number, found := strings.CutPrefix(first, identityMagic+" ")
	version, err := strconv.ParseUint(number, 10, 32)
	if !found || err != nil {
		return bad("first line %.40q, want %q and a version", first, identityMagic)
	}
	if version < FormatVersion || uint32(version) > NewestFormatVersion {
		return identityFile{}, fmt.Errorf("%w: directory has version %d, this program knows version %d to %d",
			ErrFormatVersion, version, FormatVersion, NewestFormatVersion)
	}
	f.FormatVersion = uint32(version)
	if len(text) > maxIdentity {
		return bad("%d bytes, want at most %d", len(text), maxIdentity)
	}
	fields, err := identityFields(text, &f)
	if err != nil {
		return bad("%v", err)
	}
	// Accept the file only if encoding its fields again gives the same bytes. That one comparison checks the order and
	// spelling of the fields, and the checksum.
	if got := f.encode(); !bytes.Equal(got, text) {
		return bad("checksum or form is wrong (%d fields read)", fields)
	}
	return f, nil
}

// identityFields parses the lines of the identity file after the first into f, and returns how many it has parsed.
func identityFields(text []byte, f *identityFile) (int, error) {
	n := 0
	for _, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")[1:] {
		name, value, _ := strings.Cut(line, " ")
		var err error
		switch name {
		case "store-id":
			var id []byte
			id, err = hex.DecodeString(value)
			if err == nil && len(id) != len(f.StoreID) {
				err = fmt.Errorf("%d bytes, want %d", len(id), len(f.StoreID))
			}
			copy(f.StoreID[:], id)
		case "created-by":
			f.CreatedBy, err = strconv.Unquote(value)
		case "ready":
			f.ready, err = strconv.ParseBool(value)
		case "node":
			f.node, err = strconv.Unquote(value)
		case "incarnation":
			f.incarnation, err = strconv.ParseUint(value, 10, 64)
		case "refill":
			f.refill.aside, err = strconv.Atoi(value)
		case "log-lost":
			f.refill.logLost, err = strconv.ParseBool(value)
		case "damage":
			f.refill.detail, err = strconv.Unquote(value)
		case "crc32c": // compared as a whole by the caller
		default:
			err = errors.New("unknown field")
		}
		if err != nil {
			return n, fmt.Errorf("field %.40q: %w", name, err)
		}
		n++
	}
	return n, nil
}

// readIdentity reads the identity file of a directory. found is false if the file does not exist.
func readIdentity(fs vfs.FS, dir string) (f identityFile, found bool, err error) {
	text, err := readFile(fs, fs.PathJoin(dir, identityName), maxIdentity)
	if isNotExist(err) {
		return f, false, nil
	}
	if err != nil {
		return f, false, err
	}
	f, err = decodeIdentity(text)
	if err != nil {
		return f, false, fmt.Errorf("%s: %w", dir, err)
	}
	return f, true, nil
}

// hasStore reports whether a directory may contain any part of a store. A part that cannot be examined counts as
// present, so that Open goes on to report the error.
func hasStore(fs vfs.FS, dir string) bool {
	for _, name := range []string{identityName, identityCopyName, logName, stateName, restoringName} {
		if _, err := fs.Stat(fs.PathJoin(dir, name)); !isNotExist(err) {
			return true
		}
	}
	return false
}

// writeIdentity replaces the identity file atomically and durably. It writes the backup copy first, so that the copy is
// never older than the file. A store that is still being created gets no copy.
func writeIdentity(fs vfs.FS, dir string, f identityFile) error {
	if f.ready || f.refill.aside != 0 {
		if err := replaceFile(fs, dir, identityCopyName, f.encode()); err != nil {
			return err
		}
	}
	return replaceFile(fs, dir, identityName, f.encode())
}

func syncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory %s: %w", dir, err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// Identity returns the store's ID, format version and creator.
func (s *Store) Identity() Identity {
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	return s.identity.Identity
}

// Node gives the node id and cluster incarnation that the directory is bound to; ok is false before SetNode.
func (s *Store) Node() (node string, incarnation uint64, ok bool) {
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	return s.identity.node, s.identity.incarnation, s.identity.node != ""
}

// SetNode binds the directory to a node id (1 to 255 bytes) and a cluster incarnation (not 0), durably. Doing it again
// with the same values changes nothing; other values give ErrIdentity, which names both.
func (s *Store) SetNode(node string, incarnation uint64) error {
	if node == "" || len(node) > MaxNodeBytes {
		return fmt.Errorf("storage: node id has %d bytes, want 1 to %d", len(node), MaxNodeBytes)
	}
	if incarnation == 0 {
		return errors.New("storage: cluster incarnation is 0")
	}
	if err := s.usable(); err != nil {
		return err
	}
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	if have := s.identity; have.node != "" {
		if have.node != node || have.incarnation != incarnation {
			return fmt.Errorf("%w: %s is bound to node %q of cluster incarnation %d, not to %q of %d",
				ErrIdentity, s.opts.Dir, have.node, have.incarnation, node, incarnation)
		}
		return nil
	}
	bound := s.identity
	bound.node = node
	bound.incarnation = incarnation
	return s.replaceIdentityLocked(bound)
}

// MarkFormat durably raises the directory's format version, so that programs which cannot apply that version refuse to
// open it. Mark a directory before it receives data of the version. The version is never lowered.
func (s *Store) MarkFormat(version uint32) error {
	if version > NewestFormatVersion {
		return fmt.Errorf("%w: cannot mark it with %d, this program knows up to %d", ErrFormatVersion, version,
			NewestFormatVersion)
	}
	if err := s.usable(); err != nil {
		return err
	}
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	if version <= s.identity.FormatVersion {
		return nil
	}
	marked := s.identity
	marked.FormatVersion = version
	return s.replaceIdentityLocked(marked)
}

func (s *Store) replaceIdentityLocked(f identityFile) error {
	if err := writeIdentity(s.opts.fs(), s.opts.Dir, f); err != nil {
		return s.annotate(err)
	}
	s.identity = f
	return nil
}
