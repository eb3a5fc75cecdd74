package main

import (
	"encoding/json"
	"iter"
	"strings"
)

type object = map[string]any

const watchMediaType = "application/x-ndjson"

func decodeDocument(data []byte) (doc object) {
	if err := json.Unmarshal(data, &doc); err != nil {
		panic(err)
	}
	return doc
}

func encodeDocument(doc any) []byte {
	data, err := json.MarshalIndent(doc, "", "  ")
	if err != nil {
		panic(err)
	}
	return data
}

// completeDocument adds what the protos cannot say: the raw calls, authentication, and how errors and watches look.
// It returns the names of the schemas that requests use.
func completeDocument(doc object) (requests map[string]bool) {
	paths := doc["paths"].(object)
	paths["/v1/destinations/{name}/messages"] = object{"post": rawSubmit()}
	paths["/v1/streams/{name}/entries"].(object)["post"] = rawPublish()
	doc["securityDefinitions"] = object{"bearer": object{
		"type": "apiKey", "in": "header", "name": "Authorization",
		"description": "`Bearer`, a space, and an API key or the token of an issuer.",
	}}
	// The empty entry makes the API key optional: a caller with a client certificate sends none, nor does any caller of
	// a node without authentication.
	doc["security"] = []any{object{"bearer": []any{}}, object{}}
	for path, item := range children(paths) {
		for _, op := range children(item) {
			if strings.HasSuffix(path, ":watch") {
				op["produces"] = []any{watchMediaType, "application/json"}
			}
			parameters, _ := op["parameters"].([]any)
			op["parameters"] = append(parameters, header("Sealane-Namespace",
				"The namespace to act in, for a caller with the role platform. Default: the caller's own."))
			op["responses"].(object)["default"].(object)["headers"] = object{
				"Retry-After": object{
					"type":        "integer",
					"description": "Seconds to wait before a retry. Every 429 has it.",
				},
			}
		}
	}
	walk(doc, func(o object) {
		if _, isEnum := o["enum"].([]any); isEnum {
			delete(o, "default") // client generators make a field with a default required
		}
		if o["$ref"] != nil {
			delete(o, "type")
		}
	})
	requests = markRequired(doc)
	addErrorDetails(doc["definitions"].(object))
	return requests
}

// children yields the members of an object whose members are objects.
func children(parent any) iter.Seq2[string, object] {
	return func(yield func(string, object) bool) {
		members, _ := parent.(object)
		for name, child := range members {
			if !yield(name, child.(object)) {
				return
			}
		}
	}
}

// walk visits every object, the inner ones first.
func walk(value any, visit func(object)) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			walk(item, visit)
		}
	case object:
		for _, member := range v {
			walk(member, visit)
		}
		visit(v)
	}
}
