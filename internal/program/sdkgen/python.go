package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const pythonTypesHead = `"""The requests and responses of the REST API."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Literal, NotRequired, TypedDict

type Payload = bytes | bytearray | memoryview | str | Mapping[str, object] | Sequence[object]
"""Bytes are sent as they are, text as UTF-8, and a dict or a list as JSON."""
`

// notAnAttribute matches the names of fields that need the functional form of TypedDict.
var notAnAttribute = regexp.MustCompile(`\W|^(from|in|is|not|or|and|if|for|class|global|pass|with|as|async|try)$`)

func pythonTypes(m *model) string {
	out := &strings.Builder{}
	fmt.Fprintf(out, "# %s\n%s", notice, pythonTypesHead)
	for name, s := range sorted(m.schemas) {
		id := identifier(name)
		request := m.requests[name]
		if !s.Value.Type.Is("object") || valuesOf(s) != nil {
			fmt.Fprintf(out, "\n\ntype %s = %s\n", id, python.typeOf(s, request, ""))
			continue
		}
		var attributes, keys []string
		functional := false
		for field, property := range sorted(s.Value.Properties) {
			annotation := python.typeOf(property, request, "")
			value := "'" + annotation + "'" // quoted, because the type may be defined later in the file
			if !slices.Contains(s.Value.Required, field) {
				annotation, value = "NotRequired["+annotation+"]", "NotRequired["+value+"]"
			}
			functional = functional || notAnAttribute.MatchString(field)
			attributes = append(attributes,
				fmt.Sprintf("    %s: %s\n%s", field, annotation, docstring(comment(name, property), "    ")))
			keys = append(keys, fmt.Sprintf("    %q: %s,\n", field, value))
		}
		if functional {
			fmt.Fprintf(out, "\n\n%s = TypedDict(%[1]q, {\n%s})\n", id, strings.Join(keys, ""))
			continue
		}
		text := cmp.Or(docstring(comment(name, s), "    ")+strings.Join(attributes, ""), "    pass\n")
		fmt.Fprintf(out, "\n\nclass %s(TypedDict):\n%s", id, text)
	}
	return out.String()
}

func docstring(text, indent string) string {
	if text == "" {
		return ""
	}
	return indent + `"""` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"""` + "\n"
}

var python = &syntax{
	literals: func(values []string) string { return "Literal[" + quoted(values, ", ") + "]" },
	list:     func(item string) string { return "list[" + item + "]" },
	mapOf:    "dict[str, %s]",
	accepted: map[string]string{
		"byte": "Payload", "date-time": "datetime | str", "uint64": "int | str", "int64": "int | str",
		"json": "str | Mapping[str, object] | Sequence[object]",
	},
	plain:    map[string]string{"string": "str", "integer": "int", "number": "float", "boolean": "bool"},
	anything: "object",
}

const pythonCallsHead = `from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Unpack, cast

from . import types
from ._base import AsyncBase, BlockingBase
from ._transport import Route
`

func pythonCalls(m *model) string {
	out := &strings.Builder{}
	fmt.Fprintf(out, "# %s\n%s\n", notice, pythonCallsHead)
	for _, c := range m.calls {
		fmt.Fprintf(out, "%s = Route(%q, %q", strings.ToUpper(snakeCase(c.name)), c.method, c.path)
		if c.idempotent {
			out.WriteString(", idempotent=True")
		}
		if c.id != "" {
			fmt.Fprintf(out, ", id_field=%q", c.id)
		}
		if c.generateID {
			out.WriteString(", generate_id=True")
		}
		if response := m.schemas[c.response]; len(response.Value.Required) > 0 {
			fmt.Fprintf(out, ", shape=(%s,)", quoted(slices.Sorted(maps.Keys(response.Value.Properties)), ", "))
		}
		out.WriteString(")\n")
	}
	out.WriteString("\n\nclass Api(BlockingBase):")
	for _, c := range m.calls {
		out.WriteString(pythonMethod(m, c, false))
	}
	out.WriteString("\n\nclass AsyncApi(AsyncBase):")
	for _, c := range m.calls {
		out.WriteString(pythonMethod(m, c, true))
	}
	return out.String()
}

func pythonMethod(m *model, c call, async bool) string {
	parameters := []string{"self"}
	for _, variable := range c.variables {
		parameters = append(parameters, variable+": str")
	}
	arguments := []string{strings.ToUpper(snakeCase(c.name)), "[" + strings.Join(c.variables, ", ") + "]", "{}"}
	if c.method == "PATCH" {
		parameters = append(parameters, "change: Mapping[str, object]") // untyped, since None removes a field
		arguments = append(arguments, "change")
	} else if c.definition != "" {
		definition := "definition: types." + identifier(c.definition)
		if output := c.definition + "Output"; m.schemas[output] != nil {
			definition += " | types." + identifier(output) // what a get returned may be applied again
		}
		parameters = append(parameters, definition)
		arguments = append(arguments, "definition")
	}
	if c.fields != "" {
		parameters = append(parameters, "**fields: Unpack[types."+identifier(c.fields)+"]")
		arguments[2] = "fields"
	}
	def := "def"
	result := "types." + identifier(c.response)
	callee := "self._call"
	if c.items != "" {
		result = "Iterator[" + python.typeOf(m.row(c), false, "types.") + "]"
		callee = "self._list"
		arguments = append(arguments, fmt.Sprintf("%q", c.items))
	}
	if async && c.items != "" {
		result = "Async" + result
	} else if async {
		def, callee = "async def", "await "+callee
	}
	return fmt.Sprintf("\n    %s %s(%s) -> %s:\n%s        return cast(%[4]s, %[6]s(%s))\n", def, snakeCase(c.name),
		strings.Join(parameters, ", "), result, docstring(oneLine(c.summary), "        "), callee,
		strings.Join(arguments, ", "))
}
