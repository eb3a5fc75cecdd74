// Package cleanup removes old versions and erases deleted destinations, streams and subscriptions.
//
// Every node runs a round once a minute. The leader of a shard removes the old versions that none of its messages needs
// (versions.go), and once an hour what its lanes keep of events that have left their streams (fates.go).
// The leader of the control group removes those that no shard has any more, and erases the deleted
// definitions of which nothing is kept (erase.go). The package only proposes: the state machines decide what may go. It
// keeps nothing that must survive, and proposes nothing unless something can be removed.
//
// Start with cleaner.go. node.go connects it to a node.
package cleanup
