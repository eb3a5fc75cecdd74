// Package exportbody shortens the export of a dead letter for a target that can never hold all of it.
package exportbody

import (
	"bytes"
	"slices"
	"strings"
)

// IsExport reports whether a request's message ID is that of an export.
func IsExport(messageID string) bool { return strings.HasPrefix(messageID, "exp_") }

// WithoutPayload replaces the last field of an export's JSON body, the dead letter's payload, with payload_omitted.
func WithoutPayload(body []byte) []byte {
	lastField := bytes.LastIndexByte(body, ',') + 1 // base64 has no comma
	return slices.Concat(body[:lastField], []byte(`"payload_omitted":true}`))
}
