// Package model says what every customer of Sealane gets, after any history. It is the manual written as a program, and
// the tests in package driver hold real nodes against it.
//
// The model has no shards, offsets or log, imports nothing of the product, and is written from the manual alone. Do not
// change it to match what the nodes do. If the manual is silent, decide what a user would expect, and add the sentence.
//
// A [World] takes four kinds of input:
//
//   - [World.Do] takes a [Step], which is something that a user does or that happens, and says if it is refused.
//   - [World.Advance] lets time pass.
//   - [World.Arrive] judges a request that a receiver or a worker got. [World.Owed] lists those that must still come.
//   - [World.Facts] says what the screens show, and [World.Lists] judges their lists of messages.
//
// Where timing decides, the model allows several results, and goes on from the one that the screens show.
//
// Read world.go first, and then the files in the order of an event's life:
//
//	steps.go       who may do what
//	customers.go   the platform, and its customers from sign-up to deletion
//	targets.go     endpoints, destinations and workers
//	stopping.go    how they are switched off, paused, closed and deleted
//	publishing.go  who gets an event, and in which version
//	outbox.go      events that come through the outbox
//	sending.go     what may be sent when, and what each answer does
//	resending.go   replay, recover, seek and verdicts
//	removing.go    cancellation, withdrawal, purge and erasure
//	time.go        lifetimes and retention
//	machines.go    kills and upgrades
//	restoring.go   backups, restores, and the changes that they undo
//	screens.go     what get, list, trace and usage show
//
// A call of w.Departs stands for a known fault of the product. To learn what is right, read it as false.
package model
