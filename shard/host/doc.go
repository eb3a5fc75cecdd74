// Package host is the runtime of a shard on its leader. It turns the decisions of the shard's log into requests to
// receivers, and reports their outcomes back to the log.
//
// The Host decides what to propose; the state machine in package shard decides what happens. So the Host counts no
// attempts and chooses no retry time. It does not know Raft, Pebble or HTTP either: package server supplies the Log,
// Store and Carrier that ports.go declares.
//
// The central rule is that a request is sent only after its admission has been applied. The admission must be this
// Host's own and at most SendWindow old, and it permits one request. A crash can therefore never hide a request that
// may have arrived. The tests of these rules are listed in docs/internals/invariants.md, under "Admission and sending".
//
// # From a due message to its outcome
//
// One goroutine, the loop, owns the Host's state. Host.turn in loop.go shows the order of its work. A message takes
// these steps:
//
//  1. inbox.go, loop.go: the state machine applies a log entry, and an effect tells the loop that the message has work.
//  2. window_set.go, window.go: the message enters its target's window, which holds the earliest work in memory. The
//     rest of a backlog stays in the due index until the window is refilled.
//  3. obstacle.go: the loop checks the lane's gate and limits, and the target's circuit. A target that can send
//     joins the fair schedule. Any other is parked until an event pokes it or its time in wake.go comes.
//  4. trial.go: on its turn, the target chooses a message. That is the earliest one, except in and after an outage.
//  5. claims.go: the loop claims the message. It reserves a connection (connect.go, dialer.go), renders the request,
//     and takes permits and a rate token. A claim can still be released at no cost to the message.
//  6. admit.go: the admissions of all new claims are proposed as one vector.
//  7. send.go: the effect of the applied admission hands the claim to a sender goroutine. The send gate checks the term
//     and the send window once more, right before the first byte.
//  8. settle.go: the outcome is proposed until the log gives a verdict, even if this process has stopped leading. If
//     the state machine schedules a retry, the message starts again at step 1.
//
// Two shortcuts each save a log entry by claiming ahead: submit.go proposes an admission together with its new message,
// and successor.go together with the outcome of the previous message of its ordering key.
//
// A busy lane can commit attempts early (early.go, recall.go). Those take their connections between steps 6 and 7.
//
// # The other files
//
//	host.go, options.go, ports.go    the API, the limits, and the interfaces that the Host needs
//	lanes.go                         the lanes and targets in memory
//	recover.go                       what a new leader does about the attempts that earlier leaders left open
//	drain.go                         stopping admissions before a node stops or a replica is removed
//	restart.go                       how the loop starts again after a bug
//	probes.go                        what package probe needs to ask a receiver whether an UNKNOWN attempt arrived
//	health.go                        health checks before a trial
//	blocked.go, identity.go          targets that no retry can reach, and resources that were replaced
//	credentials.go                   sending older messages with a newer version's credentials
//	export.go                        how the export of a dead letter differs from a delivery
//	payloads.go, shares.go           limits on payload memory and on a namespace's admissions
//	busy.go, time_limit.go           saving dials while the log is slow, and timers for requests that begin together
//	timers.go                        expiry, and moving the shard clock
//	clock_reset.go                   following a shard clock that was set back
//	propose.go, status.go            proposals that are answered on the loop; why a lane is not sending
//
// Four packages below this one see nothing of the Host's state: stamp gives the time for log entries, trim enforces
// retention, probe resolves UNKNOWN attempts, and pace spaces requests.
//
// # Terms
//
// Beside the terms of docs/internals/glossary.md, the package uses these:
//
//	target     one place that a lane sends to, with its own circuit
//	job, item  a generation to deliver or a dead letter to export; a job that is in memory
//	permit     one unit of a limit on requests in flight
//	vector     commands that are proposed together
//	verdict    the log's result for a command, whether it took effect or was rejected
//	poke       to mark a target, so that the loop checks again whether it can send
//	trial      the one request that a half-open circuit allows
//	mono time  a reading of this process's monotonic clock, as a time.Duration
//	stamp      the current time for the shard clock, as a policy.Time; due times and deadlines are compared with it
//
// # Concurrency
//
// Each request, dial, health check and probe runs on a goroutine outside the loop. Their number is bounded, and they
// return once Close cancels their contexts. These goroutines, Effects and the Log's callbacks reach the loop only
// through the inbox, which never blocks, so the goroutine that applies the log never waits for the Host.
//
// The Host itself keeps the lanes, targets and claims. Its components windowSet, dialer, settler and timers own the
// rest of the state. Beside the targets and claims that they are given, they see only loopState (the time and the
// term), the ports and a few callbacks. They, the trimmer and the probe scheduler run on the loop, without locks.
package host
