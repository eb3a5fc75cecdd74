// Package openapi tests api/openapi.v3.json with other people's tools, against real nodes. make check runs the Java
// examples, make nightly the generated clients, and make release-check schemathesis.
//
//   - clients_test.go generates clients in Java and PHP, and runs the programs in testdata with them against three nodes.
//   - examples_test.go runs the Java examples of the manual against three nodes.
//   - typescript_test.go compiles the manual's PATCH examples with the types from openapi-typescript.
//   - schemathesis_test.go sends generated requests to a node that cannot reach anything.
package openapi
