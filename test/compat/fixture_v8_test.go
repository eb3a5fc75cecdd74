package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// entries are the payloads of the stream "events".
var entries = []string{"entry 1", "entry 2", "entry 3", "entry 4"}

// defineVersion8 adds broker destinations with waiting messages, API keys, and a stream with a subscription of each type.
func (s session) defineVersion8() {
	s.applyDestinations("testdata/destinations_v8.yaml")
	s.submit("kafka", "broker delivered", "DELIVERED") // so the lane stores which topic it reached
	for _, name := range []string{"kafka", "nats", "redis", "grpc"} {
		s.operate("lane", "pause", name)
		s.submit(name, "broker "+name, "SCHEDULED")
	}

	s.operate("namespace", "create", "acme")
	s.createKey("active")
	s.operate("api-key", "revoke", s.createKey("revoked"))

	s.operate("lane", "pause", "relayed")
	ctx := step(s.t)
	_, err := s.client.Streams().ApplyStream(ctx, &sealanev1.ApplyStreamRequest{Name: "events", Stream: &sealanev1.Stream{}})
	must(s.t, err)
	hour := durationpb.New(time.Hour)
	for name, definition := range map[string]*sealanev1.Subscription{
		"workers":    {Stream: "events", Type: "stream", Lease: hour, RetryDelaySeconds: proto.Float64(0)},
		"projection": {Stream: "events", Type: "event_store", Lease: hour},
		"push":       {Stream: "events", Type: "push", Destination: "relayed"},
	} {
		_, err := s.client.Subscriptions().ApplySubscription(ctx, &sealanev1.ApplySubscriptionRequest{Name: name, Subscription: definition})
		must(s.t, err)
	}
}

// useStream leaves each subscription halfway: the group with an ack, a dead letter and an open lease, the projection
// with an owner and a position, and the push subscription with a relay mark at a full lane.
func (s session) useStream() {
	ctx := step(s.t)
	for _, payload := range entries {
		s.publish(payload)
	}
	leased := s.read(&sealanev1.ReadRequest{Name: "workers", Count: 3}, entries[:3]...).GetDeliveries()
	s.ack(leased[0].GetReceipt())
	_, err := s.client.Subscriptions().Nack(ctx, &sealanev1.NackRequest{
		Name: "workers", Receipts: []string{leased[1].GetReceipt()}, Error: "bad", Permanent: true,
	})
	must(s.t, err)
	s.IDs["group acked"], s.IDs["group dead"] = leased[0].GetMessageId(), leased[1].GetMessageId()
	s.awaitState("group dead", "DEAD_LETTERED")
	s.Receipt = leased[2].GetReceipt()

	s.OwnerToken = s.read(&sealanev1.ReadRequest{Name: "projection", Count: 2}, entries[:2]...).GetOwnerToken()
	_, err = s.client.Subscriptions().Commit(ctx, &sealanev1.CommitRequest{
		Name: "projection", OwnerToken: s.OwnerToken, EntryIds: []string{"0-2"},
	})
	must(s.t, err)

	s.await("relayed messages", 2, func() (any, error) {
		r, err := s.client.Query().ListMessages(ctx, &sealanev1.ListMessagesRequest{Destination: "relayed"})
		return len(r.GetMessages()), err
	})
}

// finishVersion8 goes on with each subscription from where it was, and sends the message that waits for Kafka. The
// caller checks that the receiver gets each entry once.
func (s session) finishVersion8() {
	if p := s.publish(entries[0]); !p.GetDeduplicated() || p.GetEntryId() != "0-1" {
		s.t.Errorf("a repeated publish gave %+v", p)
	}
	s.read(&sealanev1.ReadRequest{Name: "workers", Count: 10}, entries[3]) // the third entry is still leased
	s.ack(s.Receipt)
	projection := &sealanev1.ReadRequest{Name: "projection", Count: 10}
	if !s.backup { // after a restore the owner must claim again
		projection.OwnerToken, projection.After = s.OwnerToken, []string{"0-2"}
	}
	s.read(projection, entries[2:]...)

	s.operate("lane", "resume", "relayed")
	s.await("the relayed entries", true, func() (any, error) {
		got := s.receiver.payloads()
		return !slices.ContainsFunc(entries, func(e string) bool { return !slices.Contains(got, e) }), nil
	})

	records := func() int64 { return s.kafka.PartitionInfo("orders", 0).HighWatermark }
	before := records()
	s.operate("lane", "resume", "kafka")
	s.awaitState("broker kafka", "DELIVERED")
	if n := records() - before; n != 1 {
		s.t.Errorf("Kafka got %d records, want 1", n)
	}
}

// checkAPIKeys starts a node with authentication. The active key must work, and the revoked one must not.
func (s session) checkAPIKeys(machine *testnode.Machine) {
	cfg := &machine.Config
	dir := filepath.Join(s.t.TempDir(), "tls")
	s.program.run(s.t, "certs", "dev", dir)
	cfg.AuthConfig = dir + "/auth.yaml"
	cfg.TLSCA = dir + "/ca.pem"
	cfg.TLSCert = dir + "/node.pem"
	cfg.TLSKey = dir + "/node.key"
	node := machine.Start()
	defer machine.Stop()
	list := func(key string) error {
		_, err := s.program.output(step(s.t), "", "destination", "list",
			"--addr", node.GRPCAddr(), "--tls-ca", cfg.TLSCA, "--api-key", s.path(key+".key"))
		return err
	}
	testwait.NoError(s.t, "a call with the active key", func() error { return list("active") })
	if err := list("revoked"); !strings.Contains(fmt.Sprint(err), "CREDENTIAL_INVALID") {
		s.t.Errorf("with the revoked key: %v", err)
	}
}

// createKey writes a new API key into the fixture, and returns its ID.
func (s session) createKey(name string) string {
	var created struct {
		Key    string
		APIKey struct{ ID string } `json:"api_key"`
	}
	out := s.cli("api-key", "create", name, "--namespace", "acme", "--role", "reader", "--reason", "test")
	must(s.t, json.Unmarshal([]byte(out), &created))
	must(s.t, os.WriteFile(s.path(name+".key"), []byte(created.Key), 0o600))
	return created.APIKey.ID
}

func (s session) publish(payload string) *sealanev1.PublishResponse {
	s.t.Helper()
	return s.publishAs("order.paid", payload)
}

// publishAs sets no submit_by, which the client would take from today's date.
func (s session) publishAs(eventType, payload string) *sealanev1.PublishResponse {
	s.t.Helper()
	p, err := s.client.Streams().Publish(step(s.t), &sealanev1.PublishRequest{
		Stream: "events", EventType: eventType, IdempotencyKey: payload, Payload: []byte(payload),
	})
	must(s.t, err)
	return p
}

// read requires one read to return exactly these payloads.
func (s session) read(request *sealanev1.ReadRequest, want ...string) *sealanev1.ReadResponse {
	s.t.Helper()
	request.Consumer = "consumer"
	response, err := s.client.Subscriptions().Read(step(s.t), request)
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

func (s session) ack(receipt string) {
	s.t.Helper()
	r, err := s.client.Subscriptions().Ack(step(s.t), &sealanev1.AckRequest{Name: "workers", Receipts: []string{receipt}})
	must(s.t, err)
	if result := r.GetResults()[0]; !result.GetOk() || result.GetRepeated() {
		s.t.Fatalf("ack: %v", result)
	}
}
