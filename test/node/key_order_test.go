package node

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/sealane/sealane/internal/catalog"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// passHeld forces what a leadership transfer does by chance: the shard has no leader for the first item, which is held,
// and has one again for the second.
func passHeld(t *testnode.T, n *server.Node, number uint16, first, second func()) {
	t.Helper()
	ref := partsOf(n).Groups.Shards()[number].Ref
	term, local := ref.Term.Swap(0), ref.Local.Swap(nil)
	first()
	testwait.Until(t, "the first item is held", func() bool { return ref.Waiting() > 0 })
	ref.Local.Store(local)
	ref.Term.Store(term)
	second()
}

// The second item must arrive before the held one is tried again, so one round could pass by luck.
const passRounds = 10

func TestHeldSubmitIsNotPassed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		receiver := newReceiver(t)
		c := startCluster(t, 1)
		ctx := testwait.Context(t, patience)
		c.apply(ctx, "n1", "out", receiver.URL+"/ok")
		call, err := sealanev1.NewDeliveryServiceClient(c.conn("n1")).SubmitStream(ctx)
		t.Must(err)
		var want []string
		send := func() {
			payload := fmt.Sprint(len(want))
			want = append(want, payload)
			m := &sealanev1.SubmitRequest{Destination: "out", OrderingKey: "k", Payload: []byte(payload)}
			t.Must(call.Send(&sealanev1.SubmitStreamRequest{Items: []*sealanev1.SubmitStreamItem{{Message: m}}}))
		}
		n := c.Node("n1")
		for range passRounds {
			passHeld(t, n, shardOf(t, partsOf(n).Groups, "out").Number, send, send)
			testwait.Until(t, "both are delivered", func() bool { return len(receiver.requests()) == len(want) })
		}
		var got []string
		for _, r := range receiver.requests() {
			got = append(got, string(r.body))
		}
		if !slices.Equal(got, want) {
			t.Errorf("delivered in the order %v", got)
		}
	})
}

func TestHeldPublishIsNotPassed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 1)
		ctx := testwait.Context(t, patience)
		streams := sealanev1.NewStreamServiceClient(c.conn("n1"))
		if _, err := streams.ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Stream: &sealanev1.Stream{Name: "orders"}}); err != nil {
			t.Fatal(err)
		}
		n := c.Node("n1")
		d, err := partsOf(n).Definitions.Definition(ctx, catalog.Streams, "default", "orders")
		t.Must(err)
		call, err := streams.PublishStream(ctx)
		t.Must(err)
		var sent, answered uint64
		send := func() {
			sent++
			item := &sealanev1.PublishStreamItem{Sequence: sent, Entry: &sealanev1.PublishRequest{Stream: "orders", OrderingKey: "k"}}
			t.Must(call.Send(&sealanev1.PublishStreamRequest{Items: []*sealanev1.PublishStreamItem{item}}))
		}
		for range passRounds {
			passHeld(t, n, d.Shards[0].Number, send, send)
			for answered < sent {
				response, err := call.Recv()
				t.Must(err)
				for _, r := range response.GetResults() {
					answered++
					if want := fmt.Sprint("0-", r.GetSequence()); r.GetPublished().GetEntryId() != want {
						t.Errorf("%v, want the entry ID %s", r, want)
					}
				}
			}
		}
	})
}

// After a crash, a node may get its definitions back just after the first item of a request has stopped waiting.
func TestItemWithoutItsDefinitionIsNotPassed(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		c := startCluster(t, 3)
		follower := c.follower()
		lookup := partsOf(c.Node(follower)).Definitions.NewLookup()
		found := func(ctx context.Context) [2]bool {
			_, errDestination := lookup.Destination(ctx, "default", "out")
			_, errStream := lookup.Definition(ctx, catalog.Streams, "default", "orders")
			return [2]bool{errDestination == nil, errStream == nil}
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		first := found(ended)
		c.apply(t.Context(), follower, "out", "http://127.0.0.1:1")
		c.through(follower).put("streams/orders", `{}`)
		if second := found(t.Context()); first != [2]bool{} || second != first {
			t.Errorf("the first item has found %v, and the second %v", first, second)
		}
	})
}
