package main

import (
	"encoding/json"
	"slices"

	"github.com/getkin/kin-openapi/openapi2"
	"github.com/getkin/kin-openapi/openapi2conv"
)

const schemaPrefix = "#/components/schemas/"

// toVersion3 converts the OpenAPI 2 document to OpenAPI 3, and adds what only that version can say. It modifies doc.
func toVersion3(doc object) (object, error) {
	markNullable(doc)
	walk(doc, func(o object) {
		if o["$ref"] != nil && len(o) > 1 { // a description beside a reference would be dropped
			o["allOf"] = []any{object{"$ref": o["$ref"]}}
			delete(o, "$ref")
		}
	})
	doc["basePath"] = "/"
	var v2 openapi2.T
	if err := json.Unmarshal(encodeDocument(doc), &v2); err != nil {
		return nil, err
	}
	v3, err := openapi2conv.ToV3(&v2)
	if err != nil {
		return nil, err
	}
	doc = decodeDocument(encodeDocument(v3))
	for _, item := range children(doc["paths"]) {
		for _, op := range children(item) {
			refineOperation(op)
		}
	}
	components := doc["components"].(object)
	typeErrorDetails(components["schemas"].(object))
	components["securitySchemes"] = object{
		"bearer": object{"type": "http", "scheme": "bearer", "description": "An API key or a token."},
	}
	return doc, nil
}

// rawContent has the schema of a raw body for each media type. It is a struct because the order matters, and a map
// would be written with */* first. openapi-generator takes the argument's type from the first entry, but always
// encodes the argument as JSON. Its Java client would therefore take a file, and send the file's name as the payload.
type rawContent struct {
	JSON  any `json:"application/json"`
	Bytes any `json:"application/octet-stream"`
	Other any `json:"*/*"`
}

// refineOperation gives each media type its own schema, where OpenAPI 2 has one for all.
func refineOperation(op object) {
	responses := op["responses"].(object)
	success := responses["200"].(object)["content"].(object)
	if success[watchMediaType] != nil { // a watch answers with JSON only if it fails
		delete(success, "application/json")
		delete(responses["default"].(object)["content"].(object), watchMediaType)
	}
	body, ok := op["requestBody"].(object)
	if !ok {
		return
	}
	delete(body, "x-originalParamName") // some generators would name the argument after it
	if content := body["content"].(object); content["*/*"] != nil {
		binary := object{"schema": object{"type": "string", "format": "binary"}}
		body["content"] = rawContent{JSON: content["application/json"], Bytes: binary, Other: binary}
		op["parameters"] = slices.DeleteFunc(op["parameters"].([]any), func(parameter any) bool {
			return parameter.(object)["name"] == "Content-Type"
		})
	}
}
