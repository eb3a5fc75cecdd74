package operationapi

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"
)

// An attribute may identify a person, so nothing stores it, not even as a hash. The call that registers an erasure
// searches for the attribute, and the operation has only the IDs that were found. If the search runs out of time, or
// finds more than an operation holds, the operation keeps a page token from which another one continues.
//
// The search reads the entries of all shards before any message. In the other order it would miss an entry that is
// relayed and trimmed in between.

// searchTime bounds the search of one call, so that the call ends well within a client's default timeout.
const searchTime = 4 * time.Second

// searchPlace is how far a search has come.
type searchPlace struct {
	began    policy.Time // of the first page, which an earlier operation may have read
	messages bool        // the entries are done
	shard    uint32
	after    string // the cursor in the shard
}

func (p searchPlace) token() string {
	var e record.Encoder
	e.Time(p.began)
	e.Bool(p.messages)
	e.U32(p.shard)
	e.Text(p.after)
	return request.PageToken(request.EraseByAttribute, 0, e.B)
}

func parseSearchPlace(token string) (searchPlace, error) {
	b, err := request.ParsePageToken(request.EraseByAttribute, 0, token)
	if err != nil || token == "" {
		return searchPlace{}, err
	}
	d := record.Decoder{B: b}
	p := searchPlace{began: d.Time(), messages: d.Bool(), shard: d.U32(), after: d.Text()}
	if d.Finish() != nil {
		return searchPlace{}, request.ErrDamagedToken
	}
	return p, nil
}

// enterShard moves to the next of shards unless p is in one of them. It reports false at the end of the search.
func (p *searchPlace) enterShard(shards []*group.Shard) bool {
	for _, sh := range shards {
		if uint32(sh.Number) >= p.shard {
			p.shard = uint32(sh.Number)
			return true
		}
	}
	if p.messages {
		return false
	}
	*p = searchPlace{began: p.began, messages: true}
	return p.enterShard(shards)
}

// before reports whether a search comes to p before it comes to q.
func (p searchPlace) before(q searchPlace) bool {
	switch {
	case p.messages != q.messages:
		return q.messages
	case p.shard != q.shard:
		return p.shard < q.shard
	}
	return p.after < q.after
}

// find adds to an erasure the entries and messages that have an attribute, or else the copies of some IDs in streams.
//
// A repeated request cannot be recognized by its attribute. So it searches again, as far as its first try came, and
// takes the first try's IDs if it finds no others. Otherwise its hash differs, and it is refused as a conflict. An
// operation ID that is used again for another person thus never reports an erasure that has not happened.
func (s *Service) find(
	ctx context.Context, operationID string, wanted *sealanev1.Erase, streams []string, w *controlops.Work,
) error {
	first, err := catalog.GetWork(s.groups.ControlState(), registeredID(w.Namespace, operationID))
	if err != nil {
		return err
	}
	end := searchPlace{messages: true, shard: math.MaxUint32}
	if first != nil && first.NextPage != "" {
		if end, err = parseSearchPlace(first.NextPage); err != nil {
			return err
		}
	}
	wanted.Stream = strings.Join(streams, " ") // a search is sent to other nodes as a request
	if err := s.search(ctx, wanted, end, w); err != nil {
		return err
	}
	w.Entries = command.SortEntries(w.Entries)
	w.Messages = controlops.SortIDs(w.Messages)
	if first != nil && containsAll(first.Entries, w.Entries) && containsAll(first.Messages, w.Messages) {
		w.Entries = first.Entries
		w.Messages = first.Messages
	}
	return nil
}

func containsAll[T comparable](list, items []T) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !slices.Contains(list, item) })
}

// search adds the matches before end to w. It sets w.NextPage if it stops before it has read everything.
func (s *Service) search(ctx context.Context, p *sealanev1.Erase, end searchPlace, w *controlops.Work) error {
	place, err := parseSearchPlace(p.GetPageToken())
	if err != nil {
		return err
	}
	shards, err := s.reader.ShardsFor(ctx, w.Namespace, "", read.Linearizable)
	if err != nil {
		return err
	}
	within := searchTime
	if deadline, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(deadline)/2)
	}
	start := time.Now()
	seen := map[command.EntryToErase]bool{}
	for place.enterShard(shards) {
		if time.Since(start) > within || !place.before(end) {
			w.NextPage = place.token()
			return nil
		}
		p.PageToken = place.token()
		page, err := s.searchPage(ctx, p)
		if err != nil {
			return err
		}
		place.began = cmp.Or(place.began, page.at)
		if w.Listed || p.GetAttribute() != "" {
			w.AsOf = place.began
		}
		for _, match := range page.Matches {
			previous := place
			place.after = string(match.Key)
			if end.before(place) || !addMatch(w, match, seen) {
				w.NextPage = previous.token()
				return nil
			}
		}
		place.after = string(page.More)
		if page.More == nil {
			place.shard++
		}
	}
	return nil
}

// addMatch adds a match to w unless it is an entry that was seen before. It reports false if w is full.
func addMatch(w *controlops.Work, match query.ErasureMatch, seen map[command.EntryToErase]bool) bool {
	switch submitted := !match.Message.IsZero(); {
	case submitted && len(w.Messages) < controlops.MaxMessages:
		w.Messages = append(w.Messages, match.Message)
	case !submitted && seen[match.Entry]:
	case !submitted && len(w.Entries) < command.MaxErasedEntries:
		seen[match.Entry] = true
		w.Entries = append(w.Entries, match.Entry)
	default:
		return false
	}
	return true
}

// searchedPage is a page of a search, and the time of its shard.
type searchedPage struct {
	query.ErasureSearch
	at policy.Time
}

// searchPage reads the page at a page token. It takes a request, so that another node can prefetch the page's reads.
func (s *Service) searchPage(ctx context.Context, p *sealanev1.Erase) (page searchedPage, err error) {
	place, err := parseSearchPlace(p.GetPageToken())
	if err != nil {
		return page, err
	}
	sh, err := s.groups.ShardAt(uint16(place.shard))
	if err != nil {
		return page, err
	}
	namespace := auth.NamespaceOf(ctx)
	search := query.ErasureSearch{
		Namespace: namespace,
		Attribute: new(request.Checker).Attribute("attribute", p.GetAttribute()),
		Originals: map[stream.Originals]bool{},
		After:     []byte(place.after),
	}
	if p.GetAttribute() == "" {
		search.Streams = strings.Fields(p.GetStream())
	} else {
		search.Originals[stream.Original(search.Attribute.Name+"="+search.Attribute.Value)] = true
	}
	for _, text := range slices.Concat(p.GetEventIds(), p.GetMessageIds()) {
		search.Originals[stream.Original(text)] = true
		if id, ok := stream.ParseEventID(text); ok {
			search.Events = append(search.Events, id)
		}
	}
	err = s.reader.Confirmed(read.Whole(ctx, namespace, p), sh, true, func(v *read.View) error {
		page = searchedPage{ErasureSearch: search, at: v.Now}
		if place.messages {
			return page.Messages(v.State)
		}
		return page.Entries(v.State)
	})
	return page, err
}
