// Package outboxrelay publishes the rows of the table sealane_outbox, for `sealane outbox relay` and for a node.
//
// Two rules make any number of relays safe. A row's ID is its idempotency key, so sending it twice publishes it once.
// And a row is sent only after every earlier row of its ordering key is acknowledged, so a stale relay can only repeat
// rows, never reorder them. Claims merely avoid double work: they are deadlines in the rows and expire by themselves,
// so a relay holds no lock or transaction while it waits for Sealane.
//
// A queue is the unpublished rows of one stream or destination in one namespace. schedule.go asks which queues have
// room (room.go), scans those (queue.go, scan.go), and packs the rows of many into batches. A batch (batch.go) claims
// its rows (claim.go), reads them (content.go), sends them (publish.go, change.go) and records the results. owner.go
// decides whether a relay's cluster may use the table, and form.go whose rows the relay takes. lost.go puts back the
// rows that a restored cluster has lost.
//
// A run is a series of consecutive rows of one ordering key. A row that Sealane refuses permanently is parked: it waits
// for an operator, and blocks the later rows of its key.
package outboxrelay
