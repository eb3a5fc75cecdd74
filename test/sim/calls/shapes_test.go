package calls

import (
	"slices"
	"strings"
)

// shapes says which fields of a message go together. A key is a path in a request, a field or a message, and they win
// in that order. Of the alternatives, a minimal request takes the first that fits its goal. Their terms are:
//
//	name       the field is required
//	name=JSON  the field is required, with this value
//	name?      the field is optional
//	-name      the field is absent
//
// A field that only other alternatives name is absent. One that no alternative names is optional, unless it is in a
// oneof. The fields of usuallyRequired need no term.
var shapes = byKey(map[string]string{
	// Access and the platform.
	"CreateNamespaceRequest": `reason allow_existing=true | reason | reason reopen=true |
		reason streams partitions event_types?`,
	"RevokeNamespaceRequest RevokeApiKeyRequest RotateSecretRequest WithdrawInvitationRequest": `reason`,

	"SignTestEventRequest":            `destination="portal" | destination`,
	"UpdateNamespaceRequest":          `change`,
	"NamespaceChange":                 `description`,
	"CreateApiKeyRequest":             `reason roles | reason roles id sha256`,
	"ListApiKeysRequest":              `namespace? | all_namespaces`,
	"ApplyPlatformRequest":            `platform`,
	"Platform":                        `reveal_secrets`,
	"Platform.endpoint_defaults":      `http? -name -profile -subscribe -switched_off -dead_letter`,
	"platform.endpoint_defaults.http": `-url -format -signing -secret_headers -basic_auth -oauth2`,

	// Dry runs. TestDryRunsAgreeWithApplies also previews the platform.
	"PreviewApplyRequest": `definitions`,
	"DefinitionRequest":   `apply_stream | apply_destination | apply_subscription | update_destination`,

	// Destinations.
	"ApplyDestinationRequest UpdateDestinationRequest": `destination`,

	"UpdateDestinationRequest.destination": `description http? -name`,
	"DeleteDestinationRequest":             `force operation_id? reason? | -force`,
	"Destination": `http retry uncertainty? profile? subscribe? | http retry uncertainty profile="none" |
		http uncertainty? subscribe | http retry dead_letter | stream |
		http={"url":"$receiver/$namespace/$destination","format":"slack"} subscribe?`,
	"HttpTarget":       `signing forward_headers -format | basic_auth? forward_headers -format | oauth2? -format`,
	"HttpBasicAuth":    `username password`,
	"HttpOAuth2":       `token_url client_id client_secret`,
	"HttpSigning":      `standard_webhooks hmac? | hmac`,
	"StandardWebhooks": `secret | secret previous_secret previous_secret_expires_at?`,
	"HmacSigning":      `secret header prefix? | secret header signed previous_secret previous_secret_expires_at?`,

	"SecretReference":         `value`,
	"StandardWebhooks.secret": `generate | value`,
	"HttpProbe":               `found absent`,
	"Subscribe":               `stream`,

	"RetryPolicy": `max_attempts initial_backoff? multiplier? max_backoff? | max_attempts schedule | preset`,
	"UncertaintyPolicy": `on_uncertain="hold" |
		on_uncertain="retry" accept_duplicates max_retries when_exhausted? |
		on_uncertain="retry" receiver_dedup_window max_retries when_exhausted?`,
	"LaneLimits":             `rate_per_second? | rate_per_minute?`,
	"CircuitPolicy":          `-disabled`,
	"DeadLetterPolicy":       `export | export?`,
	"DeadLetterExportPolicy": `destination | stream`,

	// Streams and subscriptions.
	"ApplyStreamRequest":       `stream`,
	"Stream":                   `partitions? max_bytes when_full | partitions | partitions`,
	"ApplySubscriptionRequest": `subscription`,
	"Subscription": groupShape + ` rate_per_second? |` + groupShape + ` rate_per_minute? |` + groupShape + `|
		stream type="event_store" lease messages_per_tick? tick_interval? position_update_interval? |
		stream type="push" destination retention_maxlen?`,
	"Subscription.circuit": `open_for max_open_for -disable_after -disable_after_gone -notify_after -on_server_errors`,

	"DeleteStreamRequest DeleteSubscriptionRequest": `force | force?`,

	// Messages and entries.
	"SubmitRequest":                            `destination payload | destination payload traceparent tracestate?`,
	"PublishRequest":                           `stream payload | stream payload traceparent tracestate?`,
	"SubmitBatchRequest":                       `messages`,
	"PublishBatchRequest":                      `entries`,
	"SubmitStreamRequest PublishStreamRequest": `items`,
	"SubmitStreamItem":                         `sequence message`,
	"PublishStreamItem":                        `sequence entry`,
	"ReadRequest": `name timeout_ms request_id? | name request_id lost |
		name="${owner.of}" owner_token after?`,
	"ConsumeRequest": `credit`,
	"NackRequest":    `permanent? | release? delay?`,
	"CancelRequest":  `id -stream -idempotency_key -ordering_key | stream idempotency_key ordering_key? -id`,
	"RescheduleRequest": `id deliver_at -stream -idempotency_key -ordering_key |
		stream idempotency_key ordering_key? deliver_at -id`,
	"CommitRequest": `owner_token`,

	// Reads.
	"GetMessageRequest":            readShapes("position", ``),
	"GetDeadLetterRequest":         readShapes("position", `message_id`),
	"PreflightRequest":             readShapes("position", `action | action="replay" version`),
	"GetLaneRequest":               readShapes("position", `destination`),
	"ListMessagesRequest":          readShapes("positions", `destination? state? | subscription? pending?`),
	"ListDeadLettersRequest":       readShapes("positions", `destination? | subscription? | stream?`),
	"ListUncertainAttemptsRequest": readShapes("positions", ``),
	"ListLanesRequest":             readShapes("positions", `destination? | destination slot`),
	"ListHistoriesRequest":         readShapes("positions", `destination? | destination count_held | all_namespaces=true label? name_prefix?`),
	"ListEntriesRequest":           `partition? after? | all_partitions? newest_first?`,
	"WaitPositionRequest":          `position`,
	"TraceEventRequest":            `id_or_key`,
	"DeadLetterFilter":             `destination? | subscription? | stream?`,

	// Operations.
	"CreateOperationRequest":     `operation_id reason`,
	"Replay Purge AbandonExport": `filter | message_ids`,
	"Resolve":                    `verdict evidence filter | verdict evidence message_id attempt? generation?`,
	"CancelMessages": `destination -undo | subscription -undo | destination -undo | stream -undo -include_held |
		all_destinations -undo | all_namespaces -undo | all_destinations event_type include_held undo -dry_run`,
	"PauseLane ResetCircuit":           `destination | destination | destination="$stream:$subscription"`,
	"ResumeLane":                       `destination slot? | destination skip_missed`,
	"CloseLane":                        `destination slot? | destination delete_destination`,
	"RepinMessages":                    `destination`,
	"Recover":                          `destination message_id? | destination message_id? | all_destinations | all_namespaces`,
	"CancelOperation":                  `operation_id`,
	"Seek":                             `subscription to`,
	"DeleteSubscription":               `subscription force | subscription`,
	"DeleteStream":                     `stream force | stream`,
	"Erase":                            `stream entry_id | event_ids message_ids? -entry_id | attribute -entry_id`,
	"DeleteNamespace PauseNamespace":   `namespace`,
	"ResumeNamespace RestoreNamespace": `namespace force | namespace`,
	"ResumeCluster":                    `force | force?`,
	"ApplyEndpointDefaults":            `namespace? | all_namespaces`,
	"MoveReplica":                      `shard from_node_id to_node_id`,
	"TransferLeadership":               `shard`,
	"RepairReplicas":                   `shard? | control_group | shard from_node_id`,
	"AddNode":                          `peer_address`,
	"AddShards":                        `to`,
	"SetReplicas":                      `replicas`,
})

