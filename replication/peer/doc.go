// Package peer carries Raft's messages between the nodes of a cluster: one gRPC server on the peer port, one gRPC
// connection to each other node, and on it the frames of every group. Other services are registered on the same server
// and called over the same connection.
//
// The package makes no decisions, and knows nothing of terms, leaders or state. It delivers each frame at most once,
// in order within a stream, or fails the call. It never responds in Raft's place: if an append succeeded, the Raft of
// the intended replica responded to it after the call was made.
//
// Terms:
//   - A link is the outgoing connection to one node. It has a control stream for heartbeats and votes, and a data
//     stream for appends. Each snapshot gets a stream of its own.
//   - A session is one period in which a control or data stream is open to one process.
//   - A frame is one request or answer of one group. Several frames are packed into one gRPC message.
//   - A beat is a moment at which all leaders on a node send their heartbeats (see replication.Beat).
//
// Invariants:
//
//   - A frame for replica n2@x never reaches the Raft of a process whose replica ID is n2@y. The sender checks the ID
//     that the other side gave when the stream was opened, and the receiver checks the target in each frame.
//   - Options.Authorize sees every call of either direction before any byte of it is sent or handled.
//   - Heartbeats take Raft's main loop like any other append (hashicorp/raft#695).
//   - A slow group blocks neither the receiving goroutine nor any other group. Requests that overflow its inbox are
//     answered with an error and counted.
//   - Every call returns: when it is answered, when the connection breaks, when it times out, or on Close. A late
//     answer changes nothing.
//   - No error that reaches Raft contains preVoteGrantText, which Raft would count as a granted pre-vote.
//   - Queues, frames and messages are bounded in bytes and number; see limits.go.
//
// Each link runs a goroutine that watches for silence, and a sender and a receiver for each of its two streams. Each
// incoming stream has a receiver (gRPC's own goroutine) and a sender. Each attached group has a goroutine that hands
// requests to Raft. Network.Close ends all these goroutines and waits for them, and Transport.Close ends that of one
// group.
//
// Start reading at Network (network.go). Then read transport.go for outgoing calls and serve.go for incoming calls.
// frame.go, message.go and identity.go define the wire format. early.go lets several appends be in flight at once.
package peer
