package admission

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/trust"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

const (
	// renewEvery is the longest interval between two checks of whether the node's certificate needs renewal.
	renewEvery = time.Minute
	// authorityNotice is how long before the CA certificate expires a warning is raised. Every client needs a new
	// ca.pem by the expiry.
	authorityNotice = 90 * 24 * time.Hour
	// shareTimeout bounds the call that gives one member new credentials.
	shareTimeout = 5 * time.Second
)

// Keeper maintains the files in credentials-dir. It renews the node's certificate, and installs and distributes new
// cluster keys. The node reloads these files in the same way as files that an operator has edited.
type Keeper struct {
	proc *process.Process
	dir  trust.Dir
	// Peers and Reload are set before Run.
	Peers  *peers.Peers
	Reload func()

	mu           sync.Mutex // held while the files are changed
	fault        atomic.Pointer[peerv1.Fault]
	authorityEnd atomic.Pointer[time.Time]
}

// OpenKeeper returns the Keeper of a node, or nil if the node has no credentials-dir. It first renews the certificate
// if that is due, so that a node can start even though its certificate has expired.
func OpenKeeper(proc *process.Process) (*Keeper, error) {
	if proc.Config.CredentialsDir == "" {
		return nil, nil
	}
	k := &Keeper{proc: proc, dir: trust.Dir(proc.Config.CredentialsDir), Reload: func() {}}
	if err := k.renew(); err != nil {
		return nil, fmt.Errorf("%w: credentials-dir: %w", apierr.ErrConfig, err)
	}
	return k, nil
}

// Run renews the certificate whenever that is due, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for wait.Idle(ctx, nil, min(renewEvery, config.CertificateLife(k.proc.Config)/10)) {
		var fault *peerv1.Fault
		if err := k.renew(); err != nil {
			fault = finding.Fault(finding.FileRefused, "node %s cannot renew its certificate: %v",
				k.proc.Config.NodeID, err)
		}
		k.fault.Store(fault)
	}
}

// Faults returns the warnings about a failed certificate renewal and about the expiry of the CA. The list may contain
// nils. A nil Keeper returns no faults.
func (k *Keeper) Faults() []*peerv1.Fault {
	if k == nil {
		return nil
	}
	return []*peerv1.Fault{k.fault.Load(), authorityFault(*k.authorityEnd.Load())}
}

func authorityFault(end time.Time) *peerv1.Fault {
	left, date := time.Until(end), end.UTC().Format(time.DateOnly)
	switch {
	case left > authorityNotice:
		return nil
	case left > 0:
		return finding.Fault(finding.AuthorityEnding,
			"the cluster's authority ends on %s; clients then need a newer ca.pem", date)
	}
	return finding.Fault(finding.AuthorityEnding,
		"the cluster's authority ended on %s; the nodes have extended it, and clients need the ca.pem of a node", date)
}

func (k *Keeper) renew() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	cfg := k.proc.Config
	renewed, err := k.dir.Renew(config.CertificateHosts(cfg), config.CertificateLife(cfg), time.Now())
	if err != nil {
		return err
	}
	if renewed {
		k.proc.Log.Info("the node's certificate was renewed", "lifetime", config.CertificateLife(cfg))
		k.Reload()
	}
	end, err := k.dir.AuthorityEnd()
	if err == nil {
		k.authorityEnd.Store(&end)
	}
	return err
}

// Install writes the credentials that the control group's leader has sent to credentials-dir, and reloads them.
func (k *Keeper) Install(m *peerv1.ShareCredentialsRequest) error {
	k.mu.Lock()
	err := k.dir.Install(trust.Shared{
		ClusterKeys: m.GetClusterKeys(),
		Trusted:     m.GetTrusted(),
		Authority:   m.GetAuthority(),
	}, m.GetExact())
	k.mu.Unlock()
	if err != nil {
		return err
	}
	defer k.Reload()
	return k.renew()
}

// Introduce distributes a cluster key to every member and returns the key's ID. It generates a new key, unless keyID
// names a key that this node already has.
func (k *Keeper) Introduce(ctx context.Context, keyID string, authority bool) (string, error) {
	shared, err := k.dir.Shared()
	if err != nil {
		return keyID, err
	}
	shared, introduced, err := shared.Rotated(keyID, authority, time.Now())
	if err != nil {
		return keyID, err
	}
	return introduced, k.share(ctx, shared, false)
}

// Retire removes every other cluster key, and every earlier authority, from all members.
func (k *Keeper) Retire(ctx context.Context, keyID string) error {
	shared, err := k.dir.Shared()
	if err != nil {
		return err
	}
	if shared, err = shared.Only(keyID); err != nil {
		return err
	}
	return k.share(ctx, shared, true)
}

// share installs credentials on this node and then sends them directly to the other members. Credentials never enter
// the Raft log, because a backup together with the old key would then reveal the new key.
func (k *Keeper) share(ctx context.Context, s trust.Shared, exact bool) error {
	m := &peerv1.ShareCredentialsRequest{
		ClusterKeys: s.ClusterKeys,
		Trusted:     s.Trusted,
		Authority:   s.Authority,
		Exact:       exact,
	}
	if err := k.Install(m); err != nil {
		return fmt.Errorf("node %s: %w", k.proc.Config.NodeID, err)
	}
	var failures []error
	for _, node := range k.Peers.Others() {
		if err := k.send(ctx, node, m); err != nil {
			failures = append(failures, fmt.Errorf("node %s: %w", node, apierr.PeerError(err)))
		}
	}
	return errors.Join(failures...)
}

func (k *Keeper) send(ctx context.Context, node string, m *peerv1.ShareCredentialsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, config.ScaleTimeout(k.proc.Config, shareTimeout))
	defer cancel()
	_, err := k.Peers.Client(node).ShareCredentials(ctx, m)
	return err
}
