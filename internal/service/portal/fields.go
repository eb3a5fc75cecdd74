package portal

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/mapping/hide"
)

// operationKinds are the operations that a token may create.
var operationKinds = []string{"pause_lane", "resume_lane", "replay", "recover"}

// endpointFields lists the Destination fields that a token may send and see. It includes output-only fields, so that a
// definition that was read can be applied again.
const endpointFields = "name description http sqs subscribe switched_off version created_at retry_pace verification"

// The fields of an endpoint's parts that a token may send and see.
const (
	httpFields   = "url format headers secret_headers oauth2 tls"
	oauth2Fields = "token_url client_id client_secret scopes params"
	tlsFields    = "client_cert client_key"
	sqsFields    = "queue_url region access_key_id secret_access_key role_arn encoding"
)

// accepted lists, by message type, the request fields that a portal token may set.
var accepted = fieldsOf(map[protoreflect.Name]string{
	"ListDestinationsRequest":  "page_size page_token",
	"GetDestinationRequest":    "name version",
	"ApplyDestinationRequest":  "name destination if_version paused request_id",
	"UpdateDestinationRequest": "name destination if_version update_mask",
	"DeleteDestinationRequest": "name force operation_id reason",
	"RotateSecretRequest":      "name grace reason request_id force",
	"RevealSecretRequest":      "name",
	"Destination":              endpointFields,
	"HttpTarget":               httpFields,
	"HttpOAuth2":               oauth2Fields,
	"HttpTls":                  tlsFields,
	"SqsTarget":                sqsFields,
	"SecretReference":          "value",
	"Subscribe":                "stream event_types attributes opt_in",

	"ListDestinationSummariesRequest": "name_prefix page_size page_token",
	"ListLanesRequest":                "destination",
	"ListHistoriesRequest":            "destination since until total_only",
	"ListMessagesRequest": "destination state accepted_after accepted_before event_id event_type " +
		"attempted_after attempted_before attempt_failed idempotency_key pending newest_first page_size page_token",
	"GetMessageRequest":    "id include_payload include_request_headers",
	"TraceEventRequest":    "id_or_key destination",
	"SubmitRequest":        "destination idempotency_key event_type",
	"SignTestEventRequest": "destination event_type",

	"CreateOperationRequest": "operation_id reason " + strings.Join(operationKinds, " "),
	"PauseLane":              "destination",
	"ResumeLane":             "destination skip_missed",
	"Replay":                 "message_ids version allow_duplicate",
	"Recover": "destination since until allow_duplicate include_delivered dry_run " +
		"rate_per_second message_id include_skipped event_types",
	"GetOperationRequest": "id",
})

