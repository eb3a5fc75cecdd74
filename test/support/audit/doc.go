// Package audit is the one audit of Sealane's tests. It compares the ledger with a Record of what clients were told and
// what receivers and consumers saw. It uses only the public API, and never looks inside a node. Read record.go first.
//
// Run audits a cluster at rest. A check applies whenever the Record has its evidence:
//
//	File         Evidence     Check
//	audit.go     none         each message is listed once, can be read, and is in the state that is listed
//	message.go   none         generations and attempts are numbered; only throttled attempts in the middle are omitted
//	                          each outcome, and each change of one, has evidence; at rest each attempt has an outcome
//	                          a state agrees with its attempts; no attempt is admitted after expire_at
//	                          an attempt follows only refusals, or unknown attempts that policy or operator let repeat
//	log.go       none         a term has one leader, and terms grow with positions, unless the cluster is Restored
//	             Pauses       nothing is admitted while its destination is paused
//	             Submitted    a submit that began after another's acknowledgement has a later position
//	submits.go   Submitted    an acknowledged message is kept as submitted, at its position; a refused one is not kept
//	                          one key has one message, and every message has a submit
//	             Changes      a cancel or reschedule is in the ledger, and nothing arrives after a cancel
//	requests.go  Requests     every request has an admission, and an admission has at most one request
//	                          payload, event, request hash and sender are those of the admission; nothing arrives early
//	                          side effect and status are what the receiver did; omitted attempts were throttled
//	                          a message that the receiver acted on twice is marked; its webhook ID has one form
//	             Broker       a generation is stored once if it is delivered and otherwise never, where the ledger says
//	order.go     Requests     the messages of an ordering key are accepted and taken in order
//	exports.go   Exporters    each dead letter is exported under one ID, with the same bytes, by admitted attempts
//	counts.go    Derived      the hourly and daily counts equal a recount, and a sample of traced fates is true
//	stream.go    Stream       an acknowledged entry is stored once, intact and in order; a refused one is not stored
//	                          each matching entry has one message, and is handled in the order of its key
//	                          a follower skips nothing, and a mirror equals its stream
//	leases.go    Stream       each call of a handler has its own lease, whose outcome is what the handler did
//	                          leases do not overlap, end early or follow an ack, and a repeat is marked
//
// Message makes those checks of message.go that also hold while a cluster is busy. A Reader checks reads under load: none
// misses an acknowledged write or goes back (reader.go), and concurrent ones are linearizable (register.go).
package audit
