package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// entries are the payloads of the stream "events".
var entries = []string{"entry 1", "entry 2", "entry 3", "entry 4"}

// version8 is what a fixture holds from apply version 8 on.
type version8 struct {
	kafka                 *kfake.Cluster
	receipt               string // of the open lease on the third entry
	ownerToken            string // of the projection
	activeKey, revokedKey string // files with API keys
}

// defineVersion8 adds broker destinations with waiting messages, API keys, and a stream with a subscription of each type.
func (s session) defineVersion8() {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	must(s.t, err)
	s.t.Cleanup(kafka.Close)
	s.v8 = &version8{kafka: kafka}
	s.applyDestinations("testdata/destinations_v8.yaml", "$KAFKA", kafka.ListenAddrs()[0])
	s.submit("kafka", "broker delivered", "DELIVERED") // so the lane stores which topic it reached
	for _, name := range []string{"kafka", "nats", "redis", "grpc"} {
		s.operate("lane", "pause", name)
		s.submit(name, "broker "+name, "SCHEDULED")
	}

	s.operate("namespace", "create", "acme")
	s.v8.activeKey, _ = s.createKey("active")
	var id string
	s.v8.revokedKey, id = s.createKey("revoked")
	s.operate("api-key", "revoke", id)

	s.operate("lane", "pause", "relayed")
	c, ctx := s.dial(), step(s.t)
	_, err = c.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Name: "events", Stream: &sealanev1.Stream{}})
	must(s.t, err)
	hour := durationpb.New(time.Hour)
	for name, definition := range map[string]*sealanev1.Subscription{
		"workers":    {Stream: "events", Type: "stream", Lease: hour, RetryDelaySeconds: proto.Float64(0)},
		"projection": {Stream: "events", Type: "event_store", Lease: hour},
		"push":       {Stream: "events", Type: "push", Destination: "relayed"},
	} {
		_, err := c.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Name: name, Subscription: definition})
		must(s.t, err)
	}
}

// useStream leaves each subscription halfway: the group with an ack, a dead letter and an open lease, the projection
// with an owner and a position, and the push subscription with a relay mark at a full lane.
func (s session) useStream() {
	c, ctx := s.dial(), step(s.t)
	for _, payload := range entries {
		s.publish(c, payload)
	}
	leased := s.read(c, &sealanev1.ReadRequest{Name: "workers", Count: 3}, entries[:3]...).GetDeliveries()
	s.ack(c, leased[0].GetReceipt())
	_, err := c.Subscriptions().Nack(ctx, &sealanev1.NackRequest{
		Name: "workers", Receipts: []string{leased[1].GetReceipt()}, Error: "bad", Permanent: true,
	})
	must(s.t, err)
	s.ids["group acked"], s.ids["group dead"] = leased[0].GetMessageId(), leased[1].GetMessageId()
	s.awaitState("group dead", "DEAD_LETTERED")
	s.v8.receipt = leased[2].GetReceipt()

	s.v8.ownerToken = s.read(c, &sealanev1.ReadRequest{Name: "projection", Count: 2}, entries[:2]...).GetOwnerToken()
	_, err = c.Subscriptions().Commit(ctx, &sealanev1.CommitRequest{
		Name: "projection", OwnerToken: s.v8.ownerToken, EntryIds: []string{"0-2"},
	})
	must(s.t, err)

	s.await("relayed messages", 2, func() (any, error) {
		r, err := s.node.Query().ListMessages(ctx, &sealanev1.ListMessagesRequest{Destination: "relayed"})
		return len(r.GetMessages()), err
	})
}