const groupShape = `stream type? lease retry_delay_seconds profile? messages_per_tick? blocking_timeout_ms? max_retries?
	enable_dlq? retention_maxlen? max_in_flight? max_pending? on_uncertain? when_exhausted? lifetime? circuit?
	dead_letter? retention? retry_backoff? max_retry_delay_seconds? payload_retention?`

var usuallyRequired = []string{"name", "id", "node_id", "entry_id", "receipts", "url"}

// readShapes combines the alternatives of a read with each consistency, of which only one takes a position.
func readShapes(position, alternatives string) string {
	var combined []string
	for terms := range strings.SplitSeq(alternatives, "|") {
		combined = append(combined, terms, terms+` consistency="local"`, terms+` consistency="linearizable"`,
			terms+` consistency="position" `+position)
	}
	return strings.Join(combined, "|")
}

type presence int

const (
	absent presence = iota
	optional
	required
)

// term is what one alternative says about a field.
type term struct {
	presence presence
	value    string // as JSON; empty if the value is drawn
}

// shape is one alternative, with a term for each field that any alternative of its message names.
type shape map[string]term

func parseShapes(alternatives []string) []shape {
	parsed := make([]shape, max(1, len(alternatives)))
	for i := range parsed {
		parsed[i] = shape{}
	}
	for i, terms := range alternatives {
		for text := range strings.FieldsSeq(terms) {
			marked, value, _ := strings.Cut(text, "=")
			name := strings.Trim(marked, "-?")
			for _, other := range parsed {
				if _, named := other[name]; !named {
					other[name] = term{presence: absent}
				}
			}
			if marked == name {
				parsed[i][name] = term{presence: required, value: value}
			} else if marked == name+"?" {
				parsed[i][name] = term{presence: optional}
			}
		}
	}
	return parsed
}

func (s shape) termOf(name string, inOneof bool) term {
	t, named := s[name]
	switch {
	case named, inOneof:
		return t
	case slices.Contains(usuallyRequired, name):
		return term{presence: required}
	}
	return term{presence: optional}
}
