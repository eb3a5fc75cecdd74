// Package timerslack lets Linux end the timed waits of this process up to a millisecond late.
//
// While any goroutine runs, the Go runtime's monitor thread wakes every few tens of microseconds, and idle threads nap
// for microseconds between their searches for work. On a lightly loaded node those wake-ups take a fifth of the
// processor time, which no profile shows. With more slack there are far fewer. Network and disk events still wake a
// thread at once, and Go's own timers are already rounded to milliseconds while the process waits for such events.
//
// A thread can set only its own slack, and passes it on to the threads that it starts. The monitor thread runs no Go
// code and starts before main. So a build with cgo sets the slack before the runtime starts, and any other build has
// the runtime make the system call on every thread.
package timerslack
