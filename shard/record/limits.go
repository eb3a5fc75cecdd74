package record

import "time"

// Limits of one shard. Those that a client can reach are checked by the API layer and again at apply; the tests of
// package shard assert how they relate.
const (
	// MaxPayloadBytes is the hard upper bound of a payload; the node's own limit (1 MiB unless configured) is at most
	// this.
	MaxPayloadBytes = 16 << 20
	// SmallPayload is the largest payload that is stored inside its message's record. The two together stay below the
	// size at which the store separates a value from its tables.
	SmallPayload = 512
	// MaxKeyBytes bounds idempotency key, ordering key, request and operation ids.
	MaxKeyBytes = 255
	// MaxOperationIDBytes bounds an operation id as it stands in the log: the caller's, behind its namespace and a
	// slash.
	MaxOperationIDBytes = MaxDestinationName + 1 + MaxKeyBytes
	// MaxAttributes and MaxAttributeBytes bound what a client attaches to a message, names and values together.
	MaxAttributes     = 64
	MaxAttributeBytes = 8 << 10
	// MaxDestinationName bounds a destination's name.
	MaxDestinationName = 63
	// MaxContentTypeBytes and MaxTraceParentBytes bound the two headers that are carried along.
	MaxContentTypeBytes = 255
	MaxTraceParentBytes = 255
	// MaxTraceStateBytes is the length that the W3C asks every system to pass on.
	MaxTraceStateBytes = 512
	// MaxBodyBytes bounds what evidence keeps of a response.
	MaxBodyBytes = 2 << 10
	// MaxNackBytes bounds what evidence keeps of a consumer's error, and MaxErrorBytes the one line of errortext.Of.
	MaxNackBytes  = 4 << 10
	MaxErrorBytes = 160
	// MaxHorizon is how far in the future deliver_at may lie, and MaxExpiry how far expire_at.
	MaxHorizon = 366 * 24 * time.Hour
	MaxExpiry  = 2 * MaxHorizon
	// MaxDetailBytes bounds evidence detail and reasons; longer texts are cut, never refused.
	MaxDetailBytes = 256
	// MaxResolutions bounds the evidence kept with one attempt. Later evidence is stored only if it decides something,
	// which adds at most three resolutions.
	MaxResolutions = 16
	// RescheduleMemory is how many of a message's newest generations are searched for the request id of a repeated
	// reschedule.
	RescheduleMemory = 64
	// MaxTrim bounds the generations that one Trim removes, because deliveries wait while it is applied: about 25 ms at
	// this limit. A Trim examines TrimScan times as many index entries as it may remove, at most MaxTrimScan.
	MaxTrim     = 1024
	MaxTrimScan = TrimScan * MaxTrim
	TrimScan    = 4
	// MaxControlPage bounds the items in one page of a control operation, and in all pages of one entry together.
	// MaxControlMessages bounds the IDs that an operation names in one shard, and MaxOperationSample the items that its
	// record shows.
	MaxControlPage     = 256
	MaxControlMessages = 1000
	MaxOperationSample = 10
	// MaxControlScan bounds the index entries that one page looks at in each range of an index.
	MaxControlScan = 4096
	// MaxEntryCommands bounds the commands in one log entry.
	MaxEntryCommands = 4096
	// DefaultLaneMessages and DefaultLaneBytes are a lane's backlog limits where the destination names none.
	DefaultLaneMessages = 1_000_000
	DefaultLaneBytes    = 10 << 30
)
