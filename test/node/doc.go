// Package node has the tests of whole nodes and clusters. They call the public API, and most of them run on the
// simulated clock, network and disks of test/support/testnode. A test that must look inside a node uses package parts.
//
// Start at api_test.go, which has the harness that most tests share.
package node
