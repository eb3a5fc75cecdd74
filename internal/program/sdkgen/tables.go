package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/base/apierr"
)

// notCounts lists the 64-bit fields that are identifiers instead of counts. The clients leave them as strings, like
// other IDs.
var notCounts = []string{
	"applied_index", "epoch", "fence", "first", "head", "id", "next_after", "offset", "revision", "sequence",
	"stream_number", "term",
}

// countFields returns the names of the response fields that are 64-bit counts, and the names of the fields that are
// maps with user-defined keys. The clients convert by field name, so a name that is another kind of string in any
// response is not treated as a count.
func (m *model) countFields() (counts, opaque []string) {
	isCount, isMap := map[string]bool{}, map[string]bool{}
	for name, s := range m.schemas {
		if m.requests[name] {
			continue
		}
		for field, property := range s.Value.Properties {
			if valuesOf(property) != nil && target(valuesOf(property)) == "" {
				isMap[field] = true
			}
			if named := m.schemas[target(property)]; named != nil {
				property = named
			}
			if property.Value.Type.Is("string") {
				soFar, seen := isCount[field]
				isCount[field] = (soFar || !seen) && strings.HasSuffix(property.Value.Format, "int64")
			}
		}
	}
	for field, count := range sorted(isCount) {
		if count && !slices.Contains(notCounts, field) && !strings.HasSuffix(field, "version") {
			counts = append(counts, field)
		}
	}
	return counts, slices.Sorted(maps.Keys(isMap))
}

const pythonTablesText = `# %s
from enum import StrEnum
from typing import Any


class Reason(StrEnum):
    """The reasons of errors. Each equals its name as a str. A newer node may give others."""

%s

_COUNTS = frozenset({%s})
_OPAQUE = frozenset({%s})


def with_numbers(response: object) -> Any:
    """Returns a copy of a response in which the counts, which the API gives as strings, are ints."""
    if isinstance(response, list):
        return [with_numbers(item) for item in response]
    if not isinstance(response, dict):
        return response
    copy = dict(response)
    for name, value in response.items():
        if name in _COUNTS and isinstance(value, str):
            copy[name] = int(value)
        elif name not in _OPAQUE:
            copy[name] = with_numbers(value)
    return copy
`

const typescriptTablesText = `// %s

/** The reasons of errors. A newer node may give others. */
export const Reason = {
%s} as const;
export type Reason = keyof typeof Reason;

export const countFields = [%s] as const;
export const opaqueFields = [%s] as const;
`

// tables fills in the text of a language's tables. reasonFormat is the line that declares one reason.
func (m *model) tables(text, reasonFormat string) string {
	reasons := &strings.Builder{}
	for _, reason := range apierr.Reasons() {
		fmt.Fprintf(reasons, reasonFormat, reason)
	}
	counts, opaque := m.countFields()
	return fmt.Sprintf(text, notice, reasons, quoted(counts, ", "), quoted(opaque, ", "))
}
