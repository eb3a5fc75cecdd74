// Package lane holds the rules of lanes and their circuit breakers, and the scheduler that shares a shard between
// lanes. A lane is a destination's queue of messages in one shard. Package shard stores it, and package shard/host
// sends its messages.
//
// There are three independent state machines: the gate (one per lane, changed through the log), readiness (one per
// target, in memory) and the circuit (one per target, stored). A lane sends when all three allow it. No event opens a
// closed gate; only package shard does, when a deleted destination's name is used again. Unless it is reset, a
// destination's circuit leaves OPEN only through a readiness check, never by a timer alone. A consumer group's circuit
// follows other rules; see group.go. Health tracks how long a lane has been failing, and decides when to disable it.
// Fair orders the lanes that can send, and bounds how long each waits; it exists only in the leader's memory.
//
// The package is pure: no clock, I/O, goroutine, randomness, floating point or map order. It imports only policy, and
// knows nothing of messages. The caller turns an attempt's outcome into a CircuitEvent, checks with CircuitState.Heeds
// that the event still applies, and passes it to CircuitState.On.
//
// Start with gate.go, then circuit.go and fair.go. The tests tabulate every state against every event; see
// testdata/circuit.
//
// This package is a part of the engine, and its API may change in any release.
package lane
