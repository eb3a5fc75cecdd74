package main

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

const definitionPrefix = "#/definitions/"

// outputSuffix names the form in which a schema appears in responses, if requests use that schema too.
const outputSuffix = "Output"

// alsoRequired lists required fields that cannot be recognised as required from their type or their description.
var alsoRequired = map[string][]string{
	"AckBody":                {"receipts"},
	"CreateApiKeyRequest":    {"name", "roles", "reason"},
	"CreateNamespaceRequest": {"name", "reason"},
	"CreateOperationRequest": {"operation_id", "reason"},
	"ExtendBody":             {"receipts"},
	"NackBody":               {"receipts"},
	"PublishBatchRequest":    {"entries"},
	"RevokeApiKeyBody":       {"reason"},
	"RevokeNamespaceBody":    {"reason"},
	"RotateSecretBody":       {"reason"},
	"SubmitBatchRequest":     {"messages"},

	"CreateApiKeyResponse":     {"api_key"},
	"CreateNamespaceResponse":  {"namespace"},
	"CreatePortalLinkResponse": {"expires_at"},
	"Delivery":                 {"published_at"},
	"RevokeApiKeyResponse":     {"api_key"},
	"RevokeNamespaceResponse":  {"namespace"},
}

var saysRequired = regexp.MustCompile(`(^|\.\s)Required\.`)

// requirements marks the required fields of the OpenAPI schemas. A response always has every field whose proto has no
// presence, while a request may omit most of them. A schema that both use therefore gets a separate copy for responses.
type requirements struct {
	schemas  object
	requests map[string]bool // the schemas that requests use
	outputs  map[string]bool // the response schemas whose required fields are already marked
}

func markRequired(doc object) (requests map[string]bool) {
	r := requirements{schemas: doc["definitions"].(object), requests: map[string]bool{}, outputs: map[string]bool{}}
	for _, item := range children(doc["paths"]) {
		for _, op := range children(item) {
			r.request(op["parameters"])
		}
	}
	for _, item := range children(doc["paths"]) {
		for _, op := range children(item) {
			r.responses(op)
		}
	}
	for name := range r.requests {
		// Skip the schemas of definitions, such as Destination, because a PATCH may omit any of their fields.
		if !strings.HasSuffix(name, "Request") && !strings.HasSuffix(name, "Body") {
			continue
		}
		schema := r.schemas[name].(object)
		required := slices.Clone(alsoRequired[name])
		for field, property := range children(schema["properties"]) {
			if text, _ := property["description"].(string); saysRequired.MatchString(text) {
				required = append(required, field)
			}
		}
		setRequired(schema, required)
	}
	return r.requests
}

func (r requirements) request(value any) {
	walk(value, func(o object) {
		if name := referenced(o); name != "" && !r.requests[name] {
			r.requests[name] = true
			r.request(r.schemas[name])
		}
	})
}

func (r requirements) responses(op object) {
	rpc := "sealane.v1." + strings.Replace(strings.TrimSuffix(op["operationId"].(string), "Raw"), "_", ".", 1)
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(rpc))
	if err != nil {
		panic(err)
	}
	method := found.(protoreflect.MethodDescriptor)
	schema := op["responses"].(object)["200"].(object)["schema"].(object)
	if method.IsStreamingServer() {
		schema = schema["properties"].(object)["result"].(object)
	}
	message := method.Output()
	rule := proto.GetExtension(method.Options(), annotations.E_Http).(*annotations.HttpRule)
	if field := rule.GetResponseBody(); field != "" {
		message = message.Fields().ByName(protoreflect.Name(field)).Message()
	}
	r.output(schema, message)
}

// output marks the required fields of the response schema that use refers to. If requests use that schema too, output
// marks a copy and points use at the copy.
func (r requirements) output(use object, message protoreflect.MessageDescriptor) {
	original := referenced(use)
	if original == "" || message.FullName() == "google.protobuf.Any" {
		return
	}
	name := original
	if r.requests[original] {
		name += outputSuffix
		use["$ref"] = definitionPrefix + name
	}
	if r.outputs[name] {
		return
	}
	r.outputs[name] = true
	schema := r.schemas[original].(object)
	if name != original {
		schema = decodeDocument(encodeDocument(schema))
		r.schemas[name] = schema
	}
	required := slices.Clone(alsoRequired[name])
	for key, property := range children(schema["properties"]) {
		field := message.Fields().ByName(protoreflect.Name(key))
		if !field.HasPresence() {
			required = append(required, key)
		}
		switch {
		case field.IsMap():
			field = field.MapValue()
			property = property["additionalProperties"].(object)
		case field.IsList():
			property = property["items"].(object)
		}
		if field.Message() != nil {
			r.output(property, field.Message())
		}
	}
	setRequired(schema, required)
}

// referenced is the name of the schema that an object refers to, or "".
func referenced(o object) string {
	ref, _ := o["$ref"].(string)
	return strings.TrimPrefix(ref, definitionPrefix)
}

func setRequired(schema object, fields []string) {
	if len(fields) > 0 {
		schema["required"] = slices.Compact(slices.Sorted(slices.Values(fields)))
	}
}

func requireAll(schema object) {
	setRequired(schema, slices.Collect(maps.Keys(schema["properties"].(object))))
}
