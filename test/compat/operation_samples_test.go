package compat

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testapi"
)

// operationSample is a request for an operation. In its parameters, $M1 and $M2 stand for delivered messages, $E1 for
// an event, and $FROM and $TO for a node with a replica of shard 0 and one without.
type operationSample struct {
	id         string
	hash       string // how the hash began in release 0.14; empty if it depends on the cluster
	parameters string
	shown      string        // the parameters in the response, if they differ
	since      rules.Version // the first version that has its parameters, if that is after 14
	ignored    string        // the fields that make no other request of this one
}

const sampleFilter = `"filter": {"destination": "hook", "reason": "EXHAUSTED", "error_class": "TIMEOUT", "error": "x",
		"event_type": "a.*", "state": "EXPIRED", "failed_after": "2026-01-01T00:00:00Z",
		"failed_before": "2026-02-01T00:00:00Z"}`

// operationSamples has every kind of operation, in an order in which a cluster of four nodes accepts them.
var operationSamples = []operationSample{
	{id: "resend", parameters: `"replay": {"message_ids": ["$M1"], "version": "pinned", "allow_duplicate": true}`},
	{id: "replay", hash: "50d96ad2", parameters: `"replay": {` + sampleFilter + `, "version": "latest", "rate_per_second": 5,
		"ignore_expire_at": true, "dry_run": true}`},
	{id: "purge", hash: "64707671", parameters: `"purge": {"filter": {}, "rate_per_second": 5}`},
	{id: "purge-ids", parameters: `"purge": {"message_ids": ["$M1"], "dry_run": true}`},
	{id: "abandon", hash: "a094633e", parameters: `"abandon_export": {"filter": {"subscription": "workers"}}`},
	{id: "abandon-ids", parameters: `"abandon_export": {"message_ids": ["$M1"]}`},
	{id: "resolve", hash: "947613dc", parameters: `"resolve": {"verdict": "RETRY", "evidence": "seen", "filter": {
		"destination": "hook", "error_class": "TIMEOUT", "since_after": "2026-01-01T00:00:00Z",
		"since_before": "2026-02-01T00:00:00Z"}}`},
	{id: "resolve-one", parameters: `"resolve": {"verdict": "RETRY", "message_id": "$M1", "generation": 1, "attempt": 1}`},
	{
		id: "resolve-ids", since: 15, parameters: `"resolve": {"verdict": "RETRY", "message_ids": ["$M1"]}`,
		shown: `"resolve": {"verdict": "RETRY", "message_id": "$M1"}`,
	},
	{id: "pause", hash: "3ab93f7b", parameters: `"pause_lane": {"destination": "hook"}`},
	{id: "resume", hash: "64ca8612", parameters: `"resume_lane": {"destination": "hook", "skip_missed": true}`},
	{id: "resume-slot", hash: "3faadafc", parameters: `"resume_lane": {"destination": "hook", "slot": 0}`},
	{id: "reset", hash: "6d604947", parameters: `"reset_circuit": {"destination": "hook", "slot": 0}`},
	{id: "repin", hash: "e94c9d88", parameters: `"repin_messages": {"destination": "hook", "version": "1", "from_version": 2}`},
	{id: "cancel", hash: "148ffe0a", parameters: `"cancel_messages": {"destination": "hook", "event_type": "a.*",
		"accepted_after": "2026-01-01T00:00:00Z", "accepted_before": "2026-02-01T00:00:00Z", "include_held": true,
		"include_restored": true}`},
	{
		id: "cancel-group", hash: "1e51a874", ignored: "include_held",
		parameters: `"cancel_messages": {"subscription": "workers", "deliver_after": "2026-01-01T00:00:00Z"}`,
	},
	{id: "cancel-all", hash: "ddfcb563", parameters: `"cancel_messages": {"all_destinations": true, "event_type": "a"}`},
	{
		id: "cancel-everywhere", hash: "abbb7d56", ignored: "all_destinations",
		parameters: `"cancel_messages": {"all_namespaces": true, "event_type": "a"}`,
	},
	{id: "cancel-delayed", since: 15, ignored: "include_held", parameters: `"cancel_messages": {"stream": "orders"}`},
	{id: "withdraw", since: 15, parameters: `"cancel_messages": {"all_destinations": true, "event_type": "b", "include_held": true}`},
	{id: "recover", hash: "56a46212", parameters: `"recover": {"destination": "hook", "since": "2026-01-01T00:00:00Z",
		"until": "2026-02-01T00:00:00Z", "allow_duplicate": true, "include_delivered": true, "ignore_expire_at": true,
		"rate_per_second": 5, "dry_run": true}`},
	{id: "recover-one", parameters: `"recover": {"destination": "hook", "message_id": "$M1"}`},
	{id: "recover-all", hash: "ef3d3c45", parameters: `"recover": {"all_destinations": true}`},
	{id: "recover-everywhere", hash: "0eb6e843", parameters: `"recover": {"all_namespaces": true}`, ignored: "all_destinations"},
	{id: "seek", hash: "152af1e1", parameters: `"seek": {"subscription": "workers", "to": "beginning"}`},
	{
		id: "erase-attribute", parameters: `"erase": {"attribute": "user=ada", "dry_run": true}`,
		shown: `"erase": {"event_ids": ["$E1"], "dry_run": true}`,
	},
	{id: "erase-ids", parameters: `"erase": {"event_ids": ["$E1"], "message_ids": ["$M1"], "dry_run": true}`},
	{id: "erase", hash: "99850d55", parameters: `"erase": {"stream": "orders", "entry_id": "0-1", "urgent": true, "dry_run": true}`},
	{id: "close", hash: "419eecf5", parameters: `"close_lane": {"destination": "doomed", "slot": 0}`},
	{id: "delete", hash: "db88d99f", parameters: `"close_lane": {"destination": "doomed", "delete_destination": true}`},
	{id: "unsubscribe", hash: "64b26eb5", parameters: `"delete_subscription": {"subscription": "doomed", "force": true}`},
	{id: "delete-stream", hash: "bf231f2a", parameters: `"delete_stream": {"stream": "doomed"}`},

	// The parameter force only overrides a check, and now only chooses how a namespace is deleted.
	{id: "pause-cluster", hash: "3dd53378", parameters: `"pause_cluster": {}`},
	{
		id: "resume-cluster", hash: "d24a72de", parameters: `"resume_cluster": {"force": true}`,
		shown: `"resume_cluster": {}`, ignored: "force",
	},
	{id: "pause-namespace", hash: "13718070", parameters: `"pause_namespace": {"namespace": "acme"}`},
	{id: "resume-namespace", hash: "18061ab2", parameters: `"resume_namespace": {"namespace": "acme"}`, ignored: "force"},
	{id: "restore", hash: "9845c897", parameters: `"restore_namespace": {"namespace": "suspended"}`, ignored: "force"},
	{
		id: "suspend", hash: "902f4810", parameters: `"delete_namespace": {"namespace": "doomed"}`,
		shown: `"delete_namespace": {"namespace": "doomed", "grace": "86400s"}`, ignored: "grace",
	},
	{
		id: "delete-namespace", hash: "fc483ca5", parameters: `"delete_namespace": {"namespace": "gone", "now": true}`,
		shown: `"delete_namespace": {"namespace": "gone"}`, ignored: "grace now",
	},

	{id: "defaults", hash: "8efbf3bd", parameters: `"apply_endpoint_defaults": {"namespace": "acme", "force": true}`},
	{id: "all-defaults", hash: "c8f17f95", parameters: `"apply_endpoint_defaults": {"all_namespaces": true, "dry_run": true}`},
	{id: "snapshot", hash: "6b5e548e", parameters: `"snapshot": {"shard": 1}`},
	{id: "verify", hash: "5b6e0cab", parameters: `"verify_digests": {}`},
	{id: "repair", hash: "4962f4a9", parameters: `"repair_replicas": {"shard": 0}`},
	{id: "repair-control", hash: "f59a7f7b", parameters: `"repair_replicas": {"control_group": true}`},
	{id: "transfer", hash: "d43dedcf", parameters: `"transfer_leadership": {"shard": 1}`},
	{id: "move", parameters: `"move_replica": {"shard": 0, "from_node_id": "$FROM", "to_node_id": "$TO"}`},
	{id: "clock", hash: "93766b30", parameters: `"reset_clock": {}`},
	{id: "rotate", hash: "d7397f70", parameters: `"rotate_keys": {}`},
	{id: "upgrade", hash: "89074c2f", parameters: `"upgrade_cluster": {}`},
	{id: "shards", hash: "04df3cad", parameters: `"add_shards": {"to": 4}`},
	{id: "replicas", hash: "fe5f414c", parameters: `"set_replicas": {"replicas": 3}`},
	{id: absentNode, hash: "bba0a6b8", parameters: `"add_node": {"node_id": "n9", "peer_address": "127.0.0.1:1"}`},
	{id: "stop", hash: "c0347ced", parameters: `"cancel_operation": {"operation_id": "` + absentNode + `"}`},
	{id: "drain", hash: "946ea29f", parameters: `"drain_node": {"node_id": "n4"}`},
	{id: "activate", hash: "6719d1d9", parameters: `"activate_node": {"node_id": "n4"}`},
	{id: "remove", hash: "5714d4fb", parameters: `"remove_node": {"node_id": "n4"}`},
}

