package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
)

// Span is a period to which a cluster can be restored: one chain of its log archive, from the oldest base on.
type Span struct {
	Incarnation string `json:"incarnation"`
	// From is when the oldest base ended. To is when the newest restore point ended that can be reached without a
	// missing round. Both are zero for a chain that cannot be restored.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// Round names that restore point, or else the chain's newest round.
	Round  string `json:"archive_round"`
	Rounds uint64 `json:"rounds"`
	Bytes  int64  `json:"bytes"`
	// PartialShards had no leader in that restore point, and may lack writes from before it.
	PartialShards []uint32 `json:"partial_shards,omitempty"`
	// ClusterKeys lists the keys that encrypt the secrets in the bases and the rounds.
	ClusterKeys []string `json:"cluster_keys,omitempty"`
	// Problems name the rounds that are missing, and a newest round that cannot be read. Only VerifyRounds reads the
	// other rounds.
	Problems []string `json:"problems,omitempty"`
}

// Spans returns the spans of the log archives in a location, by cluster and then oldest first. backups must be the
// result of List for that location.
func Spans(ctx context.Context, location string, backups []Listed) (spans []Span, err error) {
	f, err := openFolder(location)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := f.List(ctx)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		cluster := archive.ClusterOf(e.Name)
		if cluster == "" {
			continue
		}
		rounds := archive.In(f, cluster)
		chains, err := chainsOf(ctx, rounds, backups)
		if err != nil { // like an unreadable backup, an unreadable archive must not hide the rest
			spans = append(spans, Span{Incarnation: cluster, Problems: []string{err.Error()}})
			continue
		}
		for _, c := range chains {
			spans = append(spans, c.span(ctx, rounds))
		}
	}
	return spans, ctx.Err()
}

func (c *storedChain) span(ctx context.Context, rounds *archive.Archive) Span {
	s := Span{
		Incarnation: rounds.Incarnation,
		Round:       c.Last.String(),
		Rounds:      c.Last.Sequence - c.First.Sequence + 1,
		Bytes:       c.Bytes,
	}
	if len(c.bases) == 0 {
		return s
	}
	newestBase := c.bases[len(c.bases)-1].manifest
	s.From = c.bases[0].manifest.Finished
	s.To = newestBase.Finished
	for _, b := range c.bases {
		s.ClusterKeys = mergeKeys(s.ClusterKeys, b.manifest.ClusterKeys)
	}
	last, missing := c.Last, slices.Clone(c.Missing)
	if c.First.Compare(c.start().Next()) > 0 {
		missing = slices.Insert(missing, 0, c.start().Next())
	}
	for _, name := range missing {
		if c.needs(ctx, name) {
			s.Problems = append(s.Problems, rounds.Damaged(name, fs.ErrNotExist).Error())
		}
		if name.Compare(newestBase.round()) > 0 {
			last.Sequence = min(last.Sequence, name.Sequence-1)
		}
	}
	if last.Compare(c.First) < 0 {
		return s
	}
	point, err := rounds.Read(ctx, last, archive.Front)
	if errors.Is(err, ErrDamaged) {
		s.Problems = append(s.Problems, err.Error())
		point, err = rounds.Readable(ctx, c.start(), last)
	}
	if point != nil {
		point, err = c.pointAtOrBefore(ctx, rounds, point)
	}
	if err != nil {
		s.Problems = append(s.Problems, err.Error())
	}
	if point == nil || point.Ended.Before(s.To) {
		return s
	}
	s.To = point.Ended
	s.Round = point.Name().String()
	s.PartialShards = point.PartialShards()
	s.ClusterKeys = mergeKeys(s.ClusterKeys, point.KeysAfter(c.start()))
	return s
}

// needs reports whether a round must exist. The cluster removes its oldest backup and then the rounds that only this
// backup needed, which may happen after the location was listed. A backup that was made by hand keeps no rounds.
func (c *storedChain) needs(ctx context.Context, round archive.Name) bool {
	for i, b := range c.bases {
		keepsRounds := b.Scheduled || i == len(c.bases)-1
		if keepsRounds && b.manifest.round().Compare(round) < 0 && !isRemoved(ctx, b.folder) {
			return true
		}
	}
	return false
}

func isRemoved(ctx context.Context, backup folder) bool {
	_, err := readManifest(ctx, backup)
	return errors.Is(err, ErrUnfinished)
}

// Expired reports whether the point's backup has been removed from its location since the point was found.
func (p *Point) Expired(ctx context.Context) bool {
	f, err := openFolder(p.Backup)
	if err != nil {
		return false
	}
	defer f.Close()
	return p.location != "" && isRemoved(ctx, f)
}

func mergeKeys(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// VerifiedRounds is the result of Point.VerifyRounds.
type VerifiedRounds struct {
	Rounds uint64 `json:"rounds"`
	Bytes  int64  `json:"bytes"`
	// LogVersion is the highest log version of any round. ClusterKeys lists the keys that encrypt the rounds' secrets.
	LogVersion  uint32    `json:"log_version"`
	ClusterKeys []string  `json:"cluster_keys,omitempty"`
	Problems    []Problem `json:"problems"`
}

// maxRoundProblems bounds VerifiedRounds.Problems.
const maxRoundProblems = 100

// VerifyRounds reads every round that follows a backup of the point's cluster. It checks the checksums, that each round
// continues the one before, and that the rounds continue the backups. It goes on after a problem, and err is then
// ErrDamaged. A damaged backup that the point steps over is a problem too. The result is nil if there is no log
// archive. progress may be nil.
func (p *Point) VerifyRounds(ctx context.Context, progress Reporter) (v *VerifiedRounds, err error) {
	if len(p.stored) == 0 {
		return nil, nil
	}
	f, err := openFolder(p.location)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	rounds := archive.In(f, p.cluster)
	v = &VerifiedRounds{Problems: append([]Problem{}, p.badBases...)}
	at := Progress{File: "rounds of the log archive"}
	for _, c := range p.stored {
		at.Total += c.Bytes
	}
	for _, c := range p.stored {
		if len(c.bases) == 0 || c.start().Compare(c.Last) >= 0 {
			continue
		}
		for step := range rounds.Walk(ctx, c.start().Next(), c.Last, archive.Whole) {
			if errors.Is(step.Err, fs.ErrNotExist) && !c.needs(ctx, step.Name) {
				continue
			}
			if err := v.add(rounds, &c, step); err != nil {
				return nil, err
			}
			at.Done = min(v.Bytes, at.Total)
			progress.Report(at)
		}
	}
	if len(v.Problems) > 0 {
		return v, fmt.Errorf("%w: %s: %s", ErrDamaged, v.Problems[0].File, v.Problems[0].Text)
	}
	return v, nil
}

func (v *VerifiedRounds) add(rounds *archive.Archive, c *storedChain, step archive.Step) error {
	fault, err := archive.FaultOf(step.Err), step.Err
	if err != nil && fault == nil {
		return err
	}
	if r := step.Round; r != nil {
		v.Rounds++
		v.Bytes += r.Bytes
		v.LogVersion = max(v.LogVersion, r.LogVersion)
		v.ClusterKeys = mergeKeys(v.ClusterKeys, r.ClusterKeys)
		for _, b := range c.bases {
			if fault == nil && b.manifest.round().Compare(step.Name) < 0 {
				fault = b.manifest.checkContinuedBy(r)
			}
		}
	}
	if fault != nil && len(v.Problems) < maxRoundProblems {
		v.Problems = append(v.Problems, Problem{File: rounds.Path(step.Name), Text: fault.Error()})
	}
	return nil
}
