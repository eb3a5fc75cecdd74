package peer

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sealane/sealane/internal/contract/cause"
	"github.com/sealane/sealane/replication"
)

// Errors of calls to another replica. Raft treats each of them as a missing response. An error leaves open whether the
// other replica handled the request, unless its comment says otherwise.
var (
	// ErrOptions: an option is missing or out of range; the text names it.
	ErrOptions = errors.New("peer: bad option")
	// ErrClosed: the network or the group's transport was closed.
	ErrClosed = errors.New("peer: closed")
	// ErrAttached: the group already has a transport. Close the old transport first.
	ErrAttached = errors.New("peer: group is attached already")
	// ErrUnreachable: there is no connection to the node, or it broke before the answer came. Retry.
	ErrUnreachable = errors.New("peer: node cannot be reached")
	// ErrTimeout: no answer came in time. An answer that comes later is dropped.
	ErrTimeout = errors.New("peer: no answer in time")
	// ErrQueueFull: the send queue to the node is full, and the request was not sent.
	ErrQueueFull = errors.New("peer: queue to the node is full")
	// ErrBusy: the group on the other node has too many requests waiting, and did not take this request.
	ErrBusy = errors.New("peer: group does not keep up")
	// ErrUnknownGroup: the node has no replica of the group, or has not opened it yet.
	ErrUnknownGroup = errors.New("peer: node has no such group")
	// ErrOtherReplica: the node is reachable, but has another data directory than the replica that was called. Nothing
	// was delivered.
	ErrOtherReplica = errors.New("peer: node has another replica")
	// ErrMalformed: a peer sent bytes that this version cannot decode, or that exceed a limit. If the framing is at
	// fault, the stream is closed.
	ErrMalformed = errors.New("peer: malformed message")
	// ErrTooLarge: a message is above a limit and was not sent; the text names both sizes.
	ErrTooLarge = errors.New("peer: message is too large")
	// ErrRemote: the other side's Raft answered with an error, given as text.
	ErrRemote = errors.New("peer: replica answered")
	// ErrInterrupted: Transport.Interrupt ended the wait for a node that cannot be reached.
	ErrInterrupted = errors.New("peer: interrupted")
	// ErrStalled: a snapshot made no progress for too long. It can be sent again from the start.
	ErrStalled = errors.New("peer: snapshot makes no progress")

	// ErrVersion: the other side speaks another version of the protocol; the text names both.
	ErrVersion = errors.New("peer: other protocol version")
	// ErrIncarnation: the other side belongs to another cluster.
	ErrIncarnation = errors.New("peer: node of another cluster")
	// ErrIdentity: the other side is not who it should be: another node answers at this address, a node has this node's
	// id, or a replica id does not belong to its node. Check addresses and node ids.
	ErrIdentity = errors.New("peer: unexpected identity")
	// ErrIntercepted: a fault that a simulation injected.
	ErrIntercepted = errors.New("peer: injected fault")
)

// code is the first byte of an answer's body. It is codeOK, or says which error occurred.
type code byte

const (
	codeOK code = iota
	codeRemote
	codeBusy
	codeUnknownGroup
	codeOtherReplica
	codeMalformed
	codeClosed
	codeNoRoom
)

var codeErrors = map[code]error{
	codeRemote:       ErrRemote,
	codeUnknownGroup: ErrUnknownGroup,
	codeOtherReplica: ErrOtherReplica,
	codeMalformed:    ErrMalformed,
	codeClosed:       ErrClosed,
	codeBusy:         fmt.Errorf("%w: %w", ErrBusy, replication.ErrReplicaBusy),
	codeNoRoom:       cause.Mark(ErrRemote, cause.NoRoom),
}

// preVoteGrantText must never appear in an error that reaches Raft. Raft takes such an error to come from an old peer
// without pre-vote support, and counts the pre-vote as granted. All Sealane nodes support pre-vote.
const preVoteGrantText = "unexpected command"

// sanitizeError shortens the text of an error to about maxErrorBytes and replaces preVoteGrantText in it.
func sanitizeError(text string) string {
	if len(text) > maxErrorBytes {
		text = strings.ToValidUTF8(text[:maxErrorBytes], "")
	}
	return strings.ReplaceAll(text, preVoteGrantText, "unsupported request")
}
