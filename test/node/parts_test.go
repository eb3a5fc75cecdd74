package node

import (
	"github.com/sealane/sealane/internal/parts"
	"github.com/sealane/sealane/server"
)

// partsOf returns the components of a node. parts.Of accepts any value; this function lets the compiler check the type.
func partsOf(n *server.Node) parts.Node {
	return parts.Of(n)
}
