package queryapi

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// maxUncertainCounted bounds how many attempts are counted in one shard. They are counted from the index, without being
// read.
const maxUncertainCounted = 100_000

// ListUncertainAttempts lists the unresolved UNKNOWN attempts of all shards, oldest first.
func (s *Service) ListUncertainAttempts(
	ctx context.Context, m *sealanev1.ListUncertainAttemptsRequest,
) (*sealanev1.ListUncertainAttemptsResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	f := &filter{namespace: auth.NamespaceOf(ctx), destination: m.GetDestination(), errorClass: m.GetCause()}
	page, err := s.uncertainRequest(m, f)
	if err != nil {
		return nil, err
	}
	out := &sealanev1.ListUncertainAttemptsResponse{}
	out.Reads, err = s.look(ctx, f, page.fresh, func(vs []*read.View) (err error) {
		if m.GetIncludeCounts() {
			if out.Counts, out.CountsCapped, err = countUncertain(vs, f); err != nil {
				return err
			}
		}
		rows, token, err := page.rows(vs, f, uncertainPart, bytes.Compare)
		if err != nil {
			return err
		}
		out.NextPageToken = token
		listed := rows[:0:0]
		for _, row := range rows {
			u, err := uncertainRow(row)
			if err != nil {
				return err
			}
			if u != nil {
				listed = append(listed, row)
				out.UncertainAttempts = append(out.UncertainAttempts, u)
			}
		}
		addProbes(ctx, listed, out.UncertainAttempts)
		return nil
	})
	return out, err
}

// addProbes adds the latest probe answers, with one request for each shard.
func addProbes(ctx context.Context, rows []mergeRow, list []*sealanev1.UncertainAttempt) {
	refs, of := map[*read.View][]record.Ref{}, map[*read.View][]*sealanev1.UncertainAttempt{}
	for i, row := range rows {
		refs[row.v] = append(refs[row.v], row.ref)
		of[row.v] = append(of[row.v], list[i])
	}
	for v, asked := range refs {
		for i, r := range v.ProbesOf(ctx, asked) {
			of[v][i].LastProbe = convert.ProbeOf(&r)
		}
	}
}

func uncertainRow(row mergeRow) (*sealanev1.UncertainAttempt, error) {
	mv, err := query.GetOutline(row.v.State, row.ref.ID)
	if err != nil {
		return nil, err
	}
	g := GenerationNumber(mv, row.ref.Generation)
	if g == nil {
		return nil, nil
	}
	a, err := record.LoadAttempt(row.v.State, nil, row.ref.ID.Local(), g.Generation, row.num)
	if err != nil || a == nil {
		return nil, err
	}
	return uncertainOf(row.v, mv, g, a)
}

func (s *Service) uncertainRequest(m *sealanev1.ListUncertainAttemptsRequest, f *filter) (page mergedPage, err error) {
	var c request.Checker
	f.byMessage = m.GetByMessage()
	if f.destination != "" {
		c.Lanes("destination", f.destination)
	}
	c.Key("cause", f.errorClass)
	if d := m.GetMinAge(); d != nil {
		f.minAge = int64(d.AsDuration())
		if d.CheckValid() != nil || f.minAge < 0 {
			c.Fail("min_age", "must not be negative")
		}
	}
	if err = c.Err(); err != nil {
		return page, err
	}
	if m.GetMessageId() != "" {
		if f.message, err = request.MessageID("message_id", m.GetMessageId()); err != nil {
			return page, err
		}
	}
	return s.mergedPage(request.ListUncertain, m, "include_counts")
}

// latest returns the cutoff for min_age: the filter accepts only attempts that became UNKNOWN at or before this time.
func (f *filter) latest(v *read.View) policy.Time {
	if f.minAge == 0 {
		return policy.MaxTime
	}
	return v.Now - policy.Time(min(f.minAge, int64(v.Now)))
}

// selects reports whether an uncertain attempt matches the filter's message, cause and destination.
func (f *filter) selects(it *query.UncertainItem, names *laneNames) bool {
	return (f.message.IsZero() || it.Ref.ID == f.message) && (f.errorClass == "" || it.Cause == f.errorClass) &&
		names.wanted(it.Lane)
}

// scanUncertain is query.ScanUncertain, but may leave out attempts that the filter does not select. All namespaces of a
// shard share the index, so a list with nothing to show would otherwise read the attempts of all the others.
func (f *filter) scanUncertain(v *read.View, cursor []byte, limit int) ([]query.UncertainItem, error) {
	if !f.message.IsZero() {
		items, err := query.UncertainOf(v.State, f.message)
		listed := func(it query.UncertainItem) bool { return bytes.Compare(it.Cursor, cursor) <= 0 }
		items = slices.DeleteFunc(items, listed)
		return items[:min(len(items), limit)], err
	}
	items, err := query.ScanUncertain(v.State, cursor, limit)
	// A namespace may have thousands of lanes, so their counters are read only before a long scan.
	if err == nil && len(cursor) == 0 && len(items) == limit {
		if found, err := f.anyUncertain(v); err != nil || !found {
			return nil, err
		}
	}
	return items, err
}

