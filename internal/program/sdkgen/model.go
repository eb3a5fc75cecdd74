package main

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/sealane/sealane/internal/contract/idempotent"
)

// notGenerated lists the calls that get no generated method. The clients wrap them in their own submit and publish
// methods, or do not offer them.
var notGenerated = []string{
	"Submit", "SubmitBatch", "SubmitRaw", "Publish", "PublishBatch", "PublishRaw", "WatchMessage",
	"ListIssuers", "StartSignIn", "FinishSignIn", "RevokeSignIn", "CheckOutbox",
}

// notRepeatable are the calls whose request_id does not make them safe to repeat: each try of a read needs a new one.
var notRepeatable = []string{"Read"}

// noGeneratedID lists the calls for which the clients generate no operation ID. DeleteDestination accepts one only with
// force.
var noGeneratedID = []string{"DeleteDestination"}

// formats overrides the OpenAPI format of request fields that the clients accept in another form. The clients encode
// only payloads themselves, so a logo must already be base64.
var formats = map[[2]string]string{
	{"CatalogEventType", "example"}: "json",
	{"CatalogEventType", "schema"}:  "json",
	{"PortalSettings", "logo"}:      "base64",
}

// schema is a schema of the document, or a reference to one.
type schema = openapi3.SchemaRef

// target returns the name of the schema that s refers to, or "".
func target(s *schema) string {
	if s.Ref == "" && len(s.Value.AllOf) == 1 {
		return target(s.Value.AllOf[0])
	}
	return strings.TrimPrefix(s.Ref, schemaPrefix)
}

// valuesOf returns the schema of a map's values, or nil if s is no map.
func valuesOf(s *schema) *schema {
	if anything := s.Value.AdditionalProperties.Has; anything != nil && *anything {
		return openapi3.NewSchema().NewRef()
	}
	return s.Value.AdditionalProperties.Schema
}

func bodyType(content openapi3.Content) string { return target(content["application/json"].Schema) }

// call is one method of a generated client. It refers to types by their schema names in the OpenAPI document.
type call struct {
	name, summary, method, path string

	variables  []string // the variables in the path
	definition string   // the type of the body, if that is one field of the request
	fields     string   // the type of the other fields: the query, or else the whole body
	response   string
	items      string // for a list call, the response field that holds the rows
	id         string // the field that makes the call safe to repeat, if it has one
	generateID bool
	idempotent bool
}

type model struct {
	schemas  map[string]*schema
	requests map[string]bool // the schemas that requests use; they accept more than one type for some values
	calls    []call
}

// readModel reads the OpenAPI 3 document. requests names the schemas that requests use.
func readModel(document []byte, requests map[string]bool) (*model, error) {
	doc, err := openapi3.NewLoader().LoadFromData(document)
	if err != nil {
		return nil, err
	}
	m := &model{schemas: doc.Components.Schemas, requests: requests}
	for field, format := range formats {
		m.schemas[field[0]].Value.Properties[field[1]].Value.Format = format
	}
	for path, item := range sorted(doc.Paths.Map()) {
		for method, op := range sorted(item.Operations()) {
			if _, name, _ := strings.Cut(op.OperationID, "_"); !slices.Contains(notGenerated, name) {
				m.addCall(name, method, path, op)
			}
		}
	}
	return m, nil
}

