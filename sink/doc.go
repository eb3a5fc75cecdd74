// Package sink is the scriptable receiver behind `sealane sink`: a webhook endpoint that simulates failures.
//
// It is an http.Handler whose request path selects the response. It records every request before it responds, so that a
// node's records can be audited against it. The record is bounded, and reports how much it has dropped. Demos, tests
// and benchmarks use the package as a library.
//
// It imports no other package of Sealane, knows only the header names of a webhook, and verifies no signature.
//
// Start with New, then the table of paths in answers.go. admin.go serves the record.
package sink
