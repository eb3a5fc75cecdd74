package upgrade

import (
	"context"
	"fmt"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/replication/peer"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Mark stores an apply version in this node's data directory, so that binaries which do not support that version refuse
// to open it.
func (u *Upgrader) Mark(version uint32) error { return u.store.MarkFormat(version) }

func (u *Upgrader) markMember(ctx context.Context, n *catalog.Node, version rules.Version) error {
	if n.Replica == u.proc.Replica {
		return u.Mark(uint32(version))
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	resp, err := u.peers.Client(n.ID).MarkFormat(ctx, &peerv1.MarkFormatRequest{Version: uint32(version)})
	if err != nil {
		return apierr.PeerError(err)
	}
	if resp.GetReplica() != n.Replica {
		return fmt.Errorf("%w: it runs with another data directory", apierr.ErrPeer)
	}
	return nil
}

// CheckJoin refuses a new node whose binary does not support the apply version that this node has begun to upgrade to.
// An existing member with such a binary may still register: its data directory is not marked with the new version yet,
// so the upgrade waits for it.
func (u *Upgrader) CheckJoin(from peer.Peer) error {
	marked := u.store.Identity().FormatVersion
	if from.Apply.Supported >= marked {
		return nil
	}
	known, _, err := catalog.GetNode(u.groups.ControlState(), from.Node)
	if err != nil || known.Replica == from.Replica {
		return err
	}
	return fmt.Errorf("%w: the cluster is moving to apply version %d, which the binary of node %s does not support",
		catalog.ErrUpgradeRequired, marked, from.Node)
}
