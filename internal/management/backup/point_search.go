package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/archive"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/replica/group"
)

// pointSearch finds what one cluster of a location offers for a goal.
type pointSearch struct {
	Goal
	archive  *archive.Archive
	backups  []Listed // oldest first
	progress Reporter
	// registeredAt, unless 0, is the index at which the operation of BeforeOperation is known to have been registered.
	registeredAt uint64

	chains    []storedChain
	operation *foundOperation // for BeforeOperation
	best      *archive.Round  // the restore point that the goal selects, or nil
	bestChain *storedChain
	// damage is the error of the newest unreadable round that the goal might have selected.
	damage   error
	damageAt archive.Name
	why      string // the explanation, if the goal selects nothing
}

// foundOperation says where an operation was registered.
type foundOperation struct {
	id    string
	round archive.Name
	index uint64 // in the control group's log
}

// run returns the cluster's candidates for choose.
func (s *pointSearch) run(ctx context.Context) (_ []Listed, err error) {
	// An unreadable archive matters only if a backup is a base for it, so plain backups need no permission to read it.
	s.chains, err = chainsOf(ctx, s.archive, s.backups)
	if err != nil && slices.ContainsFunc(s.backups, func(b Listed) bool { return b.Round != "" }) {
		return nil, err
	}
	if s.BeforeOperation != "" {
		if err := s.findOperation(ctx); err != nil || s.operation == nil {
			return nil, err
		}
	}
	for i := range s.chains {
		if err := s.searchChain(ctx, &s.chains[i]); err != nil {
			return nil, err
		}
	}
	backups := slices.DeleteFunc(slices.Clone(s.backups), s.excludes)
	if s.best == nil {
		return backups, nil
	}
	return s.weigh(backups), nil
}

// excludes reports whether the goal rules out a backup by itself.
func (s *pointSearch) excludes(b Listed) bool {
	switch {
	case s.operation != nil:
		return b.manifest == nil || b.manifest.States[catalog.ControlGroup].Index >= s.operation.index
	case s.Until.IsZero():
		return s.Round != ""
	case b.manifest != nil:
		return b.manifest.Finished.After(s.Until)
	}
	return b.Began.After(s.Until)
}

// weigh chooses between the best restore point and the backups. It returns the backups if one of them is newer.
func (s *pointSearch) weigh(backups []Listed) []Listed {
	m := manifestOf(s.best)
	for _, base := range s.bestChain.bases {
		m.Ancestors = append(m.Ancestors, base.manifest.Ancestors...)
		if base.manifest.isBaseOf(s.best) { // the last such base is the one that a restore loads
			m.ClusterKeys = mergeKeys(base.manifest.ClusterKeys, s.best.KeysAfter(base.manifest.round()))
		}
	}
	candidates := []Listed{{
		Location:    s.archive.Location(),
		Status:      RestorePoint,
		Began:       s.best.Began,
		Bytes:       s.bestChain.Bytes,
		Incarnation: s.archive.Incarnation,
		ClusterKeys: strings.Join(m.ClusterKeys, ","),
		Round:       s.best.Name().String(),
		manifest:    m,
	}}
	for _, b := range backups {
		switch {
		case b.manifest != nil && b.manifest.isBaseOf(s.best):
		case b.manifest != nil && b.manifest.round().Chain != 0 && b.manifest.round().Chain != s.best.Chain:
			// Prefer the later chain. The earlier one's higher indexes may be entries that the cluster discarded.
			if b.manifest.round().Chain > s.best.Chain {
				return backups
			}
		case b.Began.After(s.best.Began) || b.manifest != nil && b.manifest.includes(m):
			return backups
		case b.manifest != nil && b.manifest.Salvaged && !m.includes(b.manifest):
			candidates = append(candidates, b) // each has entries that the other lacks
		}
	}
	return candidates
}

// searchChain makes the goal's point in a chain the best one, unless an earlier chain is closer to the goal.
func (s *pointSearch) searchChain(ctx context.Context, c *storedChain) error {
	if len(c.bases) == 0 {
		return nil
	}
	r, err := s.lastRound(ctx, c)
	if r != nil {
		r, err = c.pointAtOrBefore(ctx, s.archive, r)
	}
	if errors.Is(err, ErrDamaged) {
		s.noteDamage(c.Last, err)
		return nil
	}
	if r == nil {
		return err
	}
	if s.best == nil || s.Until.IsZero() || r.Ended.After(s.best.Ended) {
		s.best = r
		s.bestChain = c
	}
	return nil
}

// lastRound returns the newest round of a chain that the goal allows, or nil.
func (s *pointSearch) lastRound(ctx context.Context, c *storedChain) (r *archive.Round, err error) {
	last := c.Last
	switch {
	case s.Round != "":
		return s.namedRound(ctx, c)
	case s.operation != nil && s.operation.round.Chain < last.Chain:
		return nil, nil
	case s.operation != nil && s.operation.round.Chain == last.Chain:
		last = last.At(s.operation.round.Sequence - 1)
	}
	if s.Until.IsZero() {
		r, err = s.archive.Readable(ctx, c.start(), last)
	} else {
		r, err = s.archive.LastUntil(ctx, c.start(), last, s.Until)
	}
	if err != nil {
		return nil, err
	}
	// The search steps over a damaged round, which the operator must know of.
	next := c.start().Next()
	if r != nil {
		next = r.Name().Next()
	}
	if next.Compare(last) <= 0 && (r != nil || s.Until.IsZero()) {
		if _, err := s.archive.Read(ctx, next, archive.Front); errors.Is(err, ErrDamaged) {
			s.noteDamage(next, err)
		}
	}
	return r, nil
}

