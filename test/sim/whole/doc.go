// Package whole simulates complete nodes in one process, on fake time: Raft, Pebble, the peer transport, the listeners
// and the client, with scripted receivers. A seed decides the load, the faults and their times. The runtime still
// schedules the goroutines, so runs are checked against invariants, and a seed is repeated several times.
//
// The checks never look inside a node. They compare what callers were told, what receivers saw, and what the ledger
// says.
//
// whole_test.go lists the kinds of runs, run.go is one run, nemesis.go has the faults, and audit.go hands the
// evidence to test/support/audit.
// desk.go adds the work of a support team, in a namespace with an audit of its own.
// calendar.go adds a customer whose events have times and versions, likewise.
// distance.go adds round trips and slow syncs.
// archive.go restores the log archive to many points, and audits each.
// Every node has a finite volume; space.go is the run that tries to fill it.
package whole