// absentNode is the ID of the one sample that does not end by itself.
const absentNode = "add"

// operatedCluster is a cluster with everything that operationSamples name.
type operatedCluster struct {
	testapi.Caller
	t        testing.TB
	samples  []operationSample // those that were registered
	names    []string          // pairs of a placeholder and its value
	receipts map[string]*sealanev1.Operation
}

// countingReceiver accepts every request.
type countingReceiver struct{ requests atomic.Int64 }

func (r *countingReceiver) ServeHTTP(http.ResponseWriter, *http.Request) { r.requests.Add(1) }

func prepareOperations(t testing.TB, conn grpc.ClientConnInterface, receiverURL string) *operatedCluster {
	c := &operatedCluster{
		Caller:   testapi.New(t, testapi.Direct{Conn: conn}),
		t:        t,
		receipts: map[string]*sealanev1.Operation{},
	}
	ctx := t.Context()
	check := func(_ proto.Message, err error) { must(t, err) }
	streams := sealanev1.NewStreamServiceClient(conn)
	for _, name := range []string{"orders", "other", "doomed"} {
		stream := testapi.Parse(&sealanev1.ApplyStreamRequest{}, `{"name": %q, "stream": {"partitions": 1}}`, name)
		check(streams.ApplyStream(ctx, stream))
	}
	check(streams.Publish(ctx, &sealanev1.PublishRequest{Stream: "other"}))
	for _, name := range []string{"workers", "other", "doomed"} {
		group := &sealanev1.ApplySubscriptionRequest{Name: name, Subscription: &sealanev1.Subscription{Stream: "orders"}}
		check(sealanev1.NewSubscriptionServiceClient(conn).ApplySubscription(ctx, group))
	}
	for _, user := range []string{"1:ada", "2:bob"} {
		number, name, _ := strings.Cut(user, ":")
		entry := &sealanev1.PublishRequest{Stream: "orders", Attributes: map[string]string{"user": name}}
		published, err := streams.Publish(ctx, entry)
		must(t, err)
		c.names = append(c.names, "$E"+number, published.GetEventId())
	}
	for _, name := range []string{"hook", "other", "doomed"} {
		c.Apply(testapi.Webhook(name, receiverURL))
	}
	for _, name := range []string{"$M1", "$M2"} {
		id := c.Send("hook", name)
		c.AwaitState(id, sealanev1.GenerationState_DELIVERED)
		c.names = append(c.names, name, id)
	}
	platform := testapi.Parse(&sealanev1.ApplyPlatformRequest{}, `{"platform": {"deletion_grace": "86400s"}}`)
	check(sealanev1.NewPlatformServiceClient(conn).ApplyPlatform(ctx, platform))
	for _, name := range []string{"acme", "other", "suspended", "doomed", "gone"} {
		namespace := &sealanev1.CreateNamespaceRequest{Name: name, Reason: "test"}
		check(sealanev1.NewAccessServiceClient(conn).CreateNamespace(ctx, namespace))
	}
	c.Operate(`"delete_namespace": {"namespace": "suspended"}`)
	return c
}

