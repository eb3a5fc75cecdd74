package apierr

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// inside is what nodes say to each other: for the log, not for clients, who would read addresses of nodes and words of the transport.
type inside string

func (s inside) Error() string { return string(s) }

// PeerError keeps the text of another node's error and drops its status, which was not meant for our callers. That time ran out or the caller gave
// up stays what it is.
func PeerError(err error) error {
	if err == nil {
		return ErrPeer
	}
	st, ok := status.FromError(err)
	if !ok {
		return err
	}
	switch st.Code() {
	case codes.Canceled:
		return fmt.Errorf("%w: %w", context.Canceled, inside(st.Message()))
	case codes.DeadlineExceeded:
		return fmt.Errorf("%w: %w", context.DeadlineExceeded, inside(st.Message()))
	}
	return fmt.Errorf("%w: %w", ErrPeer, inside(st.Code().String()+": "+st.Message()))
}
