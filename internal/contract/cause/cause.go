// Package cause carries the reason why another node has failed or refused a call, in the cases where the calling node
// must act on that reason.
//
// An error is marked with its cause where it arises. The cause crosses the network as a code, beside the error's text.
// No code may base a decision on the text of another node's error.
package cause

import (
	"errors"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Code names a cause on the wire. A node treats a code that it does not know like Other.
type Code string

const (
	Other        Code = "OTHER"
	OtherCluster Code = "OTHER_CLUSTER" // Cause.IDs holds the IDs of both clusters, in hexadecimal
	Outdated     Code = "OUTDATED"      // Cause.IDs names a replica that runs on an older copy of its directory
	NoRoom       Code = "NO_ROOM"       // a replica refuses Raft log entries for now
	Damaged      Code = "DAMAGED"       // a replica has found a damaged file
	Refilling    Code = "REFILLING"     // a replica has set damaged files aside, and the others are refilling it
	EntryFailed  Code = "ENTRY_FAILED"  // a replica has stopped at a log entry that it cannot apply
	NotMember    Code = "NOT_MEMBER"    // the other end has a cluster key, and has not proved a membership
	Undecided    Code = "UNDECIDED"     // a member knows no invitation for the caller, but its own state may be behind
	NoCommonKey  Code = "NO_COMMON_KEY" // the peer has proved neither a membership nor a cluster key
	WrongKey     Code = "WRONG_KEY"     // the caller's member key is not the one that it registered
	OtherUser    Code = "OTHER_USER"    // two nodes without TLS run as users that do not trust each other
	TooOld       Code = "TOO_OLD"       // one of the two nodes runs a release that the other does not work beside
	Removed      Code = "REMOVED"       // Cause.IDs names a replica that was removed from the cluster
)

// Cause is a Code together with the IDs of the clusters or replicas that it concerns.
type Cause struct {
	Code Code
	IDs  []string
}

// IsDamage reports whether a damaged file is the cause.
func (c Cause) IsDamage() bool { return c.Code == Damaged || c.Code == Refilling }

type marked struct {
	error
	cause Cause
}

func (m *marked) Unwrap() error { return m.error }

// Mark wraps err so that Of returns this cause for it. The error's text is unchanged, and errors.Is still finds err.
func (c Cause) Mark(err error) error { return &marked{err, c} }

// Mark wraps err with the cause that code and ids describe.
func Mark(err error, code Code, ids ...string) error { return Cause{code, ids}.Mark(err) }

// domain is the ErrorInfo domain that identifies a cause among the details of a gRPC status.
const domain = "peer.sealane"

// Status returns the gRPC error that carries an error's text and cause to another node.
func Status(code codes.Code, err error) error {
	c := Of(err)
	plain := status.New(code, err.Error())
	detailed, err := plain.WithDetails(&errdetails.ErrorInfo{
		Domain: domain, Reason: string(c.Code), Metadata: map[string]string{"ids": strings.Join(c.IDs, " ")},
	})
	if err != nil {
		return plain.Err()
	}
	return detailed.Err()
}

// Of returns the cause of an error that was marked in this process or received from another node. It returns Other for
// nil and for an error without a cause.
func Of(err error) Cause {
	if m, ok := errors.AsType[*marked](err); ok {
		return m.cause
	}
	st, ok := status.FromError(err)
	if !ok || err == nil {
		return Cause{Code: Other}
	}
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == domain {
			return Cause{Code(info.GetReason()), strings.Fields(info.GetMetadata()["ids"])}
		}
	}
	return Cause{Code: Other}
}
