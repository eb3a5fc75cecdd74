package replication

import (
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

// A replica id is the node id, replicaSeparator, and storeDigits lower-case hex digits of the store id.
const (
	replicaSeparator    = "@"
	storeDigits         = 16
	maxReplicaNodeBytes = maxNodeIDBytes - len(replicaSeparator) - storeDigits
)

// ReplicaID names a node together with its data directory: the node ID, '@' and the first 8 bytes of the store ID in
// hex. A node that lost its directory thus comes back as a different replica, and does not inherit the old replica's
// right to vote. node must be valid for Options.NodeID.
func ReplicaID(node string, store [16]byte) string {
	return node + replicaSeparator + hex.EncodeToString(store[:storeDigits/2])
}

// SplitReplicaID splits a replica ID into the node ID and the hex digits of the store ID. ok is false if id is not a
// possible result of ReplicaID.
func SplitReplicaID(id string) (node, store string, ok bool) {
	node, store, found := strings.Cut(id, replicaSeparator)
	if !found || !validNode(node) || len(store) != storeDigits || strings.Trim(store, "0123456789abcdef") != "" {
		return "", "", false
	}
	return node, store, true
}

func validNode(node string) bool {
	return len(node) >= 1 && len(node) <= maxReplicaNodeBytes && utf8.ValidString(node) &&
		!strings.Contains(node, replicaSeparator)
}
