package destinations

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sealane/sealane/catalog"
	"github.com/sealane/sealane/server/internal/adapter/kinds"
	"github.com/sealane/sealane/server/internal/auth"
)

// CheckClusterKey names the first destination whose secret this node cannot decrypt. Without it a wrong key would show
// only when the node sends, and never in the rehearsal of a restore.
func (ins *Installer) CheckClusterKey(ctx context.Context, keyFile string) error {
	state := ins.groups.Control.Local
	ring, noKeys := auth.ClusterKeys(keyFile)
	return catalog.All(state, func(v catalog.Version) error {
		target, err := kinds.TargetOf(&v.Spec)
		if err != nil || v.Deleted {
			return ctx.Err() // the install reports a target that cannot be read
		}
		for _, s := range target.Secrets() {
			if s.Ref.Encrypted == "" {
				continue
			}
			cause := noKeys
			if cause == nil {
				_, cause = ring.Open(v.Namespace, s.Ref.Encrypted)
			}
			if cause == nil {
				continue
			}
			if newest, _, err := catalog.Newest(state, v.Namespace, v.Spec.Name); err != nil || newest.Version == v.Version {
				return cmp.Or(err, fmt.Errorf("%s of %s/%s: %w", s.Field, v.Namespace, v.Spec.Name, cause))
			}
		}
		return ctx.Err()
	})
}
