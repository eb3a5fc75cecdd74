package nodes

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/internal/trust"
)

// adoptKeys returns the shared credentials of an adopted node, with the cluster keys given by --keys followed by the
// node's own. It saves the node's member key for reuse, but only after every check has passed.
func (o *initOptions) adoptKeys(
	ctx context.Context, a *cli.App, p nodePaths, data, node string, given, authority []byte,
) (shared trust.Shared, err error) {
	if err := checkStopped(data); err != nil {
		return shared, err
	}
	own, err := o.ownClusterKeys(p, data)
	if err != nil {
		return shared, err
	}
	clusterKeys := given
	for _, line := range secret.Lines(own) {
		if !strings.Contains(string(given), line) {
			clusterKeys = fmt.Appendf(clusterKeys, "\n%s\n", line)
		}
	}
	shared, err = trust.NewShared(clusterKeys, authority, a.Now())
	if err != nil {
		return shared, cli.Usagef("keys: %w", err)
	}
	if err := o.checkKeysInUse(ctx, data, node, shared.ClusterKeys); err != nil {
		return shared, err
	}
	// The check sees only this node's secrets, and the node may be behind the others.
	switch {
	case clusterKeys == nil:
		a.Warnf("a new cluster key is generated, since this node has none; if any node has run with one, keep its file")
	case given != nil && own != nil && !hasKeys(given, own):
		a.Warnf("this node has a cluster key that --keys lacks; before any node starts, copy %s to the same place "+
			"on the others", p.credentials().Path(trust.ClusterKeysFile))
	}
	// A node of release 0.9 or before has no member key yet.
	member, err := files.Read(filepath.Join(data, "MEMBERKEY"))
	if err == nil && len(member) == ed25519.PrivateKeySize {
		if err := durable.WriteFile(p.pendingKey(), ed25519.PrivateKey(member).Seed(), 0o600); err != nil {
			return shared, err
		}
	}
	return shared, p.keepSettingsBefore()
}

// checkStopped requires the data directory of a stopped node. A running node may still generate a cluster key, which
// the new credentials would lack.
func checkStopped(data string) error {
	if !exists(filepath.Join(data, "IDENTITY")) {
		return &cli.UsageError{Err: fmt.Errorf("adopt: no node has its data in %s", data),
			Try: "name its directory with --set data-dir=DIR, and its ID with --node-id"}
	}
	lock, err := vfs.Default.Lock(filepath.Join(data, "LOCK"))
	if err != nil {
		return &cli.UsageError{
			Err: fmt.Errorf("adopt: %s cannot be locked: %w", data, cli.Cause(err)),
			Try: "stop the node first",
		}
	}
	return lock.Close()
}

// ownClusterKeys reads the cluster key file with which an adopted node has run. It returns nil if no setting names a
// file, and the data directory has none.
func (o *initOptions) ownClusterKeys(p nodePaths, data string) ([]byte, error) {
	old, err := o.adoptedSettings(p)
	if err != nil {
		return nil, err
	}
	named := cmp.Or(o.oldKeyFile, old["cluster-key"])
	path := cmp.Or(named, filepath.Join(data, trust.ClusterKeysFile))
	own, err := files.Read(path)
	if named == "" && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, cli.Usagef("adopt: %w", err)
	}
	if _, err := secret.Parse(own); err != nil {
		return nil, cli.Usagef("adopt: %s: %w", path, err)
	}
	return own, nil
}

// checkKeysInUse refuses cluster keys that do not decrypt the node's secrets. The operator deletes the old key file
// after the adoption, and those secrets would be lost with it.
func (o *initOptions) checkKeysInUse(ctx context.Context, data, node string, clusterKeys []byte) error {
	ring, err := secret.Parse(clusterKeys)
	if err != nil {
		return err
	}
	missing, err := offline.MissingClusterKeys(ctx, data, node, ring)
	if err != nil {
		return fmt.Errorf("adopt: check the data in %s: %w", data, err)
	}
	var needed []string
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		if !slices.Contains(o.lostKeys, id) {
			needed = append(needed, fmt.Sprintf("%s (used by %s)", id, missing[id]))
		}
	}
	if len(needed) == 0 {
		return nil
	}
	return &cli.UsageError{
		Err: fmt.Errorf("adopt: stored secrets need a cluster key that is missing: %s", strings.Join(needed, ", ")),
		Try: "name the file of the node's --cluster-key or SEALANE_CLUSTER_KEY with --set cluster-key=FILE; " +
			"if no copy of a key is left, give up its secrets with --lost-key ID",
	}
}

// warnOfKeyLeftOut warns if a repeated adoption names a key that the credentials lack. A repeat changes nothing, and
// its success must not suggest that the file can be deleted.
func (o *initOptions) warnOfKeyLeftOut(a *cli.App, p nodePaths) {
	old, err := files.Read(o.oldKeyFile)
	if err != nil {
		return // no file is named, or it was deleted after the adoption
	}
	path := p.credentials().Path(trust.ClusterKeysFile)
	if stored, err := files.Read(path); err == nil && !hasKeys(stored, old) {
		a.Warnf("%s lacks a key of %s; unless a rotation has replaced that key, append it there on every node",
			path, o.oldKeyFile)
	}
}
