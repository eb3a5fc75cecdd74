package archive

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/sealane/sealane/internal/base/location"
)

// floorName is the file that records the floor: all rounds before the floor have been removed. Listings start at the
// floor, because a versioned bucket keeps a marker for each removed object, and a listing has to step over those
// markers. The file's name sorts before every round, so that a listing of the backup location finds the archive's
// prefix at its first key.
const floorName = "0.floor"

// floor returns the name below which all rounds were removed. It is only a hint, so a damaged file counts as missing.
func (a *Archive) floor(ctx context.Context) (Name, error) {
	text, err := location.ReadAll(ctx, a.folder, floorName, 64)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, location.ErrDamaged) {
		return Name{}, nil
	}
	floor, _ := ParseName(strings.TrimSpace(string(text)))
	return floor, err
}

// folders returns the lowest possible name in each folder of rounds, oldest first.
func (a *Archive) folders(ctx context.Context) (folders []Name, floor Name, err error) {
	if floor, err = a.floor(ctx); err != nil {
		return nil, floor, err
	}
	entries, err := a.folder.ListFrom(ctx, floor.folder())
	for _, e := range entries {
		if n, ok := parseFolder(e.Name); ok && e.IsPrefix {
			folders = append(folders, n)
		}
	}
	slices.SortFunc(folders, Name.Compare)
	return folders, floor, err
}

type listed struct {
	Name
	bytes int64
}

// roundsIn returns the rounds in a folder, oldest first.
func (a *Archive) roundsIn(ctx context.Context, folder Name) (rounds []listed, err error) {
	entries, err := a.folder.Child(folder.folder()).List(ctx)
	for _, e := range entries {
		if n, _ := parseFile(e.Name); n.file() == e.Name && n.folder() == folder.folder() && n.Sequence > 0 {
			rounds = append(rounds, listed{Name: n, bytes: e.Size})
		}
	}
	slices.SortFunc(rounds, func(a, b listed) int { return a.Compare(b.Name) })
	return rounds, err
}

// Newest returns the name of the newest round, or the zero Name. lastChain is the highest chain that the archive is
// known to have had.
func (a *Archive) Newest(ctx context.Context) (newest Name, lastChain uint64, err error) {
	folders, floor, err := a.folders(ctx)
	if err != nil {
		return newest, 0, err
	}
	for _, folder := range slices.Backward(folders) {
		rounds, err := a.roundsIn(ctx, folder)
		if err != nil {
			return newest, 0, err
		}
		if len(rounds) > 0 { // a crash can leave a folder without a round
			newest, err = a.lastAfter(ctx, rounds[len(rounds)-1].Name)
			return newest, max(newest.Chain, floor.Chain), err
		}
	}
	return newest, floor.Chain, nil
}

// lastAfter follows a chain beyond its last listed round, because a listing may be out of date.
func (a *Archive) lastAfter(ctx context.Context, last Name) (Name, error) {
	for {
		next := last.Next()
		file, _, err := a.folder.Child(next.folder()).Open(ctx, next.file())
		if errors.Is(err, fs.ErrNotExist) {
			return last, nil
		}
		if err != nil {
			return last, err
		}
		_ = file.Close() // nothing was written
		last = next
	}
}

// Chain describes the stored rounds of a chain.
type Chain struct {
	First, Last Name
	Bytes       int64
	// Missing has the first name of each run of missing rounds.
	Missing []Name
}

// eachRoundAfter visits the listed rounds that follow a round, from old to new.
func (a *Archive) eachRoundAfter(ctx context.Context, base Name, visit func(r Name, bytes int64)) error {
	folders, _, err := a.folders(ctx)
	if err != nil {
		return err
	}
	for _, folder := range folders {
		if folder.folder() < base.folder() {
			continue
		}
		rounds, err := a.roundsIn(ctx, folder)
		if err != nil {
			return err
		}
		for _, r := range rounds {
			if r.Compare(base) > 0 {
				visit(r.Name, r.bytes)
			}
		}
	}
	return nil
}

// Chains lists every round, and returns the chains from old to new.
func (a *Archive) Chains(ctx context.Context) (chains []Chain, err error) {
	err = a.eachRoundAfter(ctx, Name{}, func(r Name, bytes int64) {
		if len(chains) == 0 || chains[len(chains)-1].Last.Chain != r.Chain {
			chains = append(chains, Chain{First: r, Last: r})
		}
		c := &chains[len(chains)-1]
		if r.Sequence > c.Last.Sequence+1 {
			c.Missing = append(c.Missing, c.Last.Next())
		}
		c.Last = r
		c.Bytes += bytes
	})
	if err != nil || len(chains) == 0 {
		return nil, err
	}
	newest := &chains[len(chains)-1]
	newest.Last, err = a.lastAfter(ctx, newest.Last)
	return chains, err
}

// SizeAfter counts the rounds that follow a round, and their stored bytes.
func (a *Archive) SizeAfter(ctx context.Context, base Name) (rounds, bytes int64, err error) {
	err = a.eachRoundAfter(ctx, base, func(_ Name, size int64) {
		rounds++
		bytes += size
	})
	return rounds, bytes, err
}

// removeAtOnce bounds the concurrent requests of RemoveBefore.
const removeAtOnce = 8

// RemoveBefore removes the rounds that are older than keep. It leaves other files alone.
func (a *Archive) RemoveBefore(ctx context.Context, keep Name) error {
	folders, floor, err := a.folders(ctx)
	if err != nil || keep.Compare(floor) <= 0 {
		return err
	}
	for _, first := range folders {
		if first.Compare(keep) >= 0 {
			break
		}
		if err := removeFrom(ctx, a.folder.Child(first.folder()), keep); err != nil {
			return err
		}
	}
	// Listings skip the rounds before the floor, so the floor is raised only after those rounds are removed.
	return a.folder.Put(ctx, floorName, []byte(keep.String()+"\n"))
}

func removeFrom(ctx context.Context, folder location.Folder, keep Name) error {
	entries, err := folder.List(ctx)
	if err != nil {
		return err
	}
	removing, ctx := errgroup.WithContext(ctx)
	removing.SetLimit(removeAtOnce)
	for _, e := range entries {
		if n, ok := parseFile(e.Name); ok && n.Compare(keep) < 0 {
			removing.Go(func() error {
				if err := ctx.Err(); err != nil {
					return err
				}
				return folder.Remove(ctx, e.Name)
			})
		}
	}
	if err := removing.Wait(); err != nil {
		return err
	}
	folder.RemoveIfEmpty()
	return nil
}
