package read

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/shard/record"
)

// Limits of one response from a remote view.
const (
	ViewPairs = 512
	ViewBytes = 1 << 20
	// ViewIdle ends a view whose reader is idle, because an open view keeps old state from being dropped.
	ViewIdle = time.Minute
)

// remoteState reads a view on another node. It is not safe for concurrent use.
type remoteState struct {
	stream peerv1.PeerService_ViewClient
	cancel context.CancelFunc
	known  knownReads // what came with the view
}

func (s *remoteState) step(step *peerv1.ViewRequest) (*peerv1.ViewResponse, error) {
	if known := s.known[keyOfStep(step)]; known != nil {
		return known, nil
	}
	err := s.stream.Send(step)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, apierr.PeerError(err)
	}
	out, err := s.stream.Recv()
	if err != nil {
		return nil, apierr.PeerError(err)
	}
	return out, nil
}

// Get reads one key.
func (s *remoteState) Get(key []byte) (value []byte, ok bool, err error) {
	out, err := s.step(&peerv1.ViewRequest{Step: &peerv1.ViewRequest_Get{Get: &peerv1.ViewGet{Key: key}}})
	if err != nil || len(out.GetPairs()) == 0 {
		return nil, false, err
	}
	return append([]byte{}, out.GetPairs()[0].GetValue()...), true, nil
}

// Scan reads a range page by page.
func (s *remoteState) Scan(lower, upper []byte, reverse bool, fn func(key, value []byte) (more bool, err error)) error {
	limit := uint32(remoteFirstPage)
	for {
		out, err := s.step(&peerv1.ViewRequest{Step: &peerv1.ViewRequest_Scan{Scan: &peerv1.ViewScan{
			Lower: lower, Upper: upper, Reverse: reverse, Limit: limit,
		}}})
		if err != nil {
			return err
		}
		for _, p := range out.GetPairs() {
			more, err := fn(p.GetKey(), p.GetValue())
			if err != nil || !more {
				return err
			}
		}
		if !out.GetMore() {
			return nil
		}
		last := out.GetPairs()[len(out.GetPairs())-1].GetKey()
		if reverse {
			upper = last
		} else {
			lower = append(append([]byte{}, last...), 0)
		}
		limit = min(limit*4, ViewPairs)
	}
}

// openRemote opens a view of a shard on another node.
func openRemote(
	ctx context.Context, node peerv1.PeerServiceClient, open *peerv1.OpenView,
) (*remoteState, *peerv1.ViewOpened, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := node.View(ctx)
	if err == nil {
		err = stream.Send(&peerv1.ViewRequest{Step: &peerv1.ViewRequest_Open{Open: open}})
	}
	var answer *peerv1.ViewResponse
	if err == nil || errors.Is(err, io.EOF) {
		answer, err = stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, nil, apierr.PeerError(err)
	}
	opened := answer.GetOpened()
	return &remoteState{stream: stream, cancel: cancel, known: knownReadsOf(opened.GetReads())}, opened, nil
}

// remoteFirstPage is how many keys the first page of a remote scan requests. Most scans stop early, so pages start
// small and grow.
const remoteFirstPage = 8

// A remote state can be used wherever a local shard state is read.
var _ record.Reader = (*remoteState)(nil)
