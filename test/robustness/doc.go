// Package robustness runs nodes as real processes, kills, pauses and partitions them, injects disk and clock faults,
// and audits the result.
//
// A receiver in the test process records every request before it answers. A seed decides whether it answers with
// success, with an error, late, twice or not at all. A load records which submits were acknowledged. Probes write to
// every shard at short intervals, to measure when a shard accepts no writes or sends nothing. Readers and registers
// read throughout.
//
// Afterwards the audit compares the ledger with both sides: nothing acknowledged is lost, every request has an
// admission, an attempt makes at most one request, and a further attempt is made only where the ledger permits it.
// Porcupine checks the registers' histories for linearizability. docs/internals/invariants.md lists the invariants that
// each test checks.
//
// Each node runs in its own network namespace if the machine permits it (Linux, root). Otherwise the nodes use
// loopback, and the fault build (internal/base/fault) simulates partitions. The test prints which mode it uses.
//
// The package never looks inside a node. It uses only the public API, the receiver and the file system. The fault build
// is the same program with fault injection added; TestReleaseHasNoFaults checks that a release build has none.
//
// Where to start:
//   - kill_test.go kills a single node, and replay_test.go kills one while it replays dead letters.
//   - chaos_test.go runs a cluster under every fault, with the schedule in nemesis.go.
//   - planned_test.go and unplanned_test.go measure scenarios against their goals.
//   - health_test.go and firewall_linux_test.go break a node in part, and measure how fast a leader is replaced.
//   - stream_test.go kills leaders and consumers under the load of test/support/streamload.
//   - planted_test.go plants a bug in every node, and replaces them by nodes without it.
//   - audit.go hands the evidence to test/support/audit, which has the final checks.
package robustness
