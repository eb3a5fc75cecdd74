// Package vitals detects that this node is partly broken, and tells the other nodes.
//
// Once a second a Monitor measures the node, compares the measurements with the latest report of every other node, and
// publishes the result in the periodic Hello calls. There is no central decision: each node evaluates the reports
// itself, so detection works without a control leader. Most conditions are relative. A slow disk or a missing secret
// makes a node unfit only if another node is better off, since moving its leaderships would gain nothing otherwise.
//
// A network fault, or a fault that comes from a comparison with other nodes, counts once it has lasted a few seconds.
// Some kinds of fault then make the node unfit, and internal/catalog/plan moves its leaderships away. After the fault
// the node backs off before it leads again, for longer after each recurrence.
//
// monitor.go has the measuring loop, links.go finds the node at fault when calls between nodes fail, relative.go
// compares disks and secrets, outbox.go compares the relays, and fitness.go has the debouncing and the backoff.
package vitals
