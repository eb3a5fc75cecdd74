// Package fair has the size of a namespace's turn in a shard's log.
//
// All commands of a log entry wait until its last is applied. So the hosts, the relay and the coordinator of control
// operations propose a namespace's bulk work in portions, which lets other namespaces go between.
package fair

import "time"

const (
	// Share is how many messages one namespace may have in a step of a shard's log.
	Share = 32
	// Wait is how long a namespace waits for the log before it gets another share. A distant or slow log therefore
	// does not hold it to one share for each round trip.
	Wait = 50 * time.Millisecond
)
