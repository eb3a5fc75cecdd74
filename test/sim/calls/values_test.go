package calls

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// undrawn lists the fields that no drawn request has.
var undrawn = []string{
	// These adapters dial real sockets, which a simulation cannot wait for. test/brokers covers them.
	"Destination.kafka", "Destination.nats", "Destination.redis", "Destination.grpc", "Destination.sqs",
	// The receiver has no TLS, and the nodes have no secrets outside their state.
	"HttpTarget.tls", "SecretReference.env", "SecretReference.file", "SecretReference.encrypted",
	"Destination.saved_secrets",
	// run.try follows the tokens that it gets.
	"page_token",
	// run.followPreviews takes these from the responses.
	"confirms", "selector",
	// These must agree with the catalog of the moment. Package whole covers them.
	"CatalogEventType.replaces", "CatalogEventType.retired", "Subscribe.opt_in", "Subscription.opt_in",
	"PublishRequest.versions",
	// Only a restored cluster takes these. The packages test/outbox and test/node cover them.
	"lost_id", "leave_out",
	// Output only.
	"DeleteNamespace.grace",
}

func isUndrawn(field protoreflect.FieldDescriptor) bool {
	return slices.Contains(undrawn, keyOf(field)) || slices.Contains(undrawn, string(field.Name()))
}

// valuesOf returns the values of a field. Its full key wins over its bare name.
func valuesOf(field protoreflect.FieldDescriptor) []string {
	if list, ok := values[keyOf(field)]; ok || isNested(field) || enumOf(field) != nil {
		return list
	}
	return values[string(field.Name())]
}

// byKey turns a table whose rows have several keys, separated by spaces, into one with a row for each key. It splits
// each row's alternatives at "|".
func byKey(rows map[string]string) map[string][]string {
	table := map[string][]string{}
	for keys, alternatives := range rows {
		for key := range strings.FieldsSeq(keys) {
			if table[key] != nil {
				panic("two rows for " + key)
			}
			table[key] = strings.Split(alternatives, "|")
		}
	}
	return table
}

