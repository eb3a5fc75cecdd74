// Package server runs a Sealane node inside a program.
//
// [Open] starts a node from a [Config], and [Node.Close] stops it. A program calls the node through package client,
// like any other node.
//
// The work is done by the packages under internal, which docs/internals/architecture.md describes. This package only
// wires them together (assemble.go), starts them (node.go) and stops them (stop.go). The tests of whole nodes are in
// test/node.
package server
