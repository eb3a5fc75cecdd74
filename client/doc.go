// Package client is the Go client for Sealane.
//
// A Client talks to a cluster through any reachable node. It starts with the addresses given to Dial and discovers the
// others. Submit hands a message to Sealane and has exactly three results: an Accepted, a *NotAcceptedError or a
// *MaybeAcceptedError. Stream does the same for many messages at once. Get, WaitPosition, Watch and WatchOperation read
// state; Messages, DeadLetters, UncertainAttempts, Lanes and Histories iterate over paged listings. Everything else is
// available through the generated clients (Query, Destinations, Control and so on), which choose a node in the same
// way.
//
// A position in [ReadOptions] is a read barrier: the node answers only from a state that includes that write. Control
// operations, such as resolving an UNCERTAIN message or replaying dead letters, start at [Client.Control]. The nodes
// decide all of these, and the examples show the calls.
//
// # Streams
//
// Publish, PublishBatch and Publisher append entries, with the same three results. Consume runs a handler as a member
// of a consumer group, and Follow runs one as the owner of an event_store subscription.
//
// Package clienttest helps to test handlers and programs, and package clientotel passes OpenTelemetry's span on.
//
// # Retries
//
// The client never reports an unknown result as "not accepted". Once a try has ended without a definite result, only
// the shard's decision about the same idempotency key resolves it. All tries of one Submit that can be accepted carry
// the same idempotency key, content and submit_by, so a late try cannot create a second message. Every message given to
// a Stream gets exactly one result, even if calls break.
//
// Only calls that cannot take effect twice are retried: submits with their idempotency key, reads, calls with a
// caller-chosen ID, and calls whose error shows that they had no effect. A call is sent only to a connected node, so if
// no node is reachable, it certainly had no effect.
//
// The client stores nothing on disk. A caller that may crash between submitting and seeing the result should choose its
// own idempotency keys.
//
// # Routing and resources
//
// Cached shard and leader locations only decide which node is asked first, since every node forwards requests that
// belong elsewhere. The client remembers at most 64 nodes, 4,096 routing hints, the window of each Stream, and the
// destinations whose idempotency window is short.
//
// A Stream runs two goroutines for each node that it has a call to. Refreshing the routing information, probing a
// failed node and connecting use short-lived ones. Closing the Stream and the Client stops them all.
//
// # Source files
//
// submit.go has the retry loop of a single submit, and stream.go, stream_route.go and stream_call.go have the pipelined
// version. pool.go chooses a node, view.go caches the routing hints, and router.go uses both for the generated clients.
// errors.go defines the errors, and proxy.go interprets the HTTP statuses of a proxy.
package client
