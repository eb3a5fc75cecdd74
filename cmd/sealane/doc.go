// Command sealane is Sealane's only binary. It contains the node, the operator's tools, a demo and a test receiver.
//
// main.go builds the command tree from the packages under internal: nodes, operations, definitions, messages, streams
// and history. internal/cli holds what they share. The tests here run whole command lines against real nodes.
//
// The commands make no decisions about deliveries, and --output json prints the API's response field for field. They
// retry only calls that an idempotency key or ID makes safe, and never report a write as refused unless the node said
// so.
//
// Results go to standard output, everything else to standard error. Exit codes mean the same for every command; see
// internal/cli/exit.go. A payload is read and written byte for byte.
package main
