package read

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/bug"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/shard/record"
)

// A query reads hundreds of keys, and each would cost a round trip on another node's replica. So the request goes along
// when a remote view is opened. The other node prefetches the query's reads: it runs the same function on its snapshot,
// with all other shards empty, and returns every record that the function has read. The calling node then runs the
// query on those records, and merges the shards as it does for its own replicas.
//
// The result never depends on the prefetch. Whatever it did not read is fetched from the same snapshot, key by key.

// prefetchBytes bounds the records that one prefetch returns.
const prefetchBytes = 2 << 20

type (
	queryKey    struct{}
	prefetchKey struct{}
)

type wholeQuery struct {
	namespace string
	request   proto.Message
}

// Whole returns a context in which the views on other nodes come with all that a query reads. request must be of a type
// that was given to Serve.
func Whole(ctx context.Context, namespace string, request proto.Message) context.Context {
	return context.WithValue(ctx, queryKey{}, wholeQuery{namespace, request})
}

// queryOf returns the query of a context from Whole, or nil.
func queryOf(ctx context.Context) *peerv1.ViewQuery {
	q, ok := ctx.Value(queryKey{}).(wholeQuery)
	if !ok {
		return nil
	}
	request, err := proto.Marshal(q.request)
	if err != nil {
		return nil // the query itself refuses a request with invalid text
	}
	return &peerv1.ViewQuery{Kind: string(proto.MessageName(q.request)), Namespace: q.namespace, Request: request}
}

// Serve lets other nodes have a query's reads prefetched here. query must only read. Its caller has a namespace and no
// roles.
func Serve[Request proto.Message, Response any](rd *Reader, query func(context.Context, Request) (Response, error)) {
	var none Request
	rd.queries.Store(string(proto.MessageName(none)), func(ctx context.Context, encoded []byte) {
		request := none.ProtoReflect().New().Interface().(Request)
		if proto.Unmarshal(encoded, request) == nil {
			_, _ = query(ctx, request) // the calling node meets the same error, and reports it
		}
	})
}

// Prefetch runs another node's query on a local view of a shard, and returns what it has read. q may be nil.
func (rd *Reader) Prefetch(
	ctx context.Context, sh *group.Shard, v *View, q *peerv1.ViewQuery,
) (reads []*peerv1.ViewRead) {
	r := &prefetch{shard: sh, view: v}
	if _, err := record.ReadMeta(r); err != nil { // every view begins with this read
		return nil
	}
	if run, ok := rd.queries.Load(q.GetKind()); ok {
		ctx = access.With(ctx, &access.Caller{Namespace: q.GetNamespace()})
		ctx = group.WithoutCatchUp(ctx)
		ctx = context.WithValue(ctx, prefetchKey{}, r)
		// The prefetch is only an optimization, so the view is still served after a panic.
		if rd.proc.Bugs.Run(bug.Call, func() { run.(func(context.Context, []byte))(ctx, q.GetRequest()) }) != nil {
			return nil
		}
	}
	return r.reads
}

// prefetch is a record.Reader that records what is read from a view.
type prefetch struct {
	shard *group.Shard
	view  *View

	mu    sync.Mutex
	reads []*peerv1.ViewRead
	bytes int
}

var errPrefetchFull = errors.New("server: the prefetch has read enough")

func prefetchOf(ctx context.Context) *prefetch {
	r, _ := ctx.Value(prefetchKey{}).(*prefetch)
	return r
}

// viewOf returns the view that the prefetching query gets of a shard.
func (r *prefetch) viewOf(sh *group.Shard) *View {
	v := &View{State: emptyState{}, Leader: true, Close: func() {}, Read: &sealanev1.ReadMetadata{}, prefetching: true}
	if sh == r.shard {
		v.State = r
		v.Applied = r.view.Applied
		v.Clock = r.view.Clock
		v.Now = r.view.Now
	}
	return v
}

// record keeps the result of a step. It fails once the prefetch has read its bound, which ends the query.
func (r *prefetch) record(step *peerv1.ViewRequest, result *peerv1.ViewResponse) error {
	read := &peerv1.ViewRead{Step: step, Result: result}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes >= prefetchBytes {
		return errPrefetchFull
	}
	r.bytes += proto.Size(read)
	r.reads = append(r.reads, read)
	return nil
}

// Get is part of record.Reader.
func (r *prefetch) Get(key []byte) (value []byte, ok bool, err error) {
	value, ok, err = r.view.State.Get(key)
	if err != nil {
		return nil, false, err
	}
	result := &peerv1.ViewResponse{}
	if ok {
		result.Pairs = []*peerv1.ViewPair{{Value: bytes.Clone(value)}}
	}
	step := &peerv1.ViewRequest_Get{Get: &peerv1.ViewGet{Key: bytes.Clone(key)}}
	return value, ok, r.record(&peerv1.ViewRequest{Step: step}, result)
}

// Scan is part of record.Reader.
func (r *prefetch) Scan(lower, upper []byte, reverse bool, fn func(key, value []byte) (bool, error)) error {
	scan := &peerv1.ViewScan{Lower: bytes.Clone(lower), Upper: bytes.Clone(upper), Reverse: reverse}
	result := &peerv1.ViewResponse{}
	size := 0
	err := r.view.State.Scan(lower, upper, reverse, func(key, value []byte) (more bool, err error) {
		result.Pairs = append(result.Pairs, &peerv1.ViewPair{Key: bytes.Clone(key), Value: bytes.Clone(value)})
		if size += len(key) + len(value); size >= ViewBytes {
			err = errPrefetchFull
		} else {
			more, err = fn(key, value)
		}
		result.More = !more || err != nil
		return more, err
	})
	if err != nil && !result.More {
		return err // the state cannot be read, so the pairs may not be all
	}
	return errors.Join(r.record(&peerv1.ViewRequest{Step: &peerv1.ViewRequest_Scan{Scan: scan}}, result), err)
}

type emptyState struct{}

func (emptyState) Get([]byte) ([]byte, bool, error) { return nil, false, nil }

func (emptyState) Scan(_, _ []byte, _ bool, _ func(key, value []byte) (bool, error)) error {
	return nil
}

// knownReads holds the results of a prefetch on the calling node.
type knownReads map[stepKey]*peerv1.ViewResponse

// stepKey identifies a get or a scan, whatever the scan's limit.
type stepKey struct {
	lower, upper  string
	scan, reverse bool
}

func keyOfStep(step *peerv1.ViewRequest) stepKey {
	if s := step.GetScan(); s != nil {
		return stepKey{lower: string(s.GetLower()), upper: string(s.GetUpper()), scan: true, reverse: s.GetReverse()}
	}
	return stepKey{lower: string(step.GetGet().GetKey())}
}

func knownReadsOf(reads []*peerv1.ViewRead) knownReads {
	known := make(knownReads, len(reads))
	for _, read := range reads {
		// Of two scans of one range, the one that got further serves both.
		key, result := keyOfStep(read.GetStep()), read.GetResult()
		if len(result.GetPairs()) >= len(known[key].GetPairs()) {
			known[key] = result
		}
	}
	return known
}
