package main

// markNullable declares where the body of a PATCH may have null, which removes a field. Without the mark, generated
// clients cannot send null. Worse, some start each list as an empty one and send it, which clears the stored list.
//
// The marked schemas keep their names and also serve other requests, in which null means that the field is absent.
// Responses use the copies that markRequired made, and never have null.
func markNullable(doc object) {
	schemas := doc["definitions"].(object)
	// A patch of a destination merges maps, so null also removes one entry. A patch of a namespace replaces them.
	allowNulls(schemas, "Destination", true)
	allowNulls(schemas, "NamespaceChange", false)
}

// allowNulls marks the fields of a schema and of the objects nested in it. It leaves out the items of lists and the
// objects that are values of maps, because a patch replaces those as a whole.
func allowNulls(schemas object, name string, mergesMaps bool) {
	for _, field := range children(schemas[name].(object)["properties"]) {
		if field["x-nullable"] == true {
			continue
		}
		field["x-nullable"] = true
		if entry, isMap := field["additionalProperties"].(object); isMap && mergesMaps {
			entry["nullable"] = true // openapi2conv reads the values of a map as OpenAPI 3
		}
		if nested := referenced(field); nested != "" {
			allowNulls(schemas, nested, mergesMaps)
		}
	}
}