// values has the valid values of fields as JSON, with the variables of draw.lookup. A minimal request takes the first.
// Times are short, so that leases, retries and retention act within a run.
var values = byKey(map[string]string{
	// Names and IDs.
	"namespace in_namespace CreateNamespaceRequest.name":                `"$namespace"`,
	"GetNamespaceRequest.name UpdateNamespaceRequest.name":              `"$namespace"`,
	"DeleteNamespaceRequest.name DeleteNamespace.namespace":             `"$customer"`,
	"RevokeNamespaceRequest.name RestoreNamespace.namespace":            `"$customer"`,
	"destination Destination.name ApplyDestinationRequest.name":         `"$destination"`,
	"UpdateDestinationRequest.name GetDestinationRequest.name":          `"$destination"`,
	"DeleteDestinationRequest.name":                                     `"$destination"`,
	"RotateSecretRequest.name RevealSecretRequest.name":                 `"$destination"`,
	"stream Stream.name ApplyStreamRequest.name GetStreamRequest.name":  `"$stream"`,
	"DeleteStreamRequest.name ListEntriesRequest.name":                  `"$stream"`,
	"subscription Subscription.name ApplySubscriptionRequest.name":      `"$subscription"`,
	"GetSubscriptionRequest.name DeleteSubscriptionRequest.name":        `"$subscription"`,
	"ReadRequest.name ConsumeRequest.name":                              `"$subscription"`,
	"AckRequest.name NackRequest.name ExtendRequest.name":               `"${receipt.of}"`,
	"GetEntryRequest.name Erase.stream":                                 `"${entry.of}"`,
	"GetMessageRequest.id WatchMessageRequest.id PreflightRequest.id":   `"$message"`,
	"GetOperationRequest.id WatchOperationRequest.id":                   `"$operation"`,
	"CreateInvitationRequest.node_id WithdrawInvitationRequest.node_id": `"n8" | "n9"`,

	"CancelRequest.id RescheduleRequest.id": `"$scheduled" | "$message"`,
	"StreamTarget.name":                     `"orders"`,
	"DeadLetterExportPolicy.destination":    `"mail" | "hook"`,
	"CancelOperation.operation_id":          `"$operation"`,
	"FindEventRequest.id event_id":          `"$event" | "$message"`,
	"id_or_key":                             `"$event" | "$message" | "again"`,
	"GetDeadLetterRequest.message_id":       `"$rejected"`,
	"Resolve.message_id":                    `"$unanswered"`,
	"message_id":                            `"$rejected" | "$message"`,
	"message_ids":                           `["$rejected"] | ["$message"] | ["$unanswered", "$scheduled"]`,
	"names":                                 `["hook"] | ["hook", "none"]`,
	"event_ids":                             `["$event"]`,
	"attribute":                             `"tier=gold" | "tier=none"`,
	"entry_id":                              `"$entry"`,
	"operation_id request_id":               `"$unique"`,
	"streams":                               `["events"] | ["events", "orders"]`,

	// Fields of many requests.
	"reason description evidence":        `"a test" | "Größe ✓"`,
	"labels":                             `{"team": "a"} | {"team": "b", "tier": ""}`,
	"label":                              `["team"] | ["team=a"]`,
	"page_size limit max_troubled_lanes": `2 | 1 | 500`,
	"name_prefix name_contains search SearchNamesRequest.prefix": `"h" | "e" | "w"`,
	"generation attempt version from_version if_version":         `1 | 1 | 2`,
	"slot partition":  `0 | 0 | 1`,
	"rate_per_second": `1000 | 20`,
	"rate_per_minute": `60000 | 1200`,

	// Reads and filters.
	"position":     `"${message.of}"`,
	"positions":    `["${message.of}"]`,
	"wait min_age": `"1s" | "0s"`,
	"accepted_after failed_after published_after since since_after":     `"${-1h}" | "${-3s}"`,
	"accepted_before failed_before published_before until since_before": `"${+1h}" | "${-1s}"`,
	"ListHistoriesRequest.until":                                        `"${+24h}"`, // a range within one day is empty
	"attempted_after":                                                   `"${-1h}" | "${-3s}"`,
	"attempted_before":                                                  `"${+1h}" | "${-1s}"`,
	"deliver_after":                                                     `"${+1s}"`,
	"error_class cause":                                                 `"HTTP_400" | "TIMEOUT"`,
	"error":                                                             `"400" | "=failed"`,
	"ListOperationsRequest.kind":                                        `"replay" | "drain_node"`,
	"actor":                                                             `"admin"`,
	"order_by":                                                          `"lag" | "name"`,
	"ListEntriesRequest.after":                                          `1`,

	// Messages and entries.
	"payload":         `"$payload"`,
	"content_type":    `"text/plain"`,
	"published_id":    `"$message" | "0-1"`,
	"idempotency_key": `"$unique" | "$unique" | "again"`,
	"ordering_key":    `"k1" | "k2" | "$unique"`,
	"SubmitRequest.created_at PublishRequest.created_at": `"${-1s}" | "${-1h}"`,

	"deliver_at":            `"${+1h}" | "${+2s}" | "${-1s}"`,
	"expire_at":             `"${+2h}" | "${+3s}"`,
	"submit_by":             `"${+1m}"`,
	"event_type":            `"order.paid" | "order.paid" | "user.left"`,
	"traceparent":           `"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"`,
	"tracestate":            `"vendor=1"`,
	"SubmitRequest.headers": `{"ce-source": "shop"}`,
	"sequence":              `$number`,

	// Filters of subscriptions. Each selects the entry that run.publishMarkers publishes.
	"event_types":                           `["order.paid"] | ["order.*", "user.left"]`,
	"origin_stream":                         `"checkout"`,
	"attributes":                            `{"tier": "gold"}`,
	"attribute_values Subscribe.attributes": `{"region": ["eu", "us"]}`,

	// Destinations. Every URL leads to the run's own receiver.
	"url return_url renew_url docs_url": `"$receiver/$namespace/$destination" |
		"$receiver/$namespace/$destination/moved"`,
	"HttpProbe.url":                          `"$receiver/probe/{webhook_id}"`,
	"token_url":                              `"$receiver/token"`,
	"HttpTarget.headers params":              `{"x-team": "a"}`,
	"secret_headers":                         `{"X-Api-Key": {"value": "a secret"}}`,
	"forward_headers":                        `["ce-*"]`,
	"HttpTarget.method":                      `"PUT" | "PATCH"`,
	"HttpTarget.format":                      `"slack" | "teams" | "discord"`,
	"HttpTarget.version":                     `"1.1"`,
	"timeout":                                `"1s" | "0.100s"`,
	"username client_id header_prefix":       `"shop"`,
	"scopes":                                 `["write"]`,
	"value":                                  `"whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="`,
	"header":                                 `"X-Signature"`,
	"HmacSigning.prefix":                     `"sha256="`,
	"algorithm":                              `"sha512" | "sha1"`,
	"encoding":                               `"base64"`,
	"signed":                                 `"timestamp.body" | "body"`,
	"scheme":                                 `"standard_webhooks" | "hmac"`,
	"previous_secret_expires_at expires_at":  `"${+1h}" | "${+5s}"`,
	"grace delay initial_backoff":            `"0s" | "1s"`,
	"Destination.profile":                    `"customer" | "none"`,
	"retention idempotency_window":           `"60s" | "3600s"`,
	"receiver_dedup_window":                  `"3600s"`,
	"payload_retention lifetime ttl":         `"60s" | "3s"`,
	"max_attempts multiplier":                `2 | 3`,
	"max_backoff max_open_for":               `"2s"`,
	"open_for trial_timeout in_flight_bound": `"1s"`,
	"schedule":                               `["0s", "1s"]`,
	"UncertaintyPolicy.max_retries":          `1`,
	"found":                                  `[200] | [204]`,
	"absent":                                 `[404]`,
	"spread":                                 `1 | 2`,
	"LaneLimits.max_in_flight LaneLimits.max_pending": `100 | 4`,
	"max_pending_bytes max_bytes stored_bytes":        `1000000 | 20000`,
	"max_bytes_in_flight":                             `8388608`,
	"failure_threshold half_open_successes":           `1 | 3`,
	"disable_after disable_after_gone notify_after":   `"1s" | "5s"`,
	"UpdateDestinationRequest.update_mask":            `["labels.team"] | ["subscribe", "retry"]`,

	// Streams, subscriptions and consumers.
	"partitions":                           `1 | 2 | 4`,
	"Subscription.lifetime":                `"60s" | "8s"`,
	"retention_maxlen":                     `1000 | 5`,
	"retention_max_age":                    `"3600s" | "8s"`,
	"EventType.name CatalogEventType.name": `"order.n$number"`,
	"Subscription.type":                    `"stream"`,
	"Subscription.profile":                 `"production" | "fast" | "batch" | "debug"`,
	"start":                                `"beginning" | "end" | "${-2s}"`,
	"Seek.to":                              `"beginning" | "end" | "${-2s}" | "$entry"`,
	"count credit messages_per_tick position_update_interval": `1 | 5`,
	"timeout_ms blocking_timeout_ms":                          `100 | 0 | 1000`,
	"Subscription.max_retries":                                `1 | 0 | 4294967295`,
	"retry_delay_seconds tick_interval":                       `0.1 | 1`,
	"retry_backoff max_retry_delay_seconds":                   `2`,
	"lease":                                                   `"2s" | "0.500s"`,
	"Subscription.max_in_flight":                              `100 | 8`,
	"Subscription.max_pending":                                `1000`,
	"consumer":                                                `"worker" | "visitor"`,
	"receipts ack":                                            `["$receipt"]`,
	"lost":                                                    `["$read"]`,
	"CommitRequest.name":                                      `"${owner.of}"`,
	"owner_token":                                             `"$owner"`,
	"entry_ids ReadRequest.after":                             `["0-1"] | ["$entry"]`,

	// Access and the platform.
	"Quota.destinations Quota.streams Quota.subscriptions": `10 | 2`,
	"Quota.partitions messages_per_second":                 `100 | 6`,
	"UpdateNamespaceRequest.update_mask":                   `"quota" | "labels,quota.streams"`,
	"CreateApiKeyRequest.name":                             `"$unique" | "deploy"`,
	"CreateApiKeyRequest.id":                               `"$newKey"`,
	"sha256":                                               `"${newKey.of}"`,
	"RevokeApiKeyRequest.id":                               `"$key"`,
	"roles":                                                `["reader"] | ["admin", "submitter", "consumer"]`,
	"CatalogEventType.text":                                `"Something happened."`,
	"CatalogAttribute.name":                                `"name$number"`,
	"deletion_grace":                                       `"0s" | "3s" | "3600s"`,
	"user":                                                 `"u-17" | "Zoë <zoe@example.com>"`,
	"theme":                                                `"dark" | "light"`,
	"example schema":                                       `"{}"`,
	"PortalSettings.name":                                  `"Shop"`,

	"logo":          `"iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAAAAAA6fptVAAAACklEQVR4nGNgAAAAAgABSK+kcQAAAABJRU5ErkJggg=="`,
	"accent_color":  `"#0a7d55"`,
	"offers":        `["oauth2", "attribute_filters"]`,
	"aws_principal": `"arn:aws:iam::123456789012:root"`,
	"origins":       `["https://app.example.com"]`,

	// Operations.
	"Replay.version PreflightRequest.version": `"latest" | "pinned" | "1"`,
	"RepinMessages.version":                   `"latest" | "1"`,
	"node_id":                                 `"$node"`,
	"peer_address":                            `"${node.of}"`,
	"shard":                                   `$shard`,
	"from_node_id TransferLeadership.to_node_id": `"$voter"`,
	"MoveReplica.to_node_id":                     `"$nonVoter"`,
	"AddShards.to":                               `$moreShards`,
	"replicas":                                   `3 | 5`,
	"bytes_per_second":                           `1000000`,
	"BackupRequest.hold_id":                      `"7"`,
})
