package spanattr

import (
	"go.opentelemetry.io/otel/attribute"
)

// Attributes of spans. They hold names, ids, numbers and words of closed sets: no payload, URL, header or text of a receiver.
const (
	Namespace   = attribute.Key("sealane.namespace")
	Destination = attribute.Key("sealane.destination")
	Version     = attribute.Key("sealane.destination_version")
	Message     = attribute.Key("sealane.message_id")
	Generation  = attribute.Key("sealane.generation")
	Attempt     = attribute.Key("sealane.attempt")
	Result      = attribute.Key("sealane.result")
	SideEffect  = attribute.Key("sealane.side_effect")
	Disposition = attribute.Key("sealane.disposition")
	Status      = attribute.Key("sealane.status")
	Rule        = attribute.Key("sealane.rule")
	ErrorClass  = attribute.Key("sealane.error_class")
)
