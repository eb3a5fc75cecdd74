package driver

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// TestModelIsComplete plays a story with every step and field, and notes which calls and fields the driver uses for it.
// Every other call, kind of operation, and field of a definition or an event must be listed in outside.
func TestModelIsComplete(t *testing.T) {
	t.Parallel()
	tour := readStory(t, "testdata/tour.yaml")
	used := map[string]bool{}
	if failed := simulate(t, tour, knownFaults(), func(p *play) { p.used = used }); failed != nil {
		t.Fatalf("%s%s", tour[:failed.steps], failed.text)
	}
	listed := map[string]bool{}
	for _, names := range outside {
		for name := range strings.FieldsSeq(names) {
			listed[name] = true
		}
	}
	judged := map[string]bool{}
	judge := func(name string) {
		if !judged[name] && used[name] == listed[name] {
			t.Errorf("%s must be either in the model or listed in outside; used: %t, listed: %t", name, used[name], listed[name])
		}
		judged[name] = true
	}
	var walk func(protoreflect.MessageDescriptor)
	walk = func(message protoreflect.MessageDescriptor) {
		for i := range message.Fields().Len() {
			field := message.Fields().Get(i)
			known := judged[nameOf(field)]
			judge(nameOf(field))
			part := field.Message()
			nested := part != nil && !field.IsMap() && part.FullName().Parent() == "sealane.v1"
			if nested && !known && used[nameOf(field)] && message.Name() != "CreateOperationRequest" {
				walk(part)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(methods())) {
		judge(name)
	}
	for _, name := range []string{
		"ApplyPlatform", "CreateNamespace", "ApplyStream", "ApplySubscription", "ApplyDestination",
		"Publish", "Submit", "CreateOperation",
	} {
		walk(methods()[name].Input())
	}
	for name := range listed {
		if !judged[name] {
			t.Errorf("outside lists %s, which the API does not have", name)
		}
	}
}

// outside has what the model leaves out, by the reason.
var outside = map[string]string{
	"It only reads, and shows nothing that the driver does not read elsewhere.": `
		CheckOutbox GetCaller GetPortal GetNamespace GetPlatform GetStream GetEntry GetLane GetDeadLetter GetOverview GetDiskUsage
		FindEvent SearchNames ListStreams ListLanes ListProfiles ListOperations ListApiKeys ListUncertainAttempts
		Preflight PreviewApply RevealSecret SignTestEvent WaitPosition WatchMessage WatchOperation`,

	"It decides who can sign in or join, or ends keys as RevokeKey does.": `
		ListIssuers StartSignIn FinishSignIn RevokeSignIn CreateInvitation ListInvitations WithdrawInvitation
		RevokeNamespace CreateNamespaceRequest.reopen Platform.reveal_secrets`,

	"It is work on the cluster that moves no message, like Maintain. test/sim/whole audits it under load.": `
		CreateOperationRequest.add_node CreateOperationRequest.remove_node CreateOperationRequest.move_replica
		CreateOperationRequest.drain_node CreateOperationRequest.activate_node CreateOperationRequest.set_replicas
		CreateOperationRequest.verify_digests CreateOperationRequest.repair_replicas CreateOperationRequest.reset_clock`,

	"It is another way to make a step that the model has.": `
		Backup Consume SubmitBatch SubmitStream PublishBatch PublishStream
		CreateOperationRequest.delete_namespace CreateOperationRequest.delete_subscription
		PublishRequest.namespace SubmitRequest.namespace Destination.name Stream.name Subscription.name
		ApplyDestinationRequest.paused ApplyDestinationRequest.repin Destination.saved_secrets
		Destination.namespace_creation_id
		CreateNamespaceRequest.quota Platform.namespace_defaults Stream.partitions Subscription.attribute_values`,

	"It can only refuse a call or make it safe to repeat, and then nothing changes.": `
		ApplyDestinationRequest.if_version ApplyDestinationRequest.request_id ApplyPlatformRequest.if_version
		CreateNamespaceRequest.allow_existing Platform.https_only
		PublishRequest.submit_by PublishRequest.created_at SubmitRequest.submit_by SubmitRequest.created_at
		LaneLimits.max_pending_bytes Stream.max_bytes CreateOperationRequest.confirms`,

	"Only the outbox's relay sets it, which test/outbox covers.": `PublishRequest.lost_id SubmitRequest.lost_id`,

	"It is a text for people, or travels unchanged beside the payload.": `
		CatalogEventType.description CatalogEventType.example CatalogEventType.schema CatalogEventType.deprecated
		Platform.portal Platform.attributes Stream.event_types Destination.description Destination.labels
		CreateNamespaceRequest.description CreateNamespaceRequest.labels CreateNamespaceRequest.event_types
		PublishRequest.content_type PublishRequest.traceparent PublishRequest.tracestate
		SubmitRequest.content_type SubmitRequest.traceparent SubmitRequest.tracestate SubmitRequest.headers`,

	"It says how a request travels, not whether it is sent. test/support/deliverytest holds every adapter to the same outcomes.": `
		Destination.kafka Destination.nats Destination.redis Destination.grpc Destination.sqs
		HttpTarget.headers HttpTarget.secret_headers HttpTarget.forward_headers HttpTarget.header_case HttpTarget.tls
		HttpTarget.method HttpTarget.version HttpTarget.basic_auth HttpTarget.oauth2 HttpTarget.signing
		HttpTarget.omit_response_body HttpTarget.format CatalogEventType.text`,

	"It says which of the model's answers a response counts as, or gives a verdict as Resolve does.": `
		HttpTarget.status_rules HttpTarget.status_verdicts HttpTarget.timeout UncertaintyPolicy.probe Subscription.lease`,

	"It changes only when, or how many at a time, requests are sent.": `
		RetryPolicy.preset RetryPolicy.schedule RetryPolicy.initial_backoff RetryPolicy.multiplier
		RetryPolicy.max_backoff RetryPolicy.jitter HttpTarget.health_check
		LaneLimits.spread LaneLimits.rate_per_second LaneLimits.rate_per_minute LaneLimits.max_in_flight
		LaneLimits.max_bytes_in_flight CircuitPolicy.failure_threshold CircuitPolicy.open_for CircuitPolicy.max_open_for
		CircuitPolicy.half_open_successes CircuitPolicy.trial_timeout CircuitPolicy.on_server_errors
		CircuitPolicy.disabled Subscription.circuit Subscription.messages_per_tick Subscription.blocking_timeout_ms
		Subscription.retry_delay_seconds Subscription.retry_backoff Subscription.max_retry_delay_seconds
		Subscription.max_in_flight Subscription.max_pending Subscription.rate_per_second Subscription.rate_per_minute
		Subscription.tick_interval Subscription.position_update_interval`,

	"It is output, and ignored in a request.": `
		Platform.version Platform.created_at Platform.created_by
		Destination.version Destination.created_at Destination.created_by Destination.first_applied_at
		Destination.namespace Destination.target_description Destination.retry_span Destination.retry_pace
		Destination.rotation_reason Destination.external_id Destination.verification
		Destination.set_by_default Destination.set_by_profile Destination.set_by_platform
		Stream.version Stream.created_at Stream.namespace Stream.length Stream.bytes Stream.dropped_unread
		Stream.partition_status Stream.set_by_default Stream.scheduled
		Subscription.version Subscription.created_at Subscription.namespace Subscription.sources Subscription.lane Subscription.waiting
		Subscription.status Subscription.status_reason Subscription.send_status Subscription.lag Subscription.lag_seconds
		Subscription.pending Subscription.dlq_depth Subscription.consumer_count Subscription.consumers
		Subscription.blocked Subscription.holds_retention Subscription.owner Subscription.positions Subscription.totals
		Subscription.oldest_unsettled_seconds Subscription.owned_by_destination Subscription.switched_off`,

	"It does change what arrives, and only the tests of its own feature judge that. Add nothing here.": `
		DeletePlatform DeleteStream CreateOperationRequest.delete_stream CreateOperationRequest.cancel_operation
		CreateOperationRequest.abandon_export Destination.stream Destination.profile
		Destination.idempotency_window Stream.idempotency_window Stream.retention_maxlen Stream.when_full
		Stream.notifications CircuitPolicy.notify_after CircuitPolicy.disable_after_gone HttpTarget.webhook_id
		UncertaintyPolicy.max_retries UncertaintyPolicy.receiver_dedup_window DeadLetterExportPolicy.destination
		DeadLetterExportPolicy.max_attempts DeadLetterExportPolicy.include_expired PublishRequest.origin_stream
		Subscription.origin_stream Subscription.destination Subscription.profile Subscription.enable_dlq
		Subscription.payload_retention Subscription.retention_maxlen Subscription.when_exhausted`,
}
