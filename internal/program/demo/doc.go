// Package demo runs a scripted demonstration in under half a minute. One node shows deliveries, a retry, a dead letter
// with its export, an uncertain message that an operator resolves, a circuit that opens and recovers, a stream, and a
// kill under load. Then two nodes join, a leader is killed, and a follower answers behind a read barrier. An audit of
// all of it comes last.
//
// Each node is a child process of the same binary with a temporary data directory, so that it can be killed. The
// receiver is a sink in this process, which appends each request to a file before it responds. Every result that the
// demo reports is read back from the node or from that file.
//
// The demo uses only the public API. Every wait has a time limit, and there are no artificial pauses. It fails if the
// audit fails. The audit checks that no acknowledged message is lost, every message is in exactly one state, every
// request that the receiver saw has its own admitted attempt, and every repetition was permitted.
//
// demo.go has the order of the scenes, and audit.go the audit.
package demo
