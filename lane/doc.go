// Package lane holds the states of a lane with their legal transitions, and the scheduler that shares a shard between
// lanes.
//
// There are three independent state machines: the gate (ordered by the log), readiness (in memory, one per target) and
// the circuit (persisted, one per target). A lane sends when all three allow it. A closed gate never opens, and a
// circuit leaves OPEN only through a readiness check, never by a timer alone. Fair orders the lanes that can send,
// within a published bound; it exists only in the leader's memory.
//
// The package is pure: no clock, I/O, goroutine, randomness, floating point or map order. It imports only policy, and
// knows nothing of messages: attempts reach the circuit as events, through Heeds.
//
// Start with gate.go, then circuit.go and fair.go. The tests tabulate every state against every event; see
// testdata/circuit.
package lane
