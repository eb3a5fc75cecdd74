package catalog

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

func get[T any](r Reader, key []byte) (v T, ok bool, err error) {
	b, ok, err := r.Get(key)
	if err != nil || !ok {
		return v, false, err
	}
	v, err = decode[T](key, b)
	return v, err == nil, err
}

func decode[T any](key, b []byte) (v T, err error) {
	if err := json.Unmarshal(b, &v); err != nil {
		return v, fmt.Errorf("%w: key %x: %w", ErrCorrupt, key, err)
	}
	return v, nil
}

// suffixes returns what follows prefix in up to limit keys below upper.
func suffixes(r Reader, prefix, upper []byte, limit int) ([]string, error) {
	return record.Collect(r, prefix, upper, limit, func(k, _ []byte) (string, error) {
		return string(k[len(prefix):]), nil
	})
}

func readMeta(r Reader) (meta, error) {
	m, _, err := get[meta](r, []byte{keyMeta})
	if err != nil {
		return m, err
	}
	c, _, err := GetCluster(r)
	if err != nil {
		return m, err
	}
	m.version = rules.Stored(c.ApplyVersion)
	return m, supported(m.version)
}

// Newest reads the newest version of a definition, even if that version marks the definition as deleted.
func Newest(r Reader, namespace, name string) (Version, bool, error) {
	version, err := NewestNumber(r, Name{namespace, name})
	if err != nil {
		return Version{}, false, err
	}
	if version == 0 {
		return Version{}, false, nil
	}
	return GetVersion(r, namespace, name, version)
}

// NewestNumber returns the number of a definition's newest version, or 0 if the definition has no version.
func NewestNumber(r Reader, n Name) (uint64, error) {
	b, ok, err := r.Get(nameKey(keyNewest, n.Namespace, n.Name))
	if err != nil {
		return 0, err
	}
	if !ok {
		return 0, nil
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("%w: newest version of %q", ErrCorrupt, n.Name)
	}
	return binary.BigEndian.Uint64(b), nil
}

// GetVersion reads one version of a definition.
func GetVersion(r Reader, namespace, name string, version uint64) (Version, bool, error) {
	return get[Version](r, versionKey(namespace, name, version))
}

// List returns the newest versions of up to limit destinations of a namespace, sorted by name. The page starts after
// the name after, or at the first destination if after is empty. Deleted destinations, streams and subscriptions are
// left out.
func List(r Reader, namespace, after string, limit int) ([]Version, error) {
	return ListSelected(r, namespace, after, limit, nil)
}

// ListSelected is like List, but returns only the destinations that are selected.
func ListSelected(r Reader, namespace, after string, limit int, selected func(*Destination) bool) ([]Version, error) {
	return ListNamed(r, namespace, after, limit, func(string) bool { return true }, selected)
}

// ListNamed is like ListSelected, but reads only the definitions whose names are wanted. selected may be nil.
func ListNamed(
	r Reader, namespace, after string, limit int, wanted func(name string) bool, selected func(*Destination) bool,
) ([]Version, error) {
	prefix := nameKey(keyNewest, namespace, "")
	lower := prefix
	if after != "" {
		lower = append(nameKey(keyNewest, namespace, after), 0)
	}
	var out []Version
	upper := append(append([]byte(nil), prefix...), 0xff)
	err := r.Scan(lower, upper, false, func(k, _ []byte) (bool, error) {
		name := string(k[len(prefix):])
		if stream.IsKey(name) || !wanted(name) {
			return true, nil
		}
		v, ok, err := Newest(r, namespace, name)
		if err != nil {
			return false, err
		}
		if !ok {
			return false, fmt.Errorf("%w: %q is listed and has no version", ErrCorrupt, name)
		}
		if !v.Deleted && (selected == nil || selected(&v.Spec)) {
			out = append(out, v)
		}
		return len(out) < limit, nil
	})
	return out, err
}

