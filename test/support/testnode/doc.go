// Package testnode is the one way in which tests start whole nodes in their own process.
//
// Simulate runs a test on fake time and a network in memory. A pause then costs no real time, and a starved machine
// causes no election and no timeout. The nodes are complete: Raft, Pebble, the peer transport, the listeners and the
// HTTP adapter are those of production.
//
// OnSockets starts the same nodes on the wall clock and on loopback. It is for tests whose other side cannot be
// simulated, such as a browser or a library that dials by itself. Tests of processes use test/support/realnode.
//
// Start with t.go, then machine.go and cluster.go. init.go and credentials.go add TLS and authentication.
package testnode
