package streams

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// entryLister fills one page of entries. It scans each partition, merges what it found by time, and only then reads
// the large payloads of the entries that the page has room for.
type entryLister struct {
	req    *sealanev1.ListEntriesRequest
	stream *definitions.Definition
	filter record.EntryFilter
	limit  int
	parts  []*listedPart
}

// listedPart is one partition's state while a page of entries is built. The page token stores each partition's edge,
// the offset beyond which the next page resumes.
type listedPart struct {
	withdrawn record.Withdrawals
	number    uint32
	edge      uint64 // the offset beyond which the listing continues, in its direction

	head    uint64
	matches []listedEntry // in the order of the listing
	taken   int           // how many matches are in the page
	last    listedEntry   // where the scan ended
	more    bool          // the scan stopped before the end of the partition
}

type listedEntry struct {
	*record.StreamEntry
	part *listedPart
}

// ListEntries returns a page of one partition, or of all.
func (s *Streams) ListEntries(
	ctx context.Context, m *sealanev1.ListEntriesRequest,
) (*sealanev1.ListEntriesResponse, error) {
	ctx = read.Whole(ctx, auth.NamespaceOf(ctx), m)
	limit, errSize := request.PageSize(m.GetPageSize())
	d, err := s.find(ctx, catalog.Streams, m.GetName())
	if err := cmp.Or(errSize, err); err != nil {
		return nil, err
	}
	l := &entryLister{req: m, stream: d, limit: limit}
	if err := l.readRequest(); err != nil {
		return nil, err
	}
	if l.filter.EventType, err = s.definitions.Selector(l.filter.EventType); err != nil {
		return nil, err
	}
	for _, part := range l.parts {
		after := stream.EntryID{Partition: part.number, Offset: m.GetAfter()}
		err := s.browse(ctx, d, "after", after, func(r record.Reader, p *record.Partition) error {
			return l.scan(r, p, part)
		})
		if err != nil {
			return nil, err
		}
	}
	page := l.merge()
	for _, part := range l.parts {
		if err := s.loadPayloads(ctx, l, part); err != nil {
			return nil, err
		}
	}
	return l.respond(page), nil
}

func (l *entryLister) readRequest() error {
	var c request.Checker
	m := l.req
	partitions := uint32(len(l.stream.Shards))
	switch {
	case m.GetPartition() >= partitions:
		c.Fail("partition", "is %d, and the stream has partitions 0 to %d", m.GetPartition(), partitions-1)
	case m.GetAllPartitions() && (m.GetPartition() != 0 || m.GetAfter() != 0):
		c.Fail("all_partitions", "excludes partition and after")
	case m.GetNewestFirst() && m.GetAfter() != 0:
		c.Fail("newest_first", "excludes after: continue with page_token")
	}
	c.Key("idempotency_key", m.GetIdempotencyKey())
	l.filter = record.EntryFilter{
		EventType:      c.TypePattern("event_type", m.GetEventType()),
		IdempotencyKey: m.GetIdempotencyKey(),
		Attribute:      c.Attribute("attribute", m.GetAttribute()),
		After:          c.Time("published_after", m.GetPublishedAfter(), false),
		Before:         c.Time("published_before", m.GetPublishedBefore(), true),
	}
	edges, err := request.ParsePageToken(request.ListEntries, l.filters(), m.GetPageToken())
	if err := cmp.Or(c.Err(), err); err != nil {
		return err
	}
	start := m.GetAfter()
	if m.GetNewestFirst() {
		start = math.MaxUint64
	}
	for number := range partitions {
		if m.GetAllPartitions() || number == m.GetPartition() {
			l.parts = append(l.parts, &listedPart{number: number, edge: start})
		}
	}
	if edges != nil && len(edges) != 8*len(l.parts) {
		return apierr.FieldError("page_token",
			fmt.Errorf("%w: it is for a stream with other partitions", apierr.ErrPageToken))
	}
	for i := range len(edges) / 8 {
		l.parts[i].edge = binary.BigEndian.Uint64(edges[8*i:])
	}
	return nil
}

func (l *entryLister) filters() uint64 { return request.FiltersOf(l.req, "omit_payload") }

