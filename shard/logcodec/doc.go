// Package logcodec converts the commands of the shards and of the control group to the bytes of the Raft log, and back.
//
// It is the only package that knows both the commands (shard, catalog) and the log's protobuf schema
// (api/proto/sealane/log/v1). The schema must stay readable forever. Decode(Append(c)) equals c for every command.
//
// Decoding does not validate a command. It checks only that the bytes are well formed (ErrMalformed), and that this
// build knows the command's kind and every one of its fields (ErrUnknown). After either error the Raft group stops at
// that log entry, because skipping it would make replicas diverge.
//
// Start with codec.go for the commands of a shard, and catalog.go for the commands of the control group. frequent.go is
// the fast path for the commands that every delivery goes through. by_name.go copies the commands about operations.
// The other files hold the conversions, by subject.
package logcodec
