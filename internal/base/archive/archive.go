package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"sync"

	"github.com/sealane/sealane/internal/base/location"
)

// Archive is one cluster's archive in a backup location. It is safe for concurrent use.
type Archive struct {
	Incarnation string

	folder location.Folder
	codec  codec
}

// In returns the archive of a cluster in a backup location. It makes no request.
func In(backups location.Folder, incarnation string) *Archive {
	return &Archive{Incarnation: incarnation, folder: backups.Child("archive-" + incarnation), codec: newCodec()}
}

// Location returns where the archive is.
func (a *Archive) Location() string { return a.folder.Path("") }

// Path returns where a round is.
func (a *Archive) Path(n Name) string { return a.folder.Child(n.folder()).Path(n.file()) }

// Damaged returns a location.ErrDamaged that names a round.
func (a *Archive) Damaged(n Name, why error) error {
	return fmt.Errorf("%w: %s: %w", location.ErrDamaged, a.Path(n), fault{why})
}

// FaultOf returns what is wrong with a damaged round, without its name. It returns nil for any other error.
func FaultOf(err error) error {
	if f, ok := errors.AsType[fault](err); ok {
		return f.error
	}
	return nil
}

// Append stores a new round, and sets its Checksum and Bytes. It fails with fs.ErrExist if the name is taken.
func (a *Archive) Append(ctx context.Context, r *Round) error {
	r.Incarnation = a.Incarnation
	stored, err := a.codec.encode(r)
	if err != nil {
		return err
	}
	return a.folder.Child(r.Name().folder()).PutNew(ctx, r.Name().file(), stored)
}

// Extent says how much of a round is read.
type Extent bool

// The extents.
const (
	Front Extent = false // the header and the control group's entries
	Whole Extent = true
)

// Read reads and checks a round. A round that is damaged, missing or of another name or cluster gives
// location.ErrDamaged, and a missing one also fs.ErrNotExist. A round of a later release gives location.ErrVersion.
func (a *Archive) Read(ctx context.Context, n Name, extent Extent) (*Round, error) {
	return a.fetch(ctx, n, extent)()
}

// fetch downloads a round, and returns a function that decompresses its entries and returns the result of Read.
func (a *Archive) fetch(ctx context.Context, n Name, extent Extent) (finish func() (*Round, error)) {
	r, body, err := a.download(ctx, n, extent)
	return func() (*Round, error) {
		if err == nil && extent == Whole {
			err = a.codec.decodeBody(r, body)
		}
		switch {
		case err == nil:
			return r, nil
		case FaultOf(err) != nil:
			return nil, a.Damaged(n, FaultOf(err))
		case errors.Is(err, fs.ErrNotExist):
			return nil, a.Damaged(n, fs.ErrNotExist)
		}
		return nil, fmt.Errorf("%s: %w", a.Path(n), err)
	}
}

func (a *Archive) download(ctx context.Context, n Name, extent Extent) (r *Round, body []byte, err error) {
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	file, size, err := a.folder.Child(n.folder()).Open(ctx, n.file())
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = file.Close() }() // nothing was written
	r, bodyBytes, err := a.codec.readFront(file, size)
	if err != nil {
		return nil, nil, err
	}
	if r.Incarnation != a.Incarnation || r.Name() != n {
		return nil, nil, faultf("it is round %s of cluster %.16q", r.Name(), r.Incarnation)
	}
	// A small body is read even if it is not needed, because ending a download early closes its connection.
	if extent == Whole || bodyBytes < 64<<10 {
		body = make([]byte, bodyBytes)
		_, err = io.ReadFull(file, body)
	}
	return r, body, err
}

// prefetchRounds is how many rounds Walk downloads at once. A quiet cluster's rounds are small, so the latency of the
// requests would otherwise decide how long a restore takes.
const prefetchRounds = 8

// Step is one round of a walk. Round is nil if there is an error.
type Step struct {
	Name  Name
	Round *Round
	Err   error
}

// Walk reads the rounds of one chain from first to last, or backwards if last is the older one. It goes on after an
// error. Forwards, a round that does not continue its predecessor is an error.
func (a *Archive) Walk(ctx context.Context, first, last Name, extent Extent) iter.Seq[Step] {
	direction, count := uint64(1), last.Sequence-first.Sequence+1
	if last.Sequence < first.Sequence {
		direction, count = ^uint64(0), first.Sequence-last.Sequence+1 // adding ^uint64(0) subtracts 1
	}
	return func(yield func(Step) bool) {
		var downloads sync.WaitGroup
		defer downloads.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var fetched [prefetchRounds]chan func() (*Round, error)
		start := func(i uint64) {
			done := make(chan func() (*Round, error), 1)
			fetched[i%prefetchRounds] = done
			downloads.Go(func() { done <- a.fetch(ctx, first.At(first.Sequence+i*direction), extent) })
		}
		var previous *Round
		for i, started := uint64(0), uint64(0); i < count; i++ {
			for ; started < min(i+prefetchRounds, count); started++ {
				start(started)
			}
			s := Step{Name: first.At(first.Sequence + i*direction)}
			s.Round, s.Err = (<-fetched[i%prefetchRounds])()
			read := s.Round
			if read != nil && previous != nil && direction == 1 {
				if err := read.Follows(previous); err != nil {
					s.Round = nil
					s.Err = a.Damaged(s.Name, err)
				}
			}
			previous = read
			if !yield(s) {
				return
			}
		}
	}
}