// anyUncertain reports whether one of the filter's lanes counts an UNCERTAIN message.
func (f *filter) anyUncertain(v *read.View) (found bool, err error) {
	if f.destination != "" {
		lanes, err := query.LanesOf(v.State, f.namespace, f.destination)
		return slices.ContainsFunc(lanes, func(l record.LaneRecord) bool { return l.Counts.Uncertain > 0 }), err
	}
	err = query.WalkLanes(v.State, f.namespace, 0, func(l *record.LaneRecord) (bool, error) {
		found = l.Counts.Uncertain > 0
		return !found, nil
	})
	return found, err
}

// uncertainPart scans one shard's uncertain attempts until the page is full or the scan has reached its bound.
func uncertainPart(v *read.View, f *filter, cursor []byte, limit int) (shardRows, error) {
	names := &laneNames{f: f, r: v.State}
	latest := f.latest(v)
	var p shardRows
	for looked := 0; looked < query.MaxListScan; {
		items, err := f.scanUncertain(v, cursor, limit)
		if err != nil {
			return p, err
		}
		for i := range items {
			it := &items[i]
			cursor = it.Cursor
			if it.Since > latest {
				return p, names.err
			}
			if !f.selects(it, names) {
				continue
			}
			if f.byMessage { // an earlier page may have listed the message
				all, err := query.UncertainOf(v.State, it.Ref.ID)
				if err != nil {
					return p, err
				}
				first := slices.IndexFunc(all, func(other query.UncertainItem) bool { return f.selects(&other, names) })
				if first < 0 || all[first].Attempt != it.Attempt {
					continue
				}
			}
			p.rows = append(p.rows, mergeRow{v: v, key: it.Cursor, ref: it.Ref, num: it.Attempt})
			if len(p.rows) >= limit {
				p.frontier = cursor
				return p, names.err
			}
		}
		if len(items) < limit {
			return p, names.err
		}
		looked += len(items)
	}
	p.frontier = cursor
	return p, names.err
}

// uncertainCounts counts uncertain attempts by destination and cause.
type uncertainCounts map[[2]string]*sealanev1.UncertainCount

func (n uncertainCounts) add(destination string, it *query.UncertainItem) {
	key := [2]string{destination, it.Cause}
	c := n[key]
	if c == nil {
		c = &sealanev1.UncertainCount{Destination: destination, Cause: it.Cause, Oldest: convert.Timestamp(it.Since)}
		n[key] = c
	}
	c.Attempts++
	if at := convert.Timestamp(it.Since); at.AsTime().Before(c.Oldest.AsTime()) {
		c.Oldest = at
	}
}

// countUncertain counts the uncertain attempts that the filter selects, by destination and cause, with the largest
// count first.
func countUncertain(vs []*read.View, f *filter) (out []*sealanev1.UncertainCount, capped bool, err error) {
	counts := uncertainCounts{}
	for _, v := range vs {
		over, err := counts.count(v, f)
		if err != nil {
			return nil, false, err
		}
		capped = capped || over
	}
	out = slices.SortedFunc(maps.Values(counts), func(a, b *sealanev1.UncertainCount) int {
		return cmp.Or(cmp.Compare(b.Attempts, a.Attempts), cmp.Compare(a.Destination, b.Destination),
			cmp.Compare(a.Cause, b.Cause))
	})
	return out, capped, nil
}

// count counts one shard's attempts. capped means that the count stopped at its limit.
func (n uncertainCounts) count(v *read.View, f *filter) (capped bool, err error) {
	names := &laneNames{f: f, r: v.State}
	latest := f.latest(v)
	var cursor []byte
	counted := map[record.MessageID]bool{}
	for looked := 0; looked < maxUncertainCounted; {
		items, err := f.scanUncertain(v, cursor, group.WalkPage)
		if err != nil {
			return false, err
		}
		for i := range items {
			it := &items[i]
			cursor = it.Cursor
			if it.Since <= latest && f.selects(it, names) && !counted[it.Ref.ID] {
				counted[it.Ref.ID] = f.byMessage
				n.add(names.destination(it.Lane), it)
			}
		}
		looked += len(items)
		if names.err != nil || len(items) < group.WalkPage {
			return false, names.err
		}
	}
	return true, nil
}
