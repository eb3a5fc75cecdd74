// Package group runs this node's replicas and proposes to any Raft group, wherever its leader is. It never repeats a
// proposal that may have been accepted. Start with set.go, then ref.go and replica.go.
package group
