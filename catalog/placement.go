package catalog

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"sort"

	"github.com/sealane/sealane/internal/stream"
)

// ShardOf returns the shard that holds slot i of a destination. It ranks the shards by rendezvous hashing of
// (namespace, destination), and slot i takes the i-th rank. It depends only on its arguments, so every node and client
// agrees. An endpoint may be placed by the name of its stream instead; Version.ShardOf knows which.
func ShardOf(namespace, destination string, slot, shards uint32) uint16 {
	type rank struct {
		weight uint64
		shard  uint32
	}
	name := hash(namespace, cmp.Or(stream.Of(destination), destination)) // a subscription lives with its stream
	rankOf := func(i uint32) rank { return rank{mix(name ^ mix(uint64(i)+1)), i} }
	if slot == 0 {
		best := rankOf(0)
		for i := uint32(1); i < shards; i++ {
			if r := rankOf(i); r.weight > best.weight {
				best = r
			}
		}
		return uint16(best.shard)
	}
	ranks := make([]rank, shards)
	for i := range shards {
		ranks[i] = rankOf(i)
	}
	sort.Slice(ranks, func(a, b int) bool {
		if ranks[a].weight != ranks[b].weight {
			return ranks[a].weight > ranks[b].weight
		}
		return ranks[a].shard < ranks[b].shard
	})
	return uint16(ranks[slot%shards].shard)
}

// ShardOf returns the shard that holds a slot of the definition.
func (v *Version) ShardOf(slot, shards uint32) uint16 {
	return ShardOf(v.Namespace, cmp.Or(v.Home, v.Spec.Name), slot, shards)
}

// WithoutSubscription returns the command that makes only the destination of an endpoint, in the endpoint's shard.
func (c ApplyDestination) WithoutSubscription() *ApplyDestination {
	c.Home = c.home()
	c.Spec.Subscribe = nil
	c.Subscription = nil
	return &c
}

// home returns the Home of a new destination. An endpoint gets one if it has one lane, and its stream one partition.
func (c *ApplyDestination) home() string {
	if c.Subscription == nil {
		return c.Home
	}
	if c.Spec.Lane.Spread > 1 || c.Subscription.Lane.Spread > 1 {
		return ""
	}
	return stream.Of(c.Subscription.Name)
}

// SlotOf chooses the slot of a message: by its ordering key, else its idempotency key, else its own random bytes.
func SlotOf(orderingKey, idempotencyKey string, random []byte, spread uint32) uint32 {
	if spread <= 1 {
		return 0
	}
	var h uint64
	switch {
	case orderingKey != "":
		h = hash("o", orderingKey)
	case idempotencyKey != "":
		h = hash("i", idempotencyKey)
	default:
		h = hash("r", string(random))
	}
	return uint32(mix(h) % uint64(spread))
}

func hash(a, b string) uint64 {
	f := fnv.New64a()
	var n [4]byte
	binary.BigEndian.PutUint32(n[:], uint32(len(a)))
	f.Write(n[:])
	f.Write([]byte(a))
	f.Write([]byte(b))
	return f.Sum64()
}

// mix is the finaliser of splitmix64. It makes up for FNV's weak mixing.
func mix(x uint64) uint64 {
	x ^= x >> 30
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 27
	x *= 0x94d049bb133111eb
	return x ^ x>>31
}
