package main

import (
	"maps"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// errorDetails are the messages that the details of an error can hold: their type URLs by schema name.
var errorDetails = map[string]string{
	"BadRequest":        "type.googleapis.com/google.rpc.BadRequest",
	"ErrorInfo":         "type.googleapis.com/google.rpc.ErrorInfo",
	"RetryInfo":         "type.googleapis.com/google.rpc.RetryInfo",
	"SubmitErrorDetail": "type.googleapis.com/sealane.v1.SubmitErrorDetail",
}

// addErrorDetails adds the schemas of error details to the OpenAPI document. No call refers to them, so the generator
// leaves them out.
func addErrorDetails(schemas object) {
	text := func(description string) object { return object{"type": "string", "description": description} }
	add := func(name, description string, properties object) {
		if url := errorDetails[name]; url != "" {
			properties["@type"] = object{"type": "string", "enum": []any{url}}
		}
		schema := object{"type": "object", "description": description, "properties": properties}
		requireAll(schema)
		schemas[name] = schema
	}
	add("ErrorInfo", "Detail of every error.", object{
		"reason": text("Stable, for example DESTINATION_NOT_FOUND."),
		"domain": text("`sealane.io`."),
		"metadata": object{
			"type": "object", "additionalProperties": object{"type": "string"},
			"description": "`field` names the field that caused the error, if one did.",
		},
	})
	add("FieldViolation", "One field that was refused.", object{
		"field":       text("Its path in the request."),
		"description": text("What is wrong with it, with the limit."),
		"reason":      text("Empty."),
	})
	add("BadRequest", "Detail of an invalid request.", object{
		"field_violations": object{"type": "array", "items": object{"$ref": definitionPrefix + "FieldViolation"}},
	})
	add("RetryInfo", "Detail of an error that asks for a pause.", object{"retry_delay": text("How long to wait.")})
	add("SubmitErrorDetail", "Detail of the error of a submit or a publish.", object{
		"acceptance": object{
			"type": "string", "enum": slices.Sorted(maps.Keys(sealanev1.Acceptance_Value_value)),
			"description": "Only NOT_ACCEPTED is certain. " +
				"After any other error, try again with the same idempotency key.",
		},
		"field": text("The field that caused the error; empty if none did."),
	})
}

// typeErrorDetails declares the details of an error as a union of their schemas, which only OpenAPI 3 can express.
func typeErrorDetails(schemas object) {
	choices, mapping := []any{}, object{}
	for _, name := range slices.Sorted(maps.Keys(errorDetails)) {
		choices = append(choices, object{"$ref": schemaPrefix + name})
		mapping[errorDetails[name]] = schemaPrefix + name
	}
	schemas["Status"].(object)["properties"].(object)["details"].(object)["items"] = object{
		"oneOf": choices, "discriminator": object{"propertyName": "@type", "mapping": mapping},
		// Some generators, such as that for PHP, merge a union into one class. Without this property, the class would
		// take the enum of the last choice for @type, and refuse every other detail.
		"type": "object", "properties": object{"@type": object{"type": "string"}}, "required": []any{"@type"},
	}
}
