// Package fair defines the limits that share a shard's log fairly among namespaces.
//
// Every command of a log entry waits until the entry's last command is applied, so a large batch of one namespace
// delays all others. A shard's Host, the relay of push subscriptions and the coordinator of control operations
// therefore propose a namespace's bulk work in small portions, between which other namespaces get their turn.
package fair

import "time"

const (
	// Share is the size of a portion: how many messages of bulk work one namespace may propose at a time.
	Share = 32
	// Wait is the longest that a namespace waits for its last portion to be applied before it may propose the next.
	// Otherwise a distant or slow log would limit it to one Share per round trip.
	Wait = 50 * time.Millisecond
)
