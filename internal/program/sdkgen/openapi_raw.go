package main

const attributeHeaders = "Attributes are given as headers Sealane-Attr-<name>. " +
	"The ce- headers of a CloudEvent become attributes too. "

// rawSubmit describes the call that takes a message's payload as its body. It is no RPC, so the protos lack it.
func rawSubmit() object {
	return object{
		"summary": "Submits the body of the request as the payload, byte for byte.",
		"description": attributeHeaders +
			"Headers that the destination lists in http.forward_headers are passed on. " +
			"An error whose details hold a SubmitErrorDetail with NOT_ACCEPTED means that the message was " +
			"certainly not accepted; after any other error submit again with the same Idempotency-Key.",
		"operationId": "DeliveryService_SubmitRaw",
		"tags":        []any{"DeliveryService"},
		"consumes":    rawMediaTypes,
		"parameters": rawParameters("destination",
			header("Sealane-Event-Type", "The event type, which a receiver gets as the attribute event-type."),
			header("Sealane-Deliver-At", "Earliest delivery, RFC 3339."),
			header("Sealane-Expire-At", "Last instant at which an attempt may be admitted, RFC 3339."),
		),
		"responses": rawResponses("Durable, and Sealane is responsible for it.", "SubmitResponse"),
	}
}

// rawPublish is like rawSubmit, for an entry of a stream.
func rawPublish() object {
	return object{
		"summary":     "Appends the body of the request to a stream, byte for byte.",
		"description": attributeHeaders + "Errors mean what those of a raw submit mean.",
		"operationId": "StreamService_PublishRaw",
		"tags":        []any{"StreamService"},
		"consumes":    rawMediaTypes,
		"parameters": rawParameters("stream",
			header("Sealane-Event-Type", "The event type, for the filters of subscriptions."),
			header("Sealane-Origin-Stream", "What caused the entry, for the filters of subscriptions."),
			header("Sealane-Deliver-At", "When the entry is appended, RFC 3339."),
			header("Sealane-Expire-At", "Last instant at which the event is sent or handed to a worker, RFC 3339."),
		),
		"responses": rawResponses("The entry is durable.", "PublishResponse"),
	}
}

var rawMediaTypes = []any{"application/json", "application/octet-stream", "*/*"}

// rawParameters returns the parameters that both raw calls have, around a call's own. Generated clients take their
// arguments in this order.
func rawParameters(target string, own ...any) []any {
	parameters := []any{
		object{
			"name": "name", "in": "path", "required": true, "type": "string",
			"description": "Name of the " + target + ".",
		},
		// The body may be any value. If it were a string, generated clients would take JSON text and encode it again.
		object{
			"name": "body", "in": "body", "required": false, "schema": object{},
			"description": "The payload. May be empty.",
		},
		header("Content-Type", "Media type that is passed on."),
		header("Idempotency-Key", "A repeated submit with the same key gives the first answer."),
		header("Sealane-Ordering-Key", "Messages with the same key are delivered in order."),
	}
	parameters = append(parameters, own...)
	return append(parameters,
		header("Sealane-Submit-By", "A submit that is stamped later than this is refused, RFC 3339."),
		header("traceparent", "W3C trace context that is passed on with every attempt."),
		header("tracestate", "W3C trace state that goes with traceparent."),
	)
}

func rawResponses(success, schema string) object {
	return object{
		"200":     object{"description": success, "schema": object{"$ref": definitionPrefix + schema}},
		"default": object{"description": "An error.", "schema": object{"$ref": definitionPrefix + "Status"}},
	}
}

func header(name, description string) object {
	return object{"name": name, "in": "header", "required": false, "type": "string", "description": description}
}