// finishVersion8 goes on with each subscription from where it was, and sends the message that waits for Kafka. The
// caller checks that the receiver gets each entry once.
func (s session) finishVersion8(restored bool) {
	c := s.dial()
	if p := s.publish(c, entries[0]); !p.Deduplicated || p.EntryID != "0-1" {
		s.t.Errorf("a repeated publish gave %+v", p)
	}
	s.read(c, &sealanev1.ReadRequest{Name: "workers", Count: 10}, entries[3]) // the third entry is still leased
	s.ack(c, s.v8.receipt)
	projection := &sealanev1.ReadRequest{Name: "projection", Count: 10}
	if !restored { // after a restore the owner must claim again
		projection.OwnerToken, projection.After = s.v8.ownerToken, []string{"0-2"}
	}
	s.read(c, projection, entries[2:]...)

	s.operate("lane", "resume", "relayed")
	s.await("the relayed entries", true, func() (any, error) {
		got := s.receiver.payloads()
		return !slices.ContainsFunc(entries, func(e string) bool { return !slices.Contains(got, e) }), nil
	})

	records := func() int64 { return s.v8.kafka.PartitionInfo("orders", 0).HighWatermark }
	before := records()
	s.operate("lane", "resume", "kafka")
	s.awaitState("broker kafka", "DELIVERED")
	if n := records() - before; n != 1 {
		s.t.Errorf("Kafka got %d records, want 1", n)
	}
}

// checkAPIKeys starts the stopped node with authentication. The active key must work, and the revoked one must not.
func (s session) checkAPIKeys(p program, flags ...string) {
	dir := filepath.Join(s.t.TempDir(), "tls")
	s.released.run(s.t, "certs", "dev", dir)
	s.cluster.Use(string(p), slices.Concat(s.flags, flags, []string{
		"--auth-config", dir + "/auth.yaml", "--tls-ca", dir + "/ca.pem",
		"--tls-cert", dir + "/node.pem", "--tls-key", dir + "/node.key",
	})...)
	must(s.t, s.cluster.Launch(s.node))
	list := func(key string) error {
		_, err := s.released.output(step(s.t), "", "destination", "list",
			"--addr", s.node.Site.GRPC, "--tls-ca", dir+"/ca.pem", "--api-key", key)
		return err
	}
	eventually(s.t, func() error { return list(s.v8.activeKey) })
	if err := list(s.v8.revokedKey); !strings.Contains(fmt.Sprint(err), "CREDENTIAL_INVALID") {
		s.t.Errorf("with the revoked key: %v", err)
	}
	must(s.t, s.cluster.Kill(s.node))
}

// createKey returns the file and the ID of a new API key.
func (s session) createKey(name string) (file, id string) {
	var created struct {
		Key    string
		APIKey struct{ ID string } `json:"api_key"`
	}
	out := s.cli("api-key", "create", name, "--namespace", "acme", "--role", "reader", "--reason", "test")
	must(s.t, json.Unmarshal([]byte(out), &created))
	file = filepath.Join(s.t.TempDir(), name)
	must(s.t, os.WriteFile(file, []byte(created.Key), 0o600))
	return file, created.APIKey.ID
}

func (s session) dial() *client.Client {
	c, err := client.Dial(s.node.Site.GRPC, client.Options{Static: true})
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, c.Close()) })
	return c
}

func (s session) publish(c *client.Client, payload string) client.Published {
	s.t.Helper()
	p, err := c.Publish(step(s.t), client.Entry{
		Stream: "events", EventType: "order.paid", IdempotencyKey: payload, Payload: []byte(payload),
	})
	must(s.t, err)
	return p
}

// read requires one read to return exactly these payloads.
func (s session) read(c *client.Client, request *sealanev1.ReadRequest, want ...string) *sealanev1.ReadResponse {
	s.t.Helper()
	request.Consumer = "consumer"
	response, err := c.Subscriptions().Read(step(s.t), request)
	must(s.t, err)
	var got []string
	for _, d := range response.GetDeliveries() {
		got = append(got, string(d.GetPayload()))
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("%s read %q, want %q", request.GetName(), got, want)
	}
	return response
}

func (s session) ack(c *client.Client, receipt string) {
	s.t.Helper()
	r, err := c.Subscriptions().Ack(step(s.t), &sealanev1.AckRequest{Name: "workers", Receipts: []string{receipt}})
	must(s.t, err)
	if result := r.GetResults()[0]; !result.GetOk() || result.GetRepeated() {
		s.t.Fatalf("ack: %v", result)
	}
}
