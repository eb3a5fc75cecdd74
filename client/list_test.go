package client

import (
	"context"
	"errors"
	"iter"
	"slices"
	"testing"

	"google.golang.org/grpc"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// pager answers ListMessages page by page; the token of a page is the next page's number.
type pager struct {
	sealanev1.QueryServiceClient
	pages [][]string
	fail  int // page at which it fails; 0: never
	calls int
}

func (p *pager) ListMessages(_ context.Context, r *sealanev1.ListMessagesRequest, _ ...grpc.CallOption) (*sealanev1.ListMessagesResponse, error) {
	p.calls++
	i := 0
	if r.GetPageToken() != "" {
		i = int(r.GetPageToken()[0] - '0')
	}
	if p.fail != 0 && i == p.fail {
		return nil, errors.New("no more")
	}
	resp := &sealanev1.ListMessagesResponse{}
	for _, id := range p.pages[i] {
		resp.Messages = append(resp.Messages, &sealanev1.MessageSummary{Id: id})
	}
	if i+1 < len(p.pages) {
		resp.NextPageToken = string(rune('0' + i + 1))
	}
	return resp, nil
}

func TestIteratorStartsOverAfterABreak(t *testing.T) {
	c := &Client{query: &pager{pages: [][]string{{"a", "b"}, {"c"}}}}
	messages := c.Messages(t.Context(), &sealanev1.ListMessagesRequest{})
	for range messages {
		break
	}
	var got []string
	for m, err := range messages {
		must(t, err)
		got = append(got, m.GetId())
	}
	if !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("the second use gave %v", got)
	}
}

func TestMessagesWalksOverPages(t *testing.T) {
	for _, c := range []struct {
		name  string
		pages [][]string
		fail  int
		stop  string
		want  []string
		calls int
		err   bool
	}{
		{"one page", [][]string{{"a", "b"}}, 0, "", []string{"a", "b"}, 1, false},
		{"an empty page between", [][]string{{"a"}, {}, {"b"}}, 0, "", []string{"a", "b"}, 3, false},
		{"nothing", [][]string{{}}, 0, "", nil, 1, false},
		{"stopped early", [][]string{{"a", "b"}, {"c"}}, 0, "a", []string{"a"}, 1, false},
		{"an error on the way", [][]string{{"a"}, {"b"}}, 1, "", []string{"a"}, 2, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &pager{pages: c.pages, fail: c.fail}
			req := &sealanev1.ListMessagesRequest{}
			var got []string
			var failed error
			for m, err := range (&Client{query: p}).Messages(t.Context(), req) {
				if err != nil {
					failed = err
					continue
				}
				got = append(got, m.GetId())
				if m.GetId() == c.stop {
					break
				}
			}
			if !slices.Equal(got, c.want) || p.calls != c.calls || (failed != nil) != c.err {
				t.Errorf("got %v, %d calls, %v", got, p.calls, failed)
			}
			if req.GetPageToken() != "" {
				t.Error("the caller's request was changed")
			}
		})
	}
}

// late answers every listing with a position that is not applied yet, and so with no rows.
type late struct{ sealanev1.QueryServiceClient }

var lateReads = []*sealanev1.ReadMetadata{
	{AppliedPosition: "1:7", Node: "n1", Status: sealanev1.ReadStatus_ANSWERED}, {AppliedPosition: "3:8", Node: "n2", Status: sealanev1.ReadStatus_PENDING},
}

func (late) ListMessages(context.Context, *sealanev1.ListMessagesRequest, ...grpc.CallOption) (*sealanev1.ListMessagesResponse, error) {
	return &sealanev1.ListMessagesResponse{Reads: lateReads}, nil
}

func (late) ListDeadLetters(context.Context, *sealanev1.ListDeadLettersRequest, ...grpc.CallOption) (*sealanev1.ListDeadLettersResponse, error) {
	return &sealanev1.ListDeadLettersResponse{Reads: lateReads}, nil
}

func (late) ListUncertainAttempts(
	context.Context, *sealanev1.ListUncertainAttemptsRequest, ...grpc.CallOption,
) (*sealanev1.ListUncertainAttemptsResponse, error) {
	return &sealanev1.ListUncertainAttemptsResponse{Reads: lateReads}, nil
}

func (late) ListLanes(context.Context, *sealanev1.ListLanesRequest, ...grpc.CallOption) (*sealanev1.ListLanesResponse, error) {
	return &sealanev1.ListLanesResponse{Reads: lateReads}, nil
}

// A listing whose positions were not applied in time is an error, not an empty result.
func TestListingsThatAreLate(t *testing.T) {
	c, at := &Client{query: late{}}, []string{"1:5", "3:9"}
	for name, err := range map[string]error{
		"messages":     firstError(c.Messages(t.Context(), &sealanev1.ListMessagesRequest{Positions: at})),
		"dead letters": firstError(c.DeadLetters(t.Context(), &sealanev1.ListDeadLettersRequest{Positions: at})),
		"uncertain":    firstError(c.UncertainAttempts(t.Context(), &sealanev1.ListUncertainAttemptsRequest{Positions: at})),
		"lanes":        firstError(c.Lanes(t.Context(), &sealanev1.ListLanesRequest{Positions: at})),
	} {
		if p, ok := errors.AsType[*PendingError](err); !ok || *p != (PendingError{Position: "3:9", Applied: "3:8", Node: "n2"}) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func firstError[T any](rows iter.Seq2[T, error]) error {
	for _, err := range rows {
		if err != nil {
			return err
		}
	}
	return nil
}