func (s *pointSearch) namedRound(ctx context.Context, c *storedChain) (*archive.Round, error) {
	name, _ := archive.ParseName(s.Round)
	if name.Compare(c.start()) <= 0 || name.Compare(c.Last) > 0 {
		return nil, nil
	}
	r, err := s.archive.Read(ctx, name, archive.Front)
	if err == nil && !r.IsPoint() {
		s.why = fmt.Sprintf("round %s is no restore point; the one before it is %s", name, name.At(r.LastPoint))
		return nil, nil
	}
	return r, err
}

func (s *pointSearch) noteDamage(at archive.Name, err error) {
	s.damageAt = at
	s.damage = err
	s.why = err.Error()
}

// findOperation searches the control group's entries for the registration of an operation, newest first.
func (s *pointSearch) findOperation(ctx context.Context) error {
	// Operation IDs are stored as "NAMESPACE/ID". An operation of the cluster is stored as "/ID", and one of the
	// default namespace as "ID".
	exact, suffix := strings.TrimPrefix(s.BeforeOperation, catalog.DefaultNamespace+"/"), "/"+s.BeforeOperation
	mayBeMeant := func(id string) bool { return id == exact || strings.HasSuffix(id, suffix) }
	unread := ""
	found := map[string]*foundOperation{} // the newest registration of each ID that may be meant
	for _, c := range slices.Backward(s.chains) {
		for step := range s.archive.Walk(ctx, c.Last, c.First, archive.Front) {
			s.progress.Report(Progress{File: "searching round " + step.Name.String()})
			switch {
			case errors.Is(step.Err, ErrDamaged):
				unread = fmt.Sprintf(", unless in a round that cannot be read (%v)", step.Err)
			case step.Err != nil:
				return step.Err
			default:
				s.noteRegistrations(step.Round, mayBeMeant, found)
			}
			s.operation = cmp.Or(found[exact], found[suffix])
			if s.operation != nil {
				return nil
			}
		}
	}
	switch ids := slices.Sorted(maps.Keys(found)); len(ids) {
	case 0:
		s.why = fmt.Sprintf("operation %.200q is not in the log archive of cluster %s%s", s.BeforeOperation,
			s.archive.Incarnation, cmp.Or(unread, ", which lacks its gaps and the time before a resume"))
	case 1:
		s.operation = found[ids[0]]
	default:
		return fmt.Errorf("%w: several namespaces have that operation, so name one of %.500s", ErrNoPoint,
			strings.Join(ids, ", "))
	}
	return nil
}

// noteRegistrations adds the operations of a round that the goal may mean, unless found has them from a later round.
func (s *pointSearch) noteRegistrations(
	r *archive.Round, mayBeMeant func(id string) bool, found map[string]*foundOperation,
) {
	for i, e := range r.Entries[catalog.ControlGroup] {
		index := r.Groups[catalog.ControlGroup].After.Index + 1 + uint64(i)
		commands, _ := group.ControlCommands(e.Data) // an entry that cannot be decoded has registered nothing
		for _, command := range commands {
			c, ok := command.(*catalog.RegisterOperation)
			if !ok || found[c.ID] != nil || s.registeredAt != 0 && s.registeredAt != index {
				continue
			}
			if mayBeMeant(c.ID) {
				found[c.ID] = &foundOperation{id: c.ID, round: r.Name(), index: index}
			}
		}
	}
}

// whyNone explains a search without candidates.
func (s *pointSearch) whyNone() string {
	cluster := "cluster " + s.archive.Incarnation
	switch {
	case s.why != "":
		return s.why
	case s.Round != "":
		return fmt.Sprintf("%s has no round %.40q that follows one of its backups", cluster, s.Round)
	case s.operation != nil:
		return fmt.Sprintf("every backup of %s has operation %s", cluster, s.operation.id)
	}
	return fmt.Sprintf("no backup of %s ended before %s", cluster, s.Until.UTC().Format(time.RFC3339))
}

// pointOf turns one of the search's candidates into a Point.
func (s *pointSearch) pointOf(candidate Listed, location string) *Point {
	p := &Point{Backup: candidate.Location, location: location, cluster: s.archive.Incarnation, stored: s.chains}
	p.reached = candidate
	if candidate.manifest != nil {
		p.ClusterKeys = candidate.manifest.ClusterKeys
	}
	if s.operation != nil {
		p.Operation = s.operation.id
		p.operationIndex = s.operation.index
	}
	if candidate.Status == RestorePoint {
		bases := s.bestChain.basesOf(s.best)
		p.Backup = bases[0]
		p.olderBases = bases[1:]
		p.Round = candidate.Round
		p.round = s.best
		base := slices.IndexFunc(s.backups, func(b Listed) bool { return b.Location == p.Backup })
		for _, b := range s.backups[base+1:] {
			if b.Status != Complete && b.Began.Before(s.best.Began) {
				text := strings.TrimPrefix(b.Problem, ErrDamaged.Error()+": ")
				p.badBases = append(p.badBases, Problem{File: b.Location, Text: text})
			}
		}
	}
	reached, isBase := archive.ParseName(candidate.Round)
	hasRounds := func(c storedChain) bool { return c.Last.Chain == reached.Chain && c.Last.Compare(reached) >= 0 }
	switch {
	case !isBase:
	case s.damageAt.Compare(reached) > 0:
		p.damage = s.damage
	case candidate.Scheduled && !slices.ContainsFunc(s.chains, hasRounds):
		p.damage = s.archive.Damaged(reached, fs.ErrNotExist)
	}
	return p
}
