package nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/trust"
)

// keptFile reads a file from the directory of --keys. It returns nil without that flag, or if an optional file is
// missing; only the cluster keys are required.
func (o *initOptions) keptFile(name string) ([]byte, error) {
	if o.keys == "" {
		return nil, nil
	}
	content, err := files.Read(filepath.Join(o.keys, name))
	if errors.Is(err, fs.ErrNotExist) && name != trust.ClusterKeysFile {
		return nil, nil
	}
	if err != nil {
		return nil, cli.Usagef("keys: %w", err)
	}
	return content, nil
}

// sharesPrincipals reports whether an adopted node takes its principals file from --keys, as every adopted node after
// the first does.
func (o *initOptions) sharesPrincipals() bool {
	return o.adopt && o.keys != "" && exists(filepath.Join(o.keys, devPrincipals))
}

// bootstrap generates the credentials of a node that has no token. It also returns the administrator's API key, if it
// has generated one.
func (o *initOptions) bootstrap(
	ctx context.Context, a *cli.App, p nodePaths, settings map[string]string,
) (e trust.Enrollment, apiKey string, err error) {
	clusterKeys, badKeys := o.keptFile(trust.ClusterKeysFile)
	authority, badAuthority := o.keptFile(trust.AuthorityFile)
	principals, badPrincipals := o.keptFile(devPrincipals)
	if err := cmp.Or(badKeys, badAuthority, badPrincipals); err != nil {
		return e, "", err
	}
	if principals != nil {
		if _, err := access.Load(filepath.Join(o.keys, devPrincipals)); err != nil {
			return e, "", cli.Usagef("keys: %s: %w", devPrincipals, err)
		}
	}
	if e.Outbox, err = trust.Dir(o.keys).Outbox(); err != nil {
		return e, "", cli.Usagef("keys: %w", err)
	}
	if o.adopt {
		e.Shared, err = o.adoptKeys(ctx, a, p, settings["data-dir"], settings["node-id"], clusterKeys, authority)
		if err != nil {
			return e, "", err
		}
	} else {
		if e.Shared, err = trust.NewShared(clusterKeys, authority, a.Now()); err != nil {
			return e, "", cli.Usagef("keys: %w", err)
		}
	}
	if o.sharesPrincipals() {
		e.Principals = principals
		return e, "", nil
	}
	key := access.NewKey()
	if principals == nil {
		const heading = `# Who may call, beside the keys of "sealane api-key create". ` +
			`Keep this file the same on all nodes.`
		e.Principals = []byte(heading + "\nprincipals:\n" + administrator("admin", key))
		return e, key.Text, nil
	}
	// The API keys in the kept principals file may be lost or revoked, so a restored cluster gets a new key too.
	e.Principals, err = withPrincipal(principals, administrator("admin-after-restore-"+key.ID, key))
	return e, key.Text, err
}

// administrator returns a YAML list with one principal, which has every role.
func administrator(name string, key access.Key) string {
	const text = "  - name: %s\n    roles: [%s]\n    keys: [{id: %q, sha256: %q}]\n"
	return fmt.Sprintf(text, name, strings.Join(access.RoleNames(), ", "), key.ID, key.SHA256)
}

// withPrincipal appends a YAML list of principals to a valid principals file, whichever spellings the file uses.
func withPrincipal(file []byte, list string) ([]byte, error) {
	doc, err := input.Document(strings.NewReader(string(file)), len(file))
	if err != nil {
		return nil, cli.Usagef("keys: %s: %w", devPrincipals, err)
	}
	var added yaml.Node
	if err := yaml.Unmarshal([]byte(list), &added); err != nil {
		return nil, err
	}
	principals := added.Content[0]
	for key, value := range input.Pairs(doc) {
		if input.Fold(key.Value) == "principals" {
			kept := *value // a single principal may stand in place of the list
			*value = yaml.Node{Kind: yaml.SequenceNode, Content: append(input.Items(&kept), principals.Content...)}
			return yaml.Marshal(doc)
		}
	}
	doc.Content = append(doc.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: "principals"}, principals)
	return yaml.Marshal(doc)
}
