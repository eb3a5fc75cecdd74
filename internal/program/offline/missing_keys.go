package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"
)

// keyCheckDir is where MissingClusterKeys copies the data directory to. It is inside that directory, so that the tables
// can be hard-linked. Its name is fixed, so that the next call removes the copy of an interrupted call.
const keyCheckDir = "key-check.tmp"

// MissingClusterKeys returns the cluster keys that the secrets in a stopped node's data directory need, and that ring
// lacks. The result maps each key's ID to a destination that uses it. Every stored version of a destination counts,
// because waiting messages and dead letters keep their versions.
//
// The node's files are not changed, but dir must be writable, for a temporary copy.
// It is an error if dir belongs to another node than nodeID.
func MissingClusterKeys(
	ctx context.Context, dir, nodeID string, ring *secret.Ring,
) (missing map[string]string, err error) {
	scratch := filepath.Join(dir, keyCheckDir)
	if err := os.RemoveAll(scratch); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if err := storage.Clone(ctx, dir, scratch, func(int64) {}); err != nil {
		return nil, err
	}
	store, err := storage.Open(storage.Options{
		Dir:     scratch,
		Logger:  slog.New(slog.DiscardHandler),
		OnFatal: func(error) {}, // the store's next call returns the error
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	owner, incarnation, bound := store.Node()
	if bound && owner != nodeID {
		return nil, fmt.Errorf("node-id is %q, and the directory belongs to node %q", nodeID, owner)
	}
	control, err := replication.OpenStopped(store, catalog.ControlGroup)
	if err != nil {
		return nil, err
	}
	// A node that was killed has its newest definitions only in the log.
	failed, err := group.ApplyStopped(ctx, control, catalog.ControlGroup, incarnation, func(int64) {})
	if err != nil {
		return nil, err
	}
	if failed != nil {
		// Return no partial result. The unapplied entries may need more keys, which the caller might then delete.
		return nil, fmt.Errorf("control group: %w; %s", failed, finding.EntryAdvice)
	}
	return missingKeysOf(store.State(catalog.ControlGroup), ring)
}

// missingKeysOf decrypts a secret with each key, since a key that was copied with a mistake may still have its ID.
func missingKeysOf(state catalog.Reader, ring *secret.Ring) (map[string]string, error) {
	missing := map[string]string{}
	proven := map[string]bool{}
	err := catalog.AllDestinations(state, func(v catalog.Version) error {
		if v.Deleted {
			return nil
		}
		name := v.Namespace + "/" + v.Spec.Name
		target, err := kinds.TargetOf(&v.Spec)
		if err != nil {
			return fmt.Errorf("destination %s: %w", name, err)
		}
		for _, use := range target.Secrets() {
			id := secret.KeyOf(use.Ref.Encrypted)
			if id == "" || proven[id] {
				continue
			}
			if _, err := ring.Open(v.Namespace, use.Ref.Encrypted); err != nil {
				missing[id] = name
				continue
			}
			proven[id] = true
			delete(missing, id) // an earlier failure was the fault of that secret, not of the key
		}
		return nil
	})
	return missing, err
}
