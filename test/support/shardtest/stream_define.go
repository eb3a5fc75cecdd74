package shardtest

import (
	"crypto/sha256"
	"encoding/json"
	"time"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

func definition(key, kind string, spec any) record.Destination {
	d := Destination(key)
	d.Adapter = kind
	d.TargetKey = kind
	d.Target, _ = json.Marshal(spec) // cannot fail: streams and subscriptions hold only texts and numbers
	return d
}

// Stream returns the definition of a stream. If s.Shards is nil, the stream has one partition, in the shard
// ShardNumber.
func Stream(key string, s stream.Stream) record.Destination {
	s.Name = stream.Name(key)
	if s.Shards == nil {
		s.Shards = []uint16{ShardNumber}
	}
	return definition(key, stream.KindStream, s)
}

// Subscription defines a subscription with the default options of a consumer group, apart from max_retries.
func Subscription(key string, s stream.Subscription, retries uint32) record.Destination {
	d := definition(key, stream.KindSubscription, s)
	d.Timeout = 30 * time.Second
	d.Circuit = policy.Circuit{}
	d.Limits.MaxInFlight = 1000
	d.IdempotencyWindow = 0
	d.Retry = policy.Retry{
		MaxAttempts: retries + 1, Schedule: []time.Duration{time.Second}, Multiplier: 1, Jitter: policy.JitterNone,
		Lifetime: time.Duration(policy.MaxTime),
	}
	d.Uncertainty = policy.Uncertainty{
		OnUncertain:      policy.UncertainRetry,
		MaxRetries:       retries,
		AcceptDuplicates: true,
		WhenExhausted:    policy.ExhaustedDeadLetter,
	}
	return d
}

// StreamWithGroup defines a stream with one partition on a shard, and a consumer group of it without retries.
func StreamWithGroup(streamKey, groupKey string, on uint16) (s, group record.Destination) {
	return Stream(streamKey, stream.Stream{Shards: []uint16{on}}),
		Subscription(groupKey, stream.Subscription{Type: stream.Group}, 0)
}

// Part names a partition or cursor of the namespace "default".
func Part(key string, partition uint32) record.Part {
	return record.Part{Namespace: "default", Key: key, Partition: partition}
}

// Publish makes a publish of a payload.
func Publish(to record.Part, payload string) *command.Publish {
	b := []byte(payload)
	return &command.Publish{
		Part:  to,
		Entry: record.StreamEntry{Payload: b, PayloadBytes: uint64(len(b)), PayloadHash: sha256.Sum256(b)},
	}
}