// ScanDestinationNames calls fn, in sorted order, with each destination name of a namespace that begins with prefix,
// until fn returns false. It reads no definitions, so it includes deleted destinations that are not yet erased.
func ScanDestinationNames(r Reader, namespace, prefix string, fn func(name string) (bool, error)) error {
	start := len(nameKey(keyNewest, namespace, ""))
	lower, upper := nameKey(keyNewest, namespace, prefix), nameKey(keyNewest, namespace, prefix+"\xff")
	return r.Scan(lower, upper, false, func(k, _ []byte) (bool, error) {
		if name := string(k[start:]); !stream.IsKey(name) {
			return fn(name)
		}
		return true, nil
	})
}

// Names yields the names of all definitions, including deleted definitions, in pages of up to page names. If namespace
// is not empty, it yields only that namespace's definitions. No scan is open while the caller works on a page.
func Names(r Reader, namespace string, page int) iter.Seq2[[]Name, error] {
	return func(yield func([]Name, error) bool) {
		for from := nameKey(keyNewest, namespace, ""); ; {
			names, err := scanNames(r, from, page)
			if namespace != "" {
				names = slices.DeleteFunc(names, func(n Name) bool { return n.Namespace != namespace })
			}
			full := len(names) == page
			if full {
				from = nameKey(keyNewest, names[page-1].Namespace, names[page-1].Name+"\x00")
			}
			if !yield(names, err) || err != nil || !full {
				return
			}
		}
	}
}

// All calls fn with every stored version of every definition, in key order. The shards must have all these versions
// installed.
func All(r Reader, fn func(Version) error) error { return allVersions(r, everyKey, fn) }

// AllDestinations is like All, but does not spend time on decoding streams and subscriptions.
func AllDestinations(r Reader, fn func(Version) error) error {
	return allVersions(r, func(key []byte) bool { return !stream.IsKey(nameInVersionKey(key)) }, fn)
}

func everyKey([]byte) bool { return true }

func allVersions(r Reader, wanted func(key []byte) bool, fn func(Version) error) error {
	// A scan holds everything that it has read in memory until it ends, so a large catalog is read in pages.
	const page = 256
	var from []byte
	for {
		n := 0
		next, err := scanVersions(r, from, wanted, func(v *Version) (bool, error) {
			n++
			if n > page {
				return false, nil
			}
			return true, fn(*v)
		})
		if err != nil {
			return err
		}
		if next == nil {
			return nil
		}
		from = next
	}
}

// ScanVersions calls fn with each stored version, until fn returns false. It starts at the state key from, or at the
// first version if from is nil. next is the key of the version for which fn returned false, so passing it as from
// resumes with that version. next is nil if the scan reached the end.
func ScanVersions(r Reader, from []byte, fn func(*Version) (bool, error)) (next []byte, err error) {
	return scanVersions(r, from, everyKey, fn)
}

func scanVersions(
	r Reader, from []byte, wanted func(key []byte) bool, fn func(*Version) (bool, error),
) (next []byte, err error) {
	if from == nil {
		from = []byte{keyVersion}
	}
	err = r.Scan(from, []byte{keyVersion + 1}, false, func(key, b []byte) (bool, error) {
		if !wanted(key) {
			return true, nil
		}
		var v Version
		if err := json.Unmarshal(b, &v); err != nil {
			return false, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		more, err := fn(&v)
		if !more {
			next = slices.Clone(key)
		}
		return more, err
	})
	return next, err
}

// VersionIn decodes a raw record of the state as a Version. It returns nil if the record is of another kind or does not
// decode.
func VersionIn(key, value []byte) *Version {
	if len(key) == 0 || key[0] != keyVersion {
		return nil
	}
	v := &Version{}
	if json.Unmarshal(value, v) != nil {
		return nil
	}
	return v
}

// Clock returns the time of the control group's log: the latest timestamp of a log entry that it has applied, unless
// the clock was set back since.
func Clock(r Reader) (policy.Time, error) {
	m, _, err := get[meta](r, []byte{keyMeta})
	return m.Clock, err
}
