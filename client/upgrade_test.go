package client

import (
	"testing"

	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// It must not run in parallel, because it replaces newFieldsIn.
func TestOlderNodeIsSentNothingThatItWouldIgnore(t *testing.T) {
	listed := newFieldsIn
	t.Cleanup(func() { newFieldsIn = listed })
	newFieldsIn = func(request any) []string {
		if m, ok := request.(*sealanev1.SubmitRequest); ok && m.GetEventType() != "" {
			return []string{"event_type"}
		}
		return nil
	}
	plain := Message{Destination: "d"}
	withNewField := Message{Destination: "d", EventType: "paid"}
	withNamespace := Message{Destination: "d", Namespace: new("acme")}
	for _, c := range []struct {
		name               string
		cluster, supported rules.Version
		message            Message
		refused            bool
	}{
		{"new field, upgraded cluster", rules.Newest, rules.Newest, withNewField, false},
		{"new field, held cluster", rules.Floor, rules.Newest, withNewField, false}, // the node decides
		{"new field, previous release", rules.Floor, rules.Floor, withNewField, true},
		{"namespace, previous release", rules.Floor, rules.Floor, withNamespace, false},
		{"namespace, older release", rules.Floor - 1, rules.Floor - 1, withNamespace, true},
		{"plain message, older release", rules.Floor - 1, rules.Floor - 1, plain, false},
	} {
		for way, submit := range map[string]func(*testing.T, *Client, Message) error{
			"call":   submitByCall,
			"stream": submitByStream,
		} {
			t.Run(c.name+", "+way, func(t *testing.T) {
				cluster := newFakeCluster(t, 1, func(f *fakeCluster) {
					f.applyVersion = c.cluster
					f.supported = c.supported
				})
				err := submit(t, cluster.dial(cluster.addrs(), Options{}), c.message)
				if !c.refused {
					must(t, err)
					return
				}
				if e, ok := AsError(err); !ok || e.Reason != ReasonUpgradeRequired {
					t.Errorf("%v, want %s", err, ReasonUpgradeRequired)
				}
				if sent := cluster.nodes[0].direct.Load(); sent != 0 {
					t.Errorf("the node got %d submits", sent)
				}
			})
		}
	}
}

func submitByCall(t *testing.T, c *Client, m Message) error {
	_, err := c.Submit(t.Context(), m)
	return err
}

func submitByStream(t *testing.T, c *Client, m Message) error {
	s := c.Stream(t.Context())
	defer s.Close()
	result := make(chan error, 1)
	must(t, s.Submit(m, func(_ Accepted, err error) { result <- err }))
	return <-result
}

func TestNamesNamespace(t *testing.T) {
	acme := new("acme")
	for _, c := range []struct {
		request any
		want    bool
	}{
		{(*sealanev1.SubmitRequest)(nil), false},
		{&sealanev1.SubmitRequest{Namespace: new("")}, true},
		{&sealanev1.PublishRequest{}, false},
		{&sealanev1.PublishRequest{Namespace: acme}, true},
		{&sealanev1.SubmitBatchRequest{Messages: []*sealanev1.SubmitRequest{{}}}, false},
		{&sealanev1.SubmitBatchRequest{Messages: []*sealanev1.SubmitRequest{{}, {Namespace: acme}}}, true},
		{&sealanev1.PublishBatchRequest{Entries: []*sealanev1.PublishRequest{{}, {Namespace: acme}}}, true},
	} {
		if got := namesNamespace(c.request); got != c.want {
			t.Errorf("%T %v: %t, want %t", c.request, c.request, got, c.want)
		}
	}
}

func TestOlderNodeIsSentNoVersions(t *testing.T) {
	cluster := newFakeCluster(t, 1, func(f *fakeCluster) {
		f.applyVersion = rules.Floor
		f.supported = rules.Floor
	})
	c := cluster.dial(cluster.addrs(), Options{})
	small := Entry{Stream: "s", EventType: "v1", Versions: map[string][]byte{"v2": nil}}
	large := Entry{Stream: "s", EventType: "v1", Versions: map[string][]byte{"v2": make([]byte, largeItem)}}
	_, byCall := c.Publish(t.Context(), small)
	_, byStream := c.PublishBatch(t.Context(), []Entry{small})
	_, byBatch := c.PublishBatch(t.Context(), []Entry{large})
	for way, err := range map[string]error{"call": byCall, "stream": byStream, "batch": byBatch} {
		if e, ok := AsError(err); !ok || e.Reason != ReasonUpgradeRequired {
			t.Errorf("%s: %v, want %s", way, err, ReasonUpgradeRequired)
		}
	}
}