// fill replaces the placeholders of a sample.
func (c *operatedCluster) fill(text string) string {
	return strings.NewReplacer(c.names...).Replace(text)
}

func (c *operatedCluster) request(s operationSample) *sealanev1.CreateOperationRequest {
	return testapi.Request(s.id, c.fill(s.parameters))
}

// registerSamples runs each sample that a version has to its end.
func (c *operatedCluster) registerSamples(version rules.Version) {
	for _, s := range operationSamples {
		if s.since > version {
			continue
		}
		c.samples = append(c.samples, s)
		if strings.Contains(s.parameters, "$FROM") {
			voters := testapi.Voters(c.AwaitStatus("three voters", testapi.Replicated(3)).GetShards()[0])
			others := slices.DeleteFunc([]string{"n1", "n2", "n3", "n4"}, func(id string) bool {
				return slices.Contains(voters, id)
			})
			c.names = append(c.names, "$FROM", voters[0], "$TO", others[0])
		}
		receipt := c.Begin(s.id, c.fill(s.parameters))
		c.receipts[s.id] = receipt
		if !strings.HasPrefix(receipt.GetCanonicalSha256(), s.hash) {
			c.t.Errorf("%s has the hash %s, and release 0.14 gave it %s", s.id, receipt.GetCanonicalSha256(), s.hash)
		}
		if s.id != absentNode {
			c.AwaitEnd(s.id)
		}
	}
}
