package shard

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/rules"
)

// ErrUnsupportedVersion stops a shard whose log or state names an apply version that is newer than this build.
var ErrUnsupportedVersion = errors.New("shard: unsupported apply version")

// ApplyVersion returns the version of the rules by which the shard applies its next command. A state that stores none,
// such as an empty one, is at version 7.
func ApplyVersion(r Reader) (uint32, error) {
	meta, err := ReadMeta(r)
	if err != nil {
		return 0, err
	}
	return uint32(meta.applyVersion()), nil
}

func (m *ShardMeta) applyVersion() rules.Version { return rules.Stored(m.version) }

// follows reports whether the command that is being applied follows the rule.
func (t *tx) follows(r rules.Rule) bool { return t.meta.applyVersion().Has(r) }

func (t *tx) raiseVersion(c *RaiseVersion) (Result, error) {
	if err := checkSupported(c.To); err != nil {
		return Result{}, err
	}
	if rules.Version(c.To) <= t.meta.applyVersion() {
		return Result{Deduplicated: true}, nil
	}
	t.meta.version = c.To
	return Result{}, nil
}

func checkSupported(version uint32) error {
	if rules.Version(version) > rules.Newest {
		return fmt.Errorf("%w %d: this build supports %d to %d", ErrUnsupportedVersion, version, rules.Oldest, rules.Newest)
	}
	return nil
}
