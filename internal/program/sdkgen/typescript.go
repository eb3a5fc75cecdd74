package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const typescriptTypesHead = `
/** Bytes are sent as they are, text as UTF-8, and a plain object or an array as JSON. */
export type Payload = Uint8Array | ArrayBuffer | string | object;

/** A Temporal.Instant. The type is spelled out, so that a program needs no library with Temporal's types. */
export type Instant = { readonly [Symbol.toStringTag]: "Temporal.Instant"; toJSON(): string };

/** A time in a request. A string has the form of RFC 3339. */
export type Time = Date | Instant | string;

/** The fields to change. null removes one. */
export type Patch<T> = T extends unknown[] | Time ? T : T extends object ? { [K in keyof T]?: Patch<T[K]> | null } : T;
`

func typescriptTypes(m *model) string {
	out := &strings.Builder{}
	fmt.Fprintf(out, "// %s\n%s", notice, typescriptTypesHead)
	for name, s := range sorted(m.schemas) {
		out.WriteString("\n" + jsdoc(comment(name, s), ""))
		if len(s.Value.Properties) == 0 || valuesOf(s) != nil {
			fmt.Fprintf(out, "export type %s = %s;\n", identifier(name), typescript.typeOf(s, m.requests[name], ""))
			continue
		}
		fmt.Fprintf(out, "export interface %s {\n", identifier(name))
		for field, property := range sorted(s.Value.Properties) {
			key := field
			if strings.ContainsAny(field, "@.") {
				key = `"` + field + `"`
			}
			if !slices.Contains(s.Value.Required, field) {
				key += "?"
			}
			fmt.Fprintf(out, "%s  %s: %s;\n", jsdoc(comment(name, property), "  "), key,
				typescript.typeOf(property, m.requests[name], ""))
		}
		out.WriteString("}\n")
	}
	return out.String()
}

func jsdoc(text, indent string) string {
	if text == "" {
		return ""
	}
	return indent + "/** " + strings.ReplaceAll(text, "*/", `*\/`) + " */\n"
}

var typescript = &syntax{
	literals: func(values []string) string { return quoted(values, " | ") },
	list: func(item string) string {
		if strings.Contains(item, " ") {
			item = "(" + item + ")"
		}
		return item + "[]"
	},
	mapOf: "Record<string, %s>",
	accepted: map[string]string{
		"byte": "Payload", "date-time": "Time", "uint64": "number | string", "int64": "number | string",
		"json": "string | object",
	},
	plain:    map[string]string{"string": "string", "integer": "number", "number": "number", "boolean": "boolean"},
	anything: "unknown",
}

const typescriptCallsHead = `import type { CallOptions, Transport } from "./transport.js";
import type * as types from "./types.js";

export class Api {
  constructor(protected readonly transport: Transport) {}
`

func typescriptCalls(m *model) string {
	out := &strings.Builder{}
	fmt.Fprintf(out, "// %s\n%s", notice, typescriptCallsHead)
	for _, c := range m.calls {
		out.WriteString(typescriptMethod(m, c))
	}
	return out.String() + "}\n"
}

func typescriptMethod(m *model, c call) string {
	var parameters []string
	for _, variable := range c.variables {
		parameters = append(parameters, variable+": string")
	}
	request := fmt.Sprintf("method: %q, path: %q, variables: [%s]", c.method, c.path, strings.Join(c.variables, ", "))
	if c.method == "PATCH" {
		parameters = append(parameters, "definition: types.Patch<types."+identifier(c.definition)+">")
	} else if c.definition != "" {
		parameters = append(parameters, "definition: types."+identifier(c.definition))
	}
	if c.definition != "" {
		request += ", definition"
	}
	// Every method has a fields parameter, even if it is empty, so that adding a first field later does not move the
	// options parameter.
	fields := "fields: Record<string, never> = {}"
	if c.fields != "" {
		fields = "fields: types." + identifier(c.fields)
		if len(m.schemas[c.fields].Value.Required) == 0 {
			fields += " = {}"
		}
	}
	parameters = append(parameters, fields, "options?: CallOptions")
	request += ", fields"
	if response := m.schemas[c.response]; len(response.Value.Required) > 0 {
		request += ", shape: [" + quoted(slices.Sorted(maps.Keys(response.Value.Properties)), ", ") + "]"
	} else if len(response.Value.Properties) == 0 {
		request += ", shape: []"
	}
	if c.idempotent {
		request += ", idempotent: true"
	}
	if c.id != "" {
		request += fmt.Sprintf(", idField: %q, generateId: %t", c.id, c.generateID)
	}
	result := "Promise<types." + identifier(c.response) + ">"
	statement := "call({ " + request + " }, options)"
	if c.items != "" {
		result = "AsyncGenerator<" + typescript.typeOf(m.row(c), false, "types.") + ", void>"
		statement = fmt.Sprintf("list({ %s }, %q, options)", request, c.items)
	}
	return fmt.Sprintf("\n%s  %s(%s): %s {\n    return this.transport.%s;\n  }\n", jsdoc(oneLine(c.summary), "  "),
		strings.ToLower(c.name[:1])+c.name[1:], strings.Join(parameters, ", "), result, statement)
}
