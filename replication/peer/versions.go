package peer

import (
	"encoding/binary"
	"fmt"

	"github.com/sealane/sealane/internal/contract/cause"
)

// ApplyVersions says which versions of the rules for applying the log a process supports and requires. The first
// release announces none.
type ApplyVersions struct {
	Supported uint32 // the highest apply version that the process's binary supports
	Required  uint32 // the apply version that its peers must support; zero until its cluster has been upgraded
	// Floor is the apply version that its peers must support in any case. It is not announced, because a peer marks its
	// data directory with Required, and could then not go back to its release.
	Floor uint32
}

// applyVersionsKey is the gRPC metadata key of ApplyVersions. They are not part of the encoded identity, because the
// first release refuses an identity with extra bytes.
const applyVersionsKey = "sealane-apply-bin"

func (v ApplyVersions) encode() string {
	return string(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, v.Supported), v.Required))
}

// decodeApplyVersions ignores trailing bytes, so that later releases can announce more.
func decodeApplyVersions(values []string) (ApplyVersions, error) {
	if len(values) == 0 {
		return ApplyVersions{}, nil
	}
	if len(values) > 1 || len(values[0]) < 8 {
		return ApplyVersions{}, fmt.Errorf("%w: apply versions", ErrMalformed)
	}
	b := []byte(values[0][:8])
	return ApplyVersions{Supported: binary.BigEndian.Uint32(b), Required: binary.BigEndian.Uint32(b[4:])}, nil
}

// checkApplyVersions refuses a peer that cannot apply this node's log. It guards both directions of a connection, so
// the older side needs no check of its own.
func (n *Network) checkApplyVersions(p Peer) error {
	own := n.opts.ApplyVersions()
	if p.Apply.Supported < own.Required {
		return fmt.Errorf(
			"%w: the cluster is at apply version %d, which the binary of node %s does not support; upgrade that node",
			ErrVersion, own.Required, p.Node)
	}
	if p.Apply.Supported < own.Floor {
		err := fmt.Errorf("%w: node %s runs a release before 0.%d, and node %s works only beside 0.%[3]d or later; "+
			"upgrade to one release after the other, or stop all nodes and start them all with the new binary",
			ErrVersion, p.Node, own.Floor, n.opts.Node)
		return cause.Mark(err, cause.TooOld)
	}
	return nil
}