// shown lists, by message type, the response fields that a portal token may see. Apart from customerWarnings it has no
// free text written by a node, because such text can name an address. A failure is described by its class and status
// alone.
var shown = fieldsOf(map[protoreflect.Name]string{
	"GetPortalResponse": "namespace expires_at streams max_endpoints rights event_types portal https_only " +
		"theme return_url reveal_secrets renews external_id attributes previews opt_in",
	"GetCallerResponse": "name namespace roles operations",
	"Stream":            "name event_types notifications",
	"CatalogEventType":  "name description example schema deprecated replaces retired",
	"CatalogAttribute":  "name description",
	"PortalSettings":    "name logo accent_color docs_url offers aws_principal",
	"EventType":         "name description",

	"ListDestinationsResponse":  "destinations next_page_token",
	"GetDestinationResponse":    "destination",
	"ApplyDestinationResponse":  "name version unchanged created_at generated_secret warnings coded_warnings",
	"UpdateDestinationResponse": "name version unchanged created_at warnings coded_warnings",
	"Warning":                   "code subjects text",
	"DeleteDestinationResponse": "operation",
	"RotateSecretResponse":      "name version unchanged generated_secret previous_secret_expires_at",
	"RevealSecretResponse":      "secret version secrets",
	"RevealedSecret":            "scheme header secret",
	"Destination":               endpointFields,
	"HttpTarget":                httpFields,
	"HttpOAuth2":                oauth2Fields,
	"HttpTls":                   tlsFields,
	"SqsTarget":                 sqsFields,
	"Subscribe":                 "stream event_types attributes opt_in",

	"ListDestinationSummariesResponse": "destinations next_page_token",
	"MessageTotals":                    "pending in_flight uncertain delivered dead_letters expired",
	"ListLanesResponse":                "lanes",
	"LaneDisabled":                     "cause at",
	"BlockedReason":                    "class since",
	"LaneTarget":                       "circuit current oldest_due_at in_flight",
	"Circuit":                          "phase consecutive_failures open_until last_error_class",

	"Lane": "destination gate gate_actor blocked targets pending disabled failing_since send_status",
	"DestinationSummary": "name totals waiting lane switched_off attribute_filter send_status certificate_subject " +
		"certificate_expires_at previous_secret_expires_at written_lifetime",
	"SendStatus": "state stops new_events",
	"Stop":       "cause since new_events action error_class error_subclass",

	"ListHistoriesResponse": "histories",
	"History":               "destination total periods counted_since",
	"HistoryPeriod":         "start end coverage open outcomes",
	"ResponseTimeBucket":    "up_to count",
	"OutcomeCounts": "succeeded failed throttled unknown failed_connections delivered dead_lettered expired " +
		"cancelled response_times mean_response_time",

	"ListMessagesResponse": "messages next_page_token",
	"MessageSummary": "id destination generation state reason attempts accepted_at next_attempt_at " +
		"ended_at last_error_class event_id event_type destination_version last_status test " +
		"earlier_delivery_at lane_error payload_size had_receiver_error covered_by",
	// A trace's page token is left out, because it contains the name of a stream and the keys of another event.
	"TraceEventResponse": "events",
	"EventTrace":         "event_id event_type published_at erased_at entry_removed fates",
	"EventFate":          "destination fate message waiting",
	"Waiting":            "cause until behind_message_id lane_error stops",
	"LaneError":          "error_class error_subclass",
	"GetMessageResponse": "message read",
	"ReadMetadata":       "status",
	"Message": "id destination content_type payload_size payload accepted_at generation state reason " +
		"possible_duplicate generations receiver_key event_id event_type payload_removed_at erased_at waiting " +
		"earlier_delivery_at had_receiver_error covered_by withdrawn_at payload_hidden",
	"ReceiverKey": "name value",
	"Generation": "number state reason destination_version origin created_at next_attempt_at ended_at attempts " +
		"repinned_from_version repinned_at lane_error",
	"Attempt":               "number admitted_at outcome request_headers destination_version chat_text",
	"Outcome":               "side_effect evidence",
	"Evidence":              "status error_class response_body duration details",
	"SubmitResponse":        "message_id generation deduplicated state",
	"SignTestEventResponse": "method headers body",

	"CreateOperationResponse": "operation",
	"GetOperationResponse":    "operation",
	"Operation": "operation_id reason state registered_at completed_at progress error " +
		strings.Join(operationKinds, " "),
	"OperationProgress": "matched applied skipped failed total recover missed_skipped",
	"RecoverResult": "dead_lettered expired waiting uncertain delivered unrelayed left_out enabled paused " +
		"switched_off skipped not_known at_least kept_since",
	"RecoverLeftOut": "uncertain payload_removed erased dropped other past_expire_at withdrawn not_known",
	"Backlog":        "count at_least in_stream",
	"PauseLane":      "destination",
	"ResumeLane":     "destination skip_missed",
	"Replay":         "message_ids allow_duplicate",
	"Recover": "destination since until allow_duplicate include_delivered dry_run message_id " +
		"include_skipped event_types",
})

// fields is an allow-list of fields, by the name of an API message. A message that is not listed has no allowed fields.
// Messages of other protobuf packages, such as timestamps, count as single values.
type fields map[protoreflect.Name][]string

func fieldsOf(lists map[protoreflect.Name]string) fields {
	f := fields{}
	for message, list := range lists {
		f[message] = strings.Fields(list)
	}
	return f
}

func (f fields) has(field protoreflect.FieldDescriptor) bool {
	return slices.Contains(f[field.ContainingMessage().Name()], string(field.Name()))
}

// strip clears all fields of a message that are not listed, recursively.
func (f fields) strip(m protoreflect.Message) {
	for field, value := range m.Range {
		if !f.has(field) {
			m.Clear(field)
			continue
		}
		for _, child := range hide.Parts(field, value) {
			f.strip(child)
		}
	}
}

// firstUnlisted returns the path of a field that is set and not listed, or "".
func (f fields) firstUnlisted(m protoreflect.Message) string {
	all := m.Descriptor().Fields()
	for i := range all.Len() {
		field := all.Get(i)
		if !m.Has(field) {
			continue
		}
		if !f.has(field) {
			return string(field.Name())
		}
		for _, child := range hide.Parts(field, m.Get(field)) {
			if path := f.firstUnlisted(child); path != "" {
				return string(field.Name()) + "." + path
			}
		}
	}
	return ""
}
