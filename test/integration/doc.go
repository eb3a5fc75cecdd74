// Package integration runs whole nodes in the test's process, with real Raft, Pebble on disk and loopback connections.
//
// It tests what needs a whole node: that a failing destination stops only its own lane, that a restarted node has
// everything that it acknowledged, and that the receiver gets what the client sent. Start at node_test.go.
package integration