// scan finds a partition's next matching entries, within the partition's share of the page's scan budget.
func (l *entryLister) scan(r record.Reader, p *record.Partition, part *listedPart) error {
	part.head = p.Head
	part.matches = nil
	part.last = listedEntry{}
	if l.req.GetNewestFirst() {
		part.edge = min(part.edge, p.Head+1) // so that later pages leave out what is published meanwhile
	} else {
		part.edge = max(part.edge, p.Trimmed)
	}
	var err error
	if part.withdrawn, err = record.GetWithdrawals(r, p.Namespace); err != nil {
		return err
	}
	budget := query.MaxListScan / len(l.parts)
	size := 0
	left, err := p.FindEntries(r, l.filter, part.edge, l.req.GetNewestFirst(),
		func(e *record.StreamEntry, matches bool) (bool, error) {
			e.Payload = slices.Clone(e.Payload) // the payload is used after the view is closed
			part.last = listedEntry{StreamEntry: e, part: part}
			if matches {
				part.matches = append(part.matches, part.last)
				size += e.Size() - int(e.PayloadBytes) + len(e.Payload)
			}
			budget--
			return budget > 0 && len(part.matches) < l.limit && size < convert.ResponseBytes/len(l.parts), nil
		})
	part.more = left > 0 && part.last.StreamEntry != nil
	return err
}

func (l *entryLister) compare(a, b listedEntry) int {
	if l.req.GetNewestFirst() {
		a, b = b, a
	}
	return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.part.number, b.part.number), cmp.Compare(a.Offset, b.Offset))
}

// merge chooses the entries of the page from the matches of all partitions. The page ends before the first entry that
// an unscanned entry of another partition might precede.
func (l *entryLister) merge() (page []listedEntry) {
	var all []listedEntry
	for _, part := range l.parts {
		all = append(all, part.matches...)
	}
	slices.SortFunc(all, l.compare)
	size := 0
	for _, e := range all[:min(len(all), l.limit)] {
		size += e.Size()
		if l.req.GetOmitPayload() {
			size -= int(e.PayloadBytes)
		}
		early := slices.ContainsFunc(l.parts, func(p *listedPart) bool { return p.more && l.compare(p.last, e) < 0 })
		if early || size > convert.ResponseBytes && len(page) > 0 {
			break
		}
		page = append(page, e)
		e.part.taken++
	}
	return page
}

func (e listedEntry) lacksPayload() bool {
	return uint64(len(e.Payload)) != e.PayloadBytes && !e.Erased()
}

// loadPayloads loads the large payloads of a partition's entries in the page. An entry that was trimmed since the scan
// stays without its payload, and is left out of the response.
func (s *Streams) loadPayloads(ctx context.Context, l *entryLister, part *listedPart) error {
	taken := part.matches[:part.taken]
	if l.req.GetOmitPayload() || !slices.ContainsFunc(taken, listedEntry.lacksPayload) {
		return nil
	}
	at := stream.EntryID{Partition: part.number, Offset: part.head} // a replica that is behind the scan is refused
	return s.browse(ctx, l.stream, "after", at, func(r record.Reader, p *record.Partition) error {
		for _, e := range taken {
			if !e.lacksPayload() || e.Offset <= p.Trimmed {
				continue
			}
			now, err := p.Entry(r, e.Offset) // read again, since the entry may have been erased
			if err == nil {
				err = p.LoadPayload(r, now)
			}
			if err != nil {
				return err
			}
			*e.StreamEntry = *now
		}
		return nil
	})
}

func (l *entryLister) respond(page []listedEntry) *sealanev1.ListEntriesResponse {
	out := &sealanev1.ListEntriesResponse{}
	for _, e := range page {
		if l.req.GetOmitPayload() {
			e.Payload = nil
		} else if e.lacksPayload() {
			continue
		}
		out.Entries = append(out.Entries,
			convert.EntryOf(l.stream.Part(e.part.number), e.StreamEntry, e.part.withdrawn))
	}
	var edges []byte
	more := false
	for _, part := range l.parts {
		part.advance(l.req.GetNewestFirst())
		edges = binary.BigEndian.AppendUint64(edges, part.edge)
		more = more || part.more
	}
	if more {
		out.NextPageToken = request.PageToken(request.ListEntries, l.filters(), edges)
	}
	if !l.req.GetAllPartitions() {
		out.Head = l.parts[0].head
		if !l.req.GetNewestFirst() {
			out.NextAfter = l.parts[0].edge
		}
	}
	return out
}

// advance sets where the next page resumes in this partition: at the first matching entry that this page left out, or
// else after the end of the scan.
func (p *listedPart) advance(newestFirst bool) {
	switch {
	case p.taken < len(p.matches) && newestFirst:
		p.edge = p.matches[p.taken].Offset + 1
		p.more = true
	case p.taken < len(p.matches):
		p.edge = p.matches[p.taken].Offset - 1
		p.more = true
	case p.last.StreamEntry != nil:
		p.edge = p.last.Offset
	}
}
