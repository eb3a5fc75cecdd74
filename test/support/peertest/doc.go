// Package peertest is an in-memory network for tests and simulations. It has listeners and connections by address, and
// can partition hosts, block one direction or add delay. It works both on real time and under testing/synctest. Like
// TCP, it neither loses nor reorders bytes while a connection lasts: bytes that were blocked arrive when the network
// heals. FreeAddress is for tests on the real loopback interface.
//
// It wraps package simnet, the network on which whole nodes are simulated, and imports no other Sealane package. Start
// reading at Net.
package peertest
