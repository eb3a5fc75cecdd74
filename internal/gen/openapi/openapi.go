// Package openapi holds the OpenAPI 2 document that buf generates from api/proto/sealane/v1, unchanged. Its paths are
// exactly the HTTP rules of the protos. internal/program/sdkgen makes the documents that a node serves from it.
//
// This file is the only hand-written one under internal/gen; buf.gen.yaml does not clean the directory.
package openapi

import (
	"bytes"
	_ "embed"
)

//go:embed sealane.swagger.json
var document []byte

// Document returns a copy of the OpenAPI 2 document, as JSON.
func Document() []byte { return bytes.Clone(document) }
