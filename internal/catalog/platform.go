package catalog

import (
	"fmt"

	"github.com/sealane/sealane/policy"
)

// KeptPlatforms is how many versions of the platform's definition are kept.
const KeptPlatforms = 10

// Platform is one version of the platform's definition, which holds cluster-wide settings such as the defaults of
// endpoints. The catalog stores Spec as opaque bytes, and only the API layer decodes it.
type Platform struct {
	Version   uint64      `json:"version"`
	CreatedAt policy.Time `json:"created_at"`
	CreatedBy string      `json:"created_by"`
	Spec      []byte      `json:"spec,omitempty"`
}

// SetPlatform makes the next version of the platform's definition, or with Delete removes all versions.
type SetPlatform struct {
	// Replaces must be the number of the newest version, or 0 if no platform is defined. Otherwise the verdict is
	// ErrStale.
	Replaces uint64
	Spec     []byte
	Actor    string
	Delete   bool
}

func (c *SetPlatform) apply(st State, m *meta) (Result, error) {
	if c.Replaces != m.Platform {
		return Result{Err: fmt.Errorf("%w: the platform's definition is at version %d", ErrStale, m.Platform)}, nil
	}
	if c.Delete {
		m.Platform = 0
		return Result{Platform: &Platform{}, Changed: true}, clearKind(st, keyPlatform)
	}
	m.LastPlatform++
	m.Platform = m.LastPlatform
	if m.Platform > KeptPlatforms {
		if err := st.Delete(sequenceKey(keyPlatform, m.Platform-KeptPlatforms)); err != nil {
			return Result{}, err
		}
	}
	made := Platform{Version: m.Platform, CreatedAt: m.Clock, CreatedBy: c.Actor}
	stored := made
	stored.Spec = c.Spec
	return Result{Platform: &made, Changed: true}, put(st, sequenceKey(keyPlatform, m.Platform), stored)
}

// GetPlatform reads a version of the platform's definition. Version 0 stands for the newest version.
func GetPlatform(r Reader, version uint64) (p Platform, ok bool, err error) {
	if version != 0 {
		return get[Platform](r, sequenceKey(keyPlatform, version))
	}
	m, _, err := get[meta](r, []byte{keyMeta})
	if err != nil {
		return p, false, err
	}
	if m.Platform == 0 {
		return p, false, nil
	}
	return GetPlatform(r, m.Platform)
}
