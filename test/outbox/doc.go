// Package outbox tests the transactional outbox with real PostgreSQL servers, nodes and relay processes.
package outbox
