// Package sink is the scriptable receiver behind `sealane sink`: a webhook endpoint that simulates failures.
//
// A Sink is an http.Handler whose request path selects the response. It records every request before it responds, so
// that a node's ledger can be audited against what arrived. It keeps a limited number of records, and reports how many
// it has dropped. Demos, tests and benchmarks use the package as a library.
//
// The package imports no other package of Sealane, and checks signatures with the library that receivers use.
//
// Start with New, then the table of paths in answers.go. admin.go serves the recorded requests.
package sink
