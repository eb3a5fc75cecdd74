package lockout

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/files"
)

// Options are the flags that `cluster lock-out` and `cluster recover-access` share.
type Options struct {
	keyFile, reason string
	keep            []string
}

// Register adds the flags to a command.
func (o *Options) Register(a *cli.App, c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.keyFile, "new-key", "", "file to create for your new API key; required")
	f.StringVar(&o.reason, "reason", "", "reason to record in the audit trail, up to 256 bytes; required")
	f.StringSliceVar(&o.keep, "keep", nil, "IDs of keys that are not to be revoked")
	a.ListFromFile(c, "keep", &o.keep, cli.IDKind{Name: "the ID of a key to keep", Valid: access.IsKeyID})
}

func (o *Options) check(a *cli.App) error {
	if o.keyFile == "" {
		return cli.Usagef("new-key is missing: a file to create for your new API key")
	}
	for _, id := range o.keep {
		if !access.IsKeyID(id) {
			return cli.Usagef("keep must have IDs of keys: the 10 hex digits that follow slk_")
		}
	}
	if err := a.CheckTimeout(); err != nil {
		return err
	}
	return cli.CheckReason(o.reason)
}

// checkKeep refuses a --keep ID that names no API key. The ID is most likely misspelt, and the intended key would be
// revoked.
func (o *Options) checkKeep(all []*sealanev1.ApiKey) error {
	for _, id := range o.keep {
		if keyWithID(all, id) == nil {
			return &cli.UsageError{Err: fmt.Errorf("keep has %s, and no key has that ID", id),
				Try: "`sealane api-key list --all-namespaces` shows the keys"}
		}
	}
	return nil
}

// adminPrefix begins the names of the API keys that a lock-out or a recovery creates.
const adminPrefix = "admin-after-"

// newKey is the API key that replaces the operator's key.
type newKey struct {
	access.Key
	// name is the key's name in the cluster. It shows whether a key found in the file comes from an earlier run of this
	// same lock-out or recovery, or from a different one.
	name string
	file string // empty for a key from standard input
	// saved means that the API key has already been written to file.
	saved bool
}

// idOf returns the ID of an API key, or "".
func idOf(key string) string {
	if !access.IsKey(key) {
		return ""
	}
	return strings.Split(key, "_")[1]
}

// readOrMakeKey returns the API key that an earlier run has saved in file, or else generates a key. occasion becomes
// part of the key's name.
func readOrMakeKey(file, occasion string) (*newKey, error) {
	k := &newKey{Key: access.NewKey(), file: file}
	content, err := files.Read(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Usagef("new-key: %s: %w", file, cli.Cause(err))
	}
	if _, err := os.Stat(filepath.Dir(file)); err != nil {
		return nil, cli.Usagef("new-key: %s: %w", filepath.Dir(file), cli.Cause(err))
	}
	if text := strings.TrimSpace(string(content)); text != "" {
		if !access.IsKey(text) {
			return nil, cli.Usagef("new-key: %s exists, and holds no API key; name a new file", file)
		}
		k.Key = keyOf(text)
		k.saved = true
	}
	k.setName(occasion)
	return k, nil
}

// readKey returns the API key on standard input. That is for a container, from which no file can be fetched.
func readKey(in io.Reader, occasion string) (*newKey, error) {
	content, err := io.ReadAll(io.LimitReader(in, 1<<10))
	if err != nil {
		return nil, cli.Usagef("new-key: standard input: %w", err)
	}
	text := strings.TrimSpace(string(content))
	if !access.IsKey(text) {
		return nil, &cli.UsageError{Err: errors.New("new-key: standard input holds no API key"),
			Try: "`sealane api-key new FILE` generates one; `kubectl exec` passes it on only with -i"}
	}
	k := &newKey{Key: keyOf(text), saved: true}
	k.setName(occasion)
	return k, nil
}

func keyOf(text string) access.Key {
	sum := sha256.Sum256([]byte(text))
	return access.Key{ID: idOf(text), Text: text, SHA256: hex.EncodeToString(sum[:])}
}

func (k *newKey) setName(occasion string) {
	k.name = fmt.Sprintf("%s%.40s-%s", adminPrefix, strings.ToLower(occasion), k.ID)
}

// in returns target with its API key replaced by this key.
func (k *newKey) in(target cli.Context) cli.Context {
	target.APIKey = k.Text
	return target
}

// works reports whether the cluster already accepts the API key, because an earlier run has registered it.
func (k *newKey) works(ctx context.Context, a *cli.App, target cli.Context) (bool, error) {
	if !k.saved {
		return false, nil
	}
	err := a.DialTarget(k.in(target), func(c *client.Client) error {
		caller, err := a.Invoke(ctx, c.Query().GetCaller, &sealanev1.GetCallerRequest{})
		if err == nil && caller.GetName() != k.name+"#"+k.ID {
			return k.usedElsewhere()
		}
		return err
	})
	if status.Code(err) == codes.Unauthenticated {
		return false, nil
	}
	return err == nil, err
}

// checkUnused refuses an API key that exists in the cluster, unless an earlier run of this command created it and it is
// still active. Otherwise the file could hold the very key that must be revoked.
func (k *newKey) checkUnused(all []*sealanev1.ApiKey) error {
	for _, other := range all {
		if other.GetId() == k.ID && (other.GetName() != k.name || !other.GetActive()) {
			return k.usedElsewhere()
		}
	}
	return nil
}

func (k *newKey) usedElsewhere() error {
	return cli.Usagef("new-key: %s holds a key that was made for something else, or is revoked; name a new file",
		cmp.Or(k.file, "standard input"))
}

// create saves the API key to its file, and then registers it with the caller's roles. A key cannot outlive the key
// that creates it, so the expiry is copied from callerKey, which may be nil.
func (k *newKey) create(
	ctx context.Context, a *cli.App, c *client.Client, callerKey *sealanev1.ApiKey, reason string,
) error {
	caller, err := a.Invoke(ctx, c.Query().GetCaller, &sealanev1.GetCallerRequest{})
	if err != nil {
		return err
	}
	if caller.GetName() == access.LocalName {
		return &cli.UsageError{Err: errors.New("this node has no auth-config, so it has no keys to end"),
			Try: "run `sealane cluster remove NODE --gone --reason TEXT`, and then rotate the cluster key"}
	}
	if k.file != "" {
		if err := durable.WriteFile(k.file, []byte(k.Text+"\n"), 0o600); err != nil {
			return cli.Usagef("new-key: %s: %w", k.file, cli.Cause(err))
		}
	}
	_, err = a.Invoke(ctx, c.Access().CreateApiKey, &sealanev1.CreateApiKeyRequest{
		Id:        k.ID,
		Sha256:    k.SHA256,
		Name:      k.name,
		Roles:     caller.GetRoles(),
		ExpiresAt: callerKey.GetExpiresAt(),
		Reason:    reason,
	})
	return err
}

// replaceInContexts puts the new API key into the saved CLI contexts whose keys are about to be revoked. A failure is
// only a warning, because the new key is safe in its file.
func (k *newKey) replaceInContexts(a *cli.App, ends func(id string) bool) {
	contexts, err := a.Contexts()
	changed := false
	for name, c := range contexts.All {
		if ends(idOf(c.APIKey)) {
			contexts.All[name] = k.in(c)
			changed = true
		}
	}
	if changed {
		err = a.SaveContexts(contexts)
	}
	if err != nil {
		a.PrintWarnings("contexts", []string{"they keep their old keys: " + err.Error()})
	}
}