func (m *model) addCall(name, method, path string, op *openapi3.Operation) {
	c := call{
		name:       name,
		summary:    op.Summary,
		method:     method,
		path:       path,
		response:   bodyType(op.Responses.Status(200).Value.Content),
		idempotent: idempotent.Call("/sealane.v1." + strings.Replace(op.OperationID, "_", "/", 1)),
	}
	query := openapi3.NewObjectSchema()
	query.Description = "The parameters of " + name + "."
	for _, parameter := range op.Parameters {
		switch p := parameter.Value; p.In {
		case "path":
			c.variables = append(c.variables, p.Name)
		case "query":
			p.Schema.Value.Description = p.Description
			query.Properties[p.Name] = p.Schema
		}
	}
	if len(query.Properties) > 0 {
		c.fields = name + "Query"
		m.schemas[c.fields] = query.NewRef()
		m.requests[c.fields] = true
	}
	if method == "POST" {
		c.fields = bodyType(op.RequestBody.Value.Content)
	} else if op.RequestBody != nil {
		c.definition = bodyType(op.RequestBody.Value.Content)
	}
	if query.Properties["page_token"] != nil {
		c.items = m.rowsOf(c)
	}
	for _, id := range []string{"operation_id", "request_id"} {
		fields := m.schemas[c.fields]
		if fields != nil && fields.Value.Properties[id] != nil && !slices.Contains(notRepeatable, name) {
			c.id = id
			c.generateID = !slices.Contains(noGeneratedID, name)
			fields.Value.Required = slices.DeleteFunc(fields.Value.Required, func(f string) bool { return f == id })
		}
	}
	m.calls = append(m.calls, c)
}

// rowsOf returns the name of the response field that holds a listing's rows: the field that the call is named after, or
// else the only array.
func (m *model) rowsOf(c call) string {
	page := m.schemas[c.response].Value.Properties
	if name := snakeCase(strings.TrimPrefix(c.name, "List")); page[name] != nil {
		return name
	}
	var lists []string
	for name, property := range page {
		if property.Value.Type.Is("array") {
			lists = append(lists, name)
		}
	}
	if len(lists) != 1 {
		return ""
	}
	return lists[0]
}

// row is the schema of what a listing yields.
func (m *model) row(c call) *schema {
	return m.schemas[c.response].Value.Properties[c.items].Value.Items
}

func sorted[V any](m map[string]V) iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			if !yield(key, m[key]) {
				return
			}
		}
	}
}

// identifier is the name that a schema has in both languages.
func identifier(name string) string {
	return strings.TrimPrefix(strings.TrimSuffix(name, ".Value"), "v1.")
}

var capital = regexp.MustCompile(`\B[A-Z]`)

func snakeCase(name string) string { return strings.ToLower(capital.ReplaceAllString(name, "_$0")) }

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// syntax says how a language writes types.
type syntax struct {
	literals func(values []string) string
	list     func(item string) string
	mapOf    string            // a format that takes the type of the values
	accepted map[string]string // by the format of a string: what a request takes in its place
	plain    map[string]string // by OpenAPI's type
	anything string
}

// typeOf returns the type for a schema. prefix goes before the names of referenced schemas.
func (l *syntax) typeOf(s *schema, request bool, prefix string) string {
	switch v := s.Value; {
	case target(s) != "":
		return prefix + identifier(target(s))
	case len(v.OneOf) > 0:
		var choices []string
		for _, choice := range v.OneOf {
			choices = append(choices, l.typeOf(choice, request, prefix))
		}
		return strings.Join(choices, " | ")
	case len(v.Enum) > 0:
		var values []string
		for _, value := range v.Enum {
			values = append(values, value.(string))
		}
		return l.literals(values)
	case v.Type.Is("array"):
		return l.list(l.typeOf(v.Items, request, prefix))
	case valuesOf(s) != nil:
		return fmt.Sprintf(l.mapOf, l.typeOf(valuesOf(s), request, prefix))
	case request && v.Type.Is("string") && l.accepted[v.Format] != "":
		return l.accepted[v.Format]
	}
	return cmp.Or(l.plain[strings.Join(s.Value.Type.Slice(), "")], l.anything)
}

// comment returns the description of a schema or a field. It drops the descriptions of Google's messages, which are
// long and say nothing about Sealane.
func comment(owner string, s *schema) string {
	if s.Ref != "" || owner == "Any" || owner == "Status" || owner == "NullValue" {
		return ""
	}
	return oneLine(s.Value.Description)
}

func quoted(values []string, separator string) string {
	return `"` + strings.Join(values, `"`+separator+`"`) + `"`
}
