package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"uuid"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/contract/version"
)

// Version is the release of this client. In a build between releases, the User-Agent header also names the commit.
const Version = version.Base

// maxMessageBytes is the largest gRPC message: the largest payload (16 MiB) or batch of payloads, plus overhead.
const maxMessageBytes = 40 << 20

// Client talks to one Sealane cluster through whichever of its nodes can be reached. It is safe for concurrent use.
type Client struct {
	*shared
	scope scope

	delivery     sealanev1.DeliveryServiceClient
	query        sealanev1.QueryServiceClient
	destinations sealanev1.DestinationServiceClient
	control      sealanev1.ControlServiceClient
	cluster      sealanev1.ClusterServiceClient

	streams       sealanev1.StreamServiceClient
	subscriptions sealanev1.SubscriptionServiceClient
}

// shared is the state that a Client shares with the namespace-scoped clients that In returns.
type shared struct {
	options Options
	nodes   *pool
	view    *view
	// windows maps a destination to its idempotency window, if that window is too short for Options.SubmitBy.
	windows sync.Map

	serverTime atomic.Pointer[serverTime] // nil until a node has refused a submit_by
	// batchBytes is the batch size that is assumed to fit a proxy's request limit, or 0 if no limit is known.
	batchBytes atomic.Int64
	// applyVersion is the apply version that the cluster has last reported, which every node then supports.
	applyVersion atomic.Uint32

	ctx        context.Context // the context of background work; Close cancels it
	cancel     context.CancelFunc
	begin      sync.Mutex // serializes starting background work with stopping it
	background sync.WaitGroup
}

// Dial returns a client for the cluster at addr, which is one or more comma-separated host:port addresses. The client
// discovers the other nodes from the cluster. Dial does not wait for a connection; the first call does. Close the
// client after use.
func Dial(addr string, o Options) (*Client, error) {
	seeds, err := addresses(addr)
	if err != nil {
		return nil, err
	}
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	tokens := newTokenSource(o)
	if tokens != nil {
		o.DialOptions = append(slices.Clip(o.DialOptions), grpc.WithPerRPCCredentials(tokens))
	}
	c := newClient(o, seeds, func(addr string) (link, error) { return dialLink(addr, o) })
	if tokens != nil {
		tokens.client = c
	}
	// Report options that gRPC rejects now, rather than at the first call.
	if err := c.nodes.openAll(); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: DialOptions: %w", ErrOptions, err), c.Close())
	}
	return c, nil
}

// newClient assembles a Client. open creates the connection to one node.
func newClient(o Options, seeds []string, open func(addr string) (link, error)) *Client {
	s := &shared{options: o, nodes: newPool(seeds, o.Static, open), view: newView()}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	c := s.client(scope{})
	s.nodes.probe = c.probe
	return c
}

func (s *shared) client(in scope) *Client {
	c := &Client{shared: s, scope: in}
	r := &router{c: c}
	c.delivery = sealanev1.NewDeliveryServiceClient(r)
	c.query = sealanev1.NewQueryServiceClient(r)
	c.destinations = sealanev1.NewDestinationServiceClient(r)
	c.control = sealanev1.NewControlServiceClient(r)
	c.cluster = sealanev1.NewClusterServiceClient(r)
	c.streams = sealanev1.NewStreamServiceClient(r)
	c.subscriptions = sealanev1.NewSubscriptionServiceClient(r)
	return c
}

// Close closes all connections. Calls in progress fail, and submits among them end as maybe accepted. Close any streams
// first. On a client that In returned, it does nothing.
func (c *Client) Close() error {
	if c.scope.named {
		return nil
	}
	c.begin.Lock()
	c.cancel()
	c.begin.Unlock()
	err := c.nodes.close()
	c.background.Wait()
	return err
}

// inBackground runs f in a goroutine that Close waits for. It returns false if the client is closed.
func (c *Client) inBackground(f func()) bool {
	c.begin.Lock()
	defer c.begin.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.background.Go(f)
	return true
}

// probe checks in the background whether a failed node responds again, and records the result as the node's health.
func (c *Client) probe(e *endpoint) {
	c.inBackground(func() {
		ctx, cancel := context.WithTimeout(c.ctx, probeWithin)
		defer cancel()
		err := e.link.connect(ctx)
		if err != nil {
			err = &unreachableError{code: codes.Unavailable, text: connectText(err), err: err}
		} else {
			err = ping(ctx, e.link)
		}
		c.nodes.probed(e, err)
	})
}

// Delivery returns the generated client for cancel, reschedule and batches. Its calls go to a reachable node, and are
// retried on another only if the error shows that they had no effect, or if a request ID makes them idempotent. For
// submits, prefer Submit and Stream.
func (c *Client) Delivery() sealanev1.DeliveryServiceClient { return c.delivery }

// Query returns the generated client for reads. Its calls are retried on other nodes until one answers. See also Get,
// WaitPosition and Watch.
func (c *Client) Query() sealanev1.QueryServiceClient { return c.query }

// Destinations returns the generated client for destinations. Reads are retried on other nodes; apply, update and
// delete only if the error shows that they had no effect.
func (c *Client) Destinations() sealanev1.DestinationServiceClient { return c.destinations }

// Control returns the generated client for control operations. Its calls are retried on other nodes, because the
// operation ID makes them idempotent. See also WatchOperation.
func (c *Client) Control() sealanev1.ControlServiceClient { return c.control }

// Cluster returns the generated client for the cluster itself. Its calls are retried on other nodes, except that
// CreateInvitation is retried only if the error shows that it had no effect, and the streaming call Backup never.
func (c *Client) Cluster() sealanev1.ClusterServiceClient { return c.cluster }

// Streams returns the generated client for streams. Reads are retried on other nodes, and writes only if they cannot
// take effect twice. To publish, prefer Publish, PublishBatch and Publisher.
func (c *Client) Streams() sealanev1.StreamServiceClient { return c.streams }

// Subscriptions returns the generated client for subscriptions, which retries like that of Streams. A Read whose
// response was lost is retried, which releases the messages that it had leased. Read, Ack, Nack, Extend and
// Commit are for programs that manage leases themselves; others should prefer Consume and Follow.
func (c *Client) Subscriptions() sealanev1.SubscriptionServiceClient { return c.subscriptions }

// NewKey generates a random version 7 UUID, for use as an idempotency key, request ID or operation ID. It begins with
// the time, so consecutive keys are adjacent in a node's tables, which is cheaper for the node than random positions.
func NewKey() string { return uuid.NewV7().String() }
