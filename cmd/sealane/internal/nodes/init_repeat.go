package nodes

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/trust"
)

// isRepeat reports whether an earlier run of init with the same arguments has finished on this host.
func (o *initOptions) isRepeat(p nodePaths, wanted map[string]string, token *trust.Token) bool {
	credentials := p.credentials()
	if p.unfinished() || !exists(credentials.Path(trust.MemberKeyFile)) {
		return false
	}
	have, err := settingsIn(p.settings())
	if err != nil {
		return false
	}
	for key, value := range wanted {
		// The setting join names whichever member accepted the token, so it may differ between runs.
		if have[key] != value && key != "join" {
			return false
		}
	}
	invited := exists(credentials.Path(trust.InvitedFile))
	// Release 0.10 recorded neither the token nor the first start, so judge by the setting join and the data directory.
	if token != nil && !invited {
		return have["join"] != "" && !credentials.Started() && !hasData(have["data-dir"])
	}
	if token != nil {
		// The cluster issues no invitation token for a current member. So a new token for a node that has started means
		// that the node was removed, and that its data is useless: that is not a repeat.
		return p.wasInvitedBy(token) || !credentials.Started()
	}
	// Compare the cluster keys of --keys with the stored ones only if the node has never started. After that, a key
	// rotation may have changed the stored keys.
	if o.keys != "" && !credentials.Started() {
		given, _ := os.ReadFile(filepath.Join(o.keys, trust.ClusterKeysFile))
		stored, _ := os.ReadFile(credentials.Path(trust.ClusterKeysFile))
		if !hasKeys(stored, given) {
			return false
		}
	}
	return !invited && (o.adopt || have["join"] == "")
}

// hasKeys reports whether other has at least one cluster key, and file contains all of them.
func hasKeys(file, other []byte) (found bool) {
	for _, key := range secret.Lines(other) {
		if !bytes.Contains(file, []byte(key)) {
			return false
		}
		found = true
	}
	return found
}

func (p nodePaths) wasInvitedBy(token *trust.Token) bool {
	recorded, _ := os.ReadFile(p.credentials().Path(trust.InvitedFile))
	return string(recorded) == trust.PublicKey(token.Key())
}

// noteInvitation records the public key of the token that the node has redeemed.
func (p nodePaths) noteInvitation(token *trust.Token) error {
	return durable.WriteFile(p.credentials().Path(trust.InvitedFile), []byte(trust.PublicKey(token.Key())), 0o644)
}

// repeat handles a repeated init. It changes nothing, except that a node which has not joined yet redeems a newer
// token.
func (o *initOptions) repeat(ctx context.Context, a *cli.App, p nodePaths, token *trust.Token, r initResult) error {
	r.Unchanged = token == nil || p.wasInvitedBy(token)
	if !r.Unchanged {
		if err := p.takeNewToken(ctx, a, token); err != nil {
			return err
		}
		return o.print(a, r, p, "")
	}
	o.warnOfKeyLeftOut(a, p)
	if a.JSON() {
		return a.PrintRaw(r)
	}
	_, err := fmt.Fprintf(a.Out, "Node %s is set up in %s already, with these settings. Nothing was changed.\n",
		r.Node, r.Config)
	return err
}

func (p nodePaths) takeNewToken(ctx context.Context, a *cli.App, token *trust.Token) error {
	member, err := p.credentials().MemberKey()
	if err != nil {
		return err
	}
	e, address, err := redeem(ctx, a, token, member)
	if err != nil {
		return err
	}
	// Replace the stored shared credentials, because the cluster keys may have been rotated since the first token was
	// redeemed.
	if err := p.credentials().Install(e.Shared, true); err != nil {
		return err
	}
	if err := durable.WriteFile(p.principals(), e.Principals, 0o640); err != nil {
		return err
	}
	if err := p.credentials().SetOutbox(e.Outbox); err != nil {
		return err
	}
	if err := p.joinAt(address); err != nil {
		return err
	}
	if err := p.chownToOwner(); err != nil {
		return err
	}
	return p.noteInvitation(token) // record the token last, so that an interrupted run is not taken for a finished one
}

var joinLine = regexp.MustCompile(`(?m)^join:.*$`)

// joinAt changes the setting join to the given member, since the member that accepted the earlier token may be gone.
// The rest of the settings file is left as the user wrote it.
func (p nodePaths) joinAt(address string) error {
	text, err := os.ReadFile(p.settings())
	if err != nil {
		return err
	}
	text = joinLine.ReplaceAllLiteral(text, fmt.Appendf(nil, "join: %q", address))
	return durable.WriteFile(p.settings(), text, 0o640)
}
