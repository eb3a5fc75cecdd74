// Package memory divides a node's memory limit among its parts, and keeps calls within their share.
//
// A Plan has the sizes. A Budget counts bytes that are in use. A Call reserves from the budgets for one API call:
// before its request is read, and before a large response is built.
package memory

import (
	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/sealane/sealane/internal/base/config"
)

const (
	// programBytes is the resident code and data of the binary, and the stacks of its threads.
	programBytes = 56 << 20
	// unknownMachine stands in where the system does not tell its memory.
	unknownMachine = 4 << 30
)

// Plan divides a memory limit among a node's parts, in bytes. Each share is capped where more memory would not make the
// node faster.
type Plan struct {
	Limit int64

	BlockCache, MemTable int64 // of Pebble
	GroupCaches          int64 // caches of recent log entries and state, for all Raft groups together
	CachedPayloads       int64 // of new messages that wait for their first attempt
	Batches              int64 // log entries being appended or applied; divided among the shards
	Requests             int64 // large request bodies; each is copied about four times on its way into the state
	Deliveries           int64 // payloads in flight to receivers
	StreamWindow         int64 // what an HTTP/2 client may send before it is read

	OpenTables int // files that the store keeps open, each with a few kilobytes of memory
}

// NewPlan divides the configured limit, or else that of the cgroup or the machine.
func NewPlan(cfg *config.Config) Plan {
	limit := cfg.MemoryLimit
	if limit == 0 {
		limit = detectLimit(memlimit.FromCgroup, memlimit.FromSystem)
	}
	return Plan{
		Limit:          limit,
		BlockCache:     min(limit/16, cfg.CacheBytes),
		MemTable:       min(limit/64, 16<<20),
		GroupCaches:    limit / 16,
		CachedPayloads: min(limit/64, 64<<20),
		Batches:        limit / 64,
		Requests:       min(limit/24, 48<<20),
		Deliveries:     min(limit/16, max(limit/256, 96<<20)),
		StreamWindow:   min(max(limit/8192, 64<<10), 1<<20),
		OpenTables:     int(limit / (256 << 10)),
	}
}

// detectLimit returns the lowest limit that a source knows: a cgroup may allow more than the machine has.
func detectLimit(sources ...memlimit.Provider) int64 {
	var lowest int64
	for _, source := range sources {
		if n, err := source(); err == nil && int64(n) > 0 && (lowest == 0 || int64(n) < lowest) {
			lowest = int64(n)
		}
	}
	if lowest == 0 {
		return unknownMachine
	}
	return max(lowest, config.MinMemoryLimit)
}

// GoLimit returns the part of the limit that is left for the Go runtime. It keeps a margin, since the runtime's memory
// limit is soft.
func (p Plan) GoLimit() int64 {
	left := p.Limit - p.Limit/8 - programBytes
	if pebbleOffHeap {
		left -= p.BlockCache + 10*p.MemTable // each of the two databases has up to four memtables, and one for reuse
	}
	return left
}
