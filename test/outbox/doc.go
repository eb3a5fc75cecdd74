// Package outbox tests the transactional outbox with real PostgreSQL servers, nodes and relay processes.
//
// Most tests run the relay in their own process, to stand between it and the node.
//
// testdata/table-NAME.sql is a table as a release has left it. This command writes that of the last release:
//
//	go test ./test/outbox -run TestFreshTable -record-table
package outbox
