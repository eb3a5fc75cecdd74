// Package ingest is the DeliveryService: submit, cancel and reschedule. It never reports success before the entry is
// applied.
package ingest
