package peer

import (
	"time"

	"github.com/sealane/sealane/replication"
)

// ProtocolVersion is the version of the peer protocol. A node refuses peers with any other version. The thousands give
// the version of the wire format (identities, frames and messages), and the rest is replication.StateVersion. That
// version is included because replicas that apply entries differently would silently diverge.
const ProtocolVersion = 1000 + replication.StateVersion

// Limits of sizes and queues. Their relations are checked by TestLimits.
const (
	maxNodeBytes    = 238
	maxReplicaBytes = 255
	// maxAppendBytes limits the entries of one append, since Raft itself limits only their number. The remaining
	// entries go with the next append. A single larger entry is sent by itself.
	maxAppendBytes = 4 << 20
	// maxFrameBytes limits a frame. It leaves space for headers around the largest log entry of package storage (24
	// MiB), or around maxAppendBytes of smaller entries.
	maxFrameBytes = 25 << 20
	// maxPackedBytes is the size from which no further frame is added to a gRPC message. A message thus exceeds it by
	// at most one frame.
	maxPackedBytes  = 1 << 20
	maxMessageBytes = maxPackedBytes + maxFrameBytes
	maxEntries      = 1024 // Raft's own upper bound of MaxAppendEntries
	maxErrorBytes   = 256

	// Limits of the outbox of one stream. An empty outbox accepts a frame of any size.
	maxQueueFrames = 4096
	maxQueueBytes  = 64 << 20
	// Limits of the inbox of one group. An empty inbox accepts a request of any size.
	maxInboxFrames = 128
	maxInboxBytes  = 32 << 20
	// maxPeers bounds the nodes that Status reports.
	maxPeers = 256

	snapshotChunk = 256 << 10
	// maxSnapshots bounds snapshots under way to one node, so that stalled ones cannot use up the connection's flow
	// control window.
	maxSnapshots = 2

	streamWindow     = 4 << 20
	connectionWindow = 32 << 20
)

// Timeouts and intervals for the default election timeout. The timeouts that must cover a round trip grow with a longer
// election timeout; see Network.scaleTimeout.
const (
	// linger is how long frames that are not urgent (heartbeats and their answers) are held, so that they can share a
	// message with other frames.
	linger = 10 * time.Millisecond
	// beat is the interval at which all groups send their heartbeats. An append that tells a replica nothing new waits
	// for the next beat.
	beat = replication.Beat
	// writePause is how long after Transport.Hurry has announced new entries every append is sent at once, and is not
	// held until the next heartbeats. It is longer than a proposed entry takes to reach the log, so no held append
	// delays that entry.
	writePause = 2 * time.Second

	// controlTimeout is the timeout of heartbeats and leadership transfer requests. It is well below the election
	// timeout, so that one lost message never causes an election. It is above the usual worst fsync, during which a
	// follower's main loop answers nothing.
	controlTimeout = 600 * time.Millisecond
	// The timeout of an append is appendTimeout, plus appendPerMiB for each MiB of the append and of the frames queued
	// before it. The base is short because resending entries that the follower already has is cheap. The allowance by
	// size keeps appends on a slow link from failing for ever.
	appendTimeout = 750 * time.Millisecond
	appendPerMiB  = time.Second
	// An append to an unreachable node waits for a reconnect for as long as the node has been unreachable, but at least
	// reconnectWaitMin and at most reconnectWaitMax. Raft doubles its backoff with each failed append, up to ten
	// seconds, and would keep sleeping when the node is back. Waiting here instead causes few failures, and ends at the
	// moment of the reconnect.
	reconnectWaitMin = time.Second
	reconnectWaitMax = 20 * time.Second
	// interruptLasts is how long after Transport.Interrupt an append to an unreachable node fails at once instead of
	// waiting.
	interruptLasts = time.Second
	// answerTimeout is how long a group waits for the local Raft to answer an incoming request before it turns to the
	// next request. The caller has timed out long before.
	answerTimeout = 10 * time.Second

	// snapshotStall is how long a snapshot transfer may go without sending or receiving a chunk before it is aborted.
	snapshotStall = 10 * time.Second
	// snapshotInstall limits how long the sender waits, after the last byte, for the receiver to install a snapshot.
	snapshotInstall = 10 * time.Minute
	// snapshotBeat is the interval at which the receiver of a snapshot reports its progress.
	snapshotBeat = time.Second

	// A connection is pinged after pingAfter of silence, and closed after silentAfter. The limit is busySilentAfter
	// instead while a snapshot or more than busyBytes of appends is in flight, because the answer to the ping may be
	// delayed by that data.
	pingAfter       = 750 * time.Millisecond
	silentAfter     = 2 * time.Second
	busySilentAfter = 10 * time.Second
	busyBytes       = 1 << 20

	// Timing of connection attempts, each of which resolves the node's address again. A node that comes back is reached
	// within one dialTimeout and one backoff pause.
	dialTimeout    = 800 * time.Millisecond
	reconnectFirst = 25 * time.Millisecond
	reconnectLast  = 400 * time.Millisecond
	// openTimeout limits the wait for the response header of a new stream on an established connection.
	openTimeout = 2 * time.Second
	// refusedPause is the pause before a stream is reopened after one node has refused the other.
	refusedPause = 500 * time.Millisecond
	// brokenPause is the pause before a stream is reopened after any other failure.
	brokenPause = 10 * time.Millisecond

	// Settings of gRPC's own keep-alive. The server's pings detect dead clients. A gRPC client cannot ping more often
	// than every ten seconds, so its pings are only a fallback for link.watch.
	serverPingAfter   = 3 * time.Second
	serverPingTimeout = 3 * time.Second
	clientPingAfter   = 10 * time.Second
)
