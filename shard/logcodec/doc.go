// Package logcodec converts the commands of the shards and of the control group to the bytes of the Raft log, and back.
//
// It is the only package that knows both the commands (shard, catalog) and the log's protobuf schema
// (api/proto/sealane/log/v1). The schema must stay readable forever. Decode(Append(c)) equals c for every command.
//
// It validates only that the bytes are a command that this build knows, in every field and kind. Anything else is
// refused with ErrUnknown, and the group stops there, because skipping it would make replicas diverge.
//
// Start with codec.go.
package logcodec
