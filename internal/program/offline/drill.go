package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/storage"
)

// DrillOptions configure Drill, which tests a restore.
type DrillOptions struct {
	// ScratchDir is where the temporary data directory is made. Empty: the system's directory for temporary files.
	ScratchDir string
	// ClusterKey is the file of cluster keys. If it is empty, no encrypted secret can be decrypted.
	ClusterKey string
	// Progress may be nil.
	Progress backup.Reporter
}

// DrillReport holds the results of Drill.
type DrillReport struct {
	Restored *backup.Restored `json:"restored"`
	Verify   VerifyReport     `json:"verify"`
	Secrets  DrillSecrets     `json:"secrets"`
}

// DrillSecrets counts the secrets of the destinations' newest versions.
type DrillSecrets struct {
	Opened   int              `json:"opened"`
	Unopened []UnopenedSecret `json:"unopened"`
	// External counts the secrets that are in environment variables or files on the nodes. They are not checked.
	External int `json:"external"`
	// UnopenedOlder counts the secrets of earlier versions that cannot be decrypted. Only messages accepted under those
	// versions still use them. They do not fail the drill, because a retired key would then fail it for ever.
	UnopenedOlder int `json:"unopened_in_older_versions"`
	// Keys are the IDs of the cluster keys that the secrets of all versions are encrypted with.
	Keys []string `json:"cluster_keys,omitempty"`
}

// try attempts to decrypt each secret of one version of a destination with the cluster keys in ring, which may be nil,
// and counts the results in s.
func (s *DrillSecrets) try(ring *secret.Ring, state catalog.Reader, v catalog.Version) error {
	if v.Deleted {
		return nil
	}
	target, err := kinds.TargetOf(&v.Spec)
	if err != nil {
		return fmt.Errorf("destination %s/%s: %w", v.Namespace, v.Spec.Name, err)
	}
	newest, err := catalog.NewestNumber(state, catalog.Name{Namespace: v.Namespace, Name: v.Spec.Name})
	if err != nil {
		return err
	}
	for _, use := range target.Secrets() {
		if id := secret.KeyOf(use.Ref.Encrypted); id != "" && !slices.Contains(s.Keys, id) {
			s.Keys = append(s.Keys, id)
		}
		err := errors.New("there is no cluster key")
		if ring != nil {
			_, err = ring.Open(v.Namespace, use.Ref.Encrypted)
		}
		switch encrypted := use.Ref.Encrypted != ""; {
		case v.Version != newest:
			if encrypted && err != nil {
				s.UnopenedOlder++
			}
		case !encrypted:
			s.External++
		case err != nil:
			s.Unopened = append(s.Unopened, UnopenedSecret{
				Namespace:   v.Namespace,
				Destination: v.Spec.Name,
				Field:       use.Field,
				Reason:      err.Error(),
			})
		default:
			s.Opened++
		}
	}
	return nil
}

// UnopenedSecret is an encrypted secret that the cluster keys do not decrypt.
type UnopenedSecret struct {
	Namespace   string `json:"namespace"`
	Destination string `json:"destination"`
	Field       string `json:"field"`
	Reason      string `json:"reason"`
}

// Drill tests a restore. It restores a point into a temporary directory, checks the directory as Verify does, tries to
// decrypt its secrets with the cluster keys, and removes the directory. It starts no node. A replay of the log archive
// is compared with the digests that the live cluster had. If the backup was restored but the result has a problem,
// Drill returns both a report and an error.
func Drill(ctx context.Context, point *backup.Point, o DrillOptions) (_ *DrillReport, err error) {
	var ring *secret.Ring
	if o.ClusterKey != "" {
		ring, err = auth.ClusterKeys(o.ClusterKey)
		if err != nil {
			return nil, fmt.Errorf("cluster-key: %w", err)
		}
	}
	if err := os.MkdirAll(cmp.Or(o.ScratchDir, os.TempDir()), 0o700); err != nil {
		return nil, fmt.Errorf("scratch-dir: %w", err)
	}
	dir, err := os.MkdirTemp(o.ScratchDir, "sealane-drill-")
	if err != nil {
		return nil, fmt.Errorf("scratch-dir: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	r := &DrillReport{Secrets: DrillSecrets{Unopened: []UnopenedSecret{}}}
	r.Restored, err = point.Restore(ctx, backup.RestoreOptions{
		DataDir:        dir,
		NodeID:         "drill",
		CreatedBy:      "sealane " + server.Version,
		Progress:       o.Progress,
		Logger:         slog.New(slog.DiscardHandler),
		CompareDigests: true,
	})
	if err != nil {
		return nil, err
	}
	trySecrets := func(_ context.Context, group uint32, state *storage.Snapshot) []error {
		if group != catalog.ControlGroup {
			return nil
		}
		tryVersion := func(v catalog.Version) error { return r.Secrets.try(ring, state, v) }
		if err := catalog.All(state, tryVersion); err != nil {
			return []error{err}
		}
		return nil
	}
	progress := func(p VerifyProgress) {
		o.Progress.Report(backup.Progress{File: p.String(), Done: p.Bytes})
	}
	r.Verify, err = Verify(ctx, dir, progress, trySecrets)
	if err != nil && !errors.Is(err, apierr.ErrVerify) {
		return nil, err
	}
	if n := len(r.Secrets.Unopened); n > 0 {
		err = errors.Join(err, fmt.Errorf("%d of %d encrypted secrets cannot be opened", n, n+r.Secrets.Opened))
	}
	if replayed := r.Restored.Replayed; replayed != nil && len(replayed.Differing) > 0 {
		err = errors.Join(err, errors.New(replayed.Differing[0]))
	}
	return r, err
}
