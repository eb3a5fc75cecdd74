// Package policy is the arithmetic of delivery: when a retry is due, when a generation expires, what may follow an
// UNKNOWN outcome, how long a circuit stays open, what one outcome costs, and how much of a shared limit one lane may
// use. Package shard applies these decisions: it keeps the generations, their retries and the state UNCERTAIN.
//
// Every function depends only on its arguments, so that all replicas decide the same: there is no clock, randomness,
// floating point, I/O or state. Jitter is a hash of message, generation and attempt. The package imports no other
// package of Sealane, and no other package makes these decisions.
//
// A retry's delay stays under its cap for every count up to the integer maximum, and retries stay within the message's
// budget of attempts. Golden vectors in testdata pin the arithmetic.
//
// Start with outcome.go (outcomes and their effects), retry.go (waits) and uncertainty.go (UNKNOWN outcomes).
//
// This package is a part of the engine, and its API may change in any release.
package policy
