// Package calls makes random valid calls of the public API on simulated nodes. It looks for the request, or the order
// of requests, that stops a node or gets an internal error. It injects no faults; package whole does that.
//
// The proto descriptors define the driver's goals: each method, each kind of operation, and each enum value at each
// place in a request. Every goal must succeed in one of the seeds. The requests use few names, so namespaces and
// definitions are deleted and created again in another shape while workers, watches and operations still use them.
//
// A seed decides each caller's choices. The runtime still schedules the goroutines, so repeat a failed seed several
// times. The checks use only the API, the receiver's record and the files of the stopped nodes.
//
// What arrives after which calls is not judged here, but by test/model.
//
// dry_run_test.go previews random definitions before it applies them, and compares the answers.
//
// Start with run_test.go. A new field of a request needs a line in values_test.go unless it is a bool, an enum or a
// message, and one in shapes_test.go if it is required or excludes another field. A new check goes into
// checks_test.go, and reads the calls from the journal and the webhooks from the receiver.
package calls
