package host

import (
	"cmp"
	"time"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/host/stamp"
	"github.com/sealane/sealane/shard/record"
)

// Limits that are not configurable. limits_test.go asserts how they relate.
const (
	// SendWindow is how long after an admission was applied its request may still begin.
	SendWindow = 2 * time.Second

	// minConnectPause and maxConnectPause bound the backoff between failed dials of a target, except in a long
	// outage; see nextDialPause.
	minConnectPause = time.Second
	maxConnectPause = 30 * time.Second
	// connectTimeout bounds one attempt to connect, name resolution and TLS included.
	connectTimeout = 10 * time.Second

	// minProposePause and maxProposePause bound the backoff after the log has refused a proposal.
	minProposePause = 50 * time.Millisecond
	maxProposePause = 2 * time.Second

	// sendGrace is how long after its timeout a request may take to return. After that, its attempt is recorded as
	// UNKNOWN.
	sendGrace = 2 * time.Second
	// settleGrace is how long after an attempt's deadline a stopping node waits for the log. It covers an election.
	settleGrace = 5 * time.Second

	// longDedupWindow is the shortest deduplication window of a receiver that is taken to outlast a crash, so that an
	// attempt that the crash leaves UNKNOWN is retried.
	longDedupWindow = time.Hour

	// shardFullRetry is how long a lane that has used its share of the shard's requests in flight waits before it is
	// checked again, unless one of its own requests returns first.
	shardFullRetry = time.Second

	// maxIdleSenders bounds the idle sender goroutines that are kept for later requests.
	maxIdleSenders = 128

	// maxClaimsPerTurn bounds one claim pass, and so one vector of admissions.
	maxClaimsPerTurn = 512
	// maxVector bounds the commands of one proposal.
	maxVector = 1024
	// expiryPage, openPage and lanePage bound how many deadlines, open attempts and lanes one step of the loop reads.
	expiryPage = 256
	openPage   = 1024
	lanePage   = 256

	// evictEvery is how often idle lanes and opened targets are forgotten. maxEvicted bounds how many of each are
	// forgotten in one turn, so that other work is not delayed.
	evictEvery = 15 * time.Second
	maxEvicted = 1024
	// laneIdle is how long a lane without work stays in memory, and targetIdle is how long an adapter's unused Target
	// stays open. A lane stays longer because it remembers that its receiver answered, which entitles it to a reserved
	// dial slot. An adapter's Target is closed sooner because it takes most of the memory, and is opened again in
	// microseconds.
	laneIdle   = 10 * time.Minute
	targetIdle = time.Minute
	// ownerCheckEvery is how often ProcessGone is asked about each process that still owes outcomes.
	ownerCheckEvery = time.Second
	// probeTimeout bounds one probe.
	probeTimeout = 10 * time.Second
	// closeWait is how long Close waits for requests to return after their contexts were cancelled.
	closeWait = 10 * time.Second

	// costPerMessage is the fixed cost of a message in the fair schedule, which is added to its payload bytes.
	costPerMessage = 1024
	// fairQuantum is the cost that a target may spend in one round of the fair schedule.
	fairQuantum = 16 * costPerMessage
)

// Defaults of destination settings that were left zero.
const (
	DefaultMaxInFlight = 32
	DefaultTimeout     = 15 * time.Second
)

// Options configure a Host. All are required, except where a default is named.
type Options struct {
	Log      Log
	Store    Store
	Carrier  Carrier
	Stamper  *stamp.Stamper
	Observer Observer

	// Node and Boot name this process in owner epochs. Boot is generated at every start and is never zero.
	Node string
	Boot uint64

	// StillLeads reports whether this process still leads in term. The send gate calls it, from many goroutines, in
	// addition to checking what Lead and Depose have said.
	StillLeads func(term uint64) bool
	// ProcessGone reports whether a process is known to have ended, so that its open attempts need not be waited for.
	ProcessGone func(node string, boot uint64) bool
	// WritesWebhookID reports whether a destination version has chosen its webhook IDs.
	WritesWebhookID func(*record.Destination) bool
	// Probed is told each result of a probe, for metrics. Called from the loop; it must not block.
	Probed func(policy.ProbeAnswer)
	// Blocked is told when a target becomes blocked. Called from the loop; it must not block.
	Blocked func(BlockedTarget)
	// Failed is called once, from the loop, when the state could not be read or the loop cannot start again. The Host
	// then stops claiming, and the shard should be stopped. Close returns the same error.
	Failed func(error)
	// Confined makes the Host survive bugs, and is told of each, from any goroutine, with attributes for a log line.
	// After a panic in an adapter (work "send") the attempt is UNKNOWN, or the dial, probe or health check has failed.
	// After a panic of the loop, or an error in the state that is not the store's (work "host"), the Host sends nothing
	// for a while and starts again. By default no panic is recovered, and every such error goes to Failed.
	Confined func(work string, err error, attrs ...any)

	// NewMessageID returns a new random ID of this shard. The Host needs it to admit a message in the log entry of the
	// publish that makes the message.
	NewMessageID func(now policy.Time) record.MessageID
	// ExportLanes returns how many shards export dead letters to a destination, and this shard's rank among them, from
	// 0. Each of them has its own lane, and the destination's limits are split evenly over those. It must not wait.
	ExportLanes func(namespace, destination string) (lanes uint32, rank uint16)
	// TrimScale estimates how many lanes the cluster has for each lane of this shard. It must not wait.
	TrimScale func() uint32

	// MaxInFlight bounds the shard's requests in flight, and so its sender goroutines. One lane can have half of them,
	// and lanes whose receivers hang leave some for other lanes (policy.HasRoom).
	MaxInFlight int
	// MaxCachedBytes bounds the memory for newly submitted messages that are kept so that they need not be read back
	// from the store. Default 32 MiB.
	MaxCachedBytes int
	// Payloads bounds the payload bytes in flight, together with the Hosts of the node's other shards. Default: no
	// bound.
	Payloads *PayloadBudget
	// Contention is shared with the Hosts of the node's other shards, which use the same processors.
	Contention *Contention

	// Only tests change the remaining limits, in order to reach them with few messages.

	// maxConnecting bounds connections being made at a time. Half of them are reserved for targets that answered
	// before.
	maxConnecting int
	// windowPerTarget bounds the jobs that each target keeps in memory; the rest stay in the due index.
	windowPerTarget int
	// maxWindowed bounds the jobs that all targets together keep in memory. Beyond it, each target keeps only a few.
	maxWindowed int
	// maxQueued bounds the work effects that wait for the loop. Further ones are dropped, and their work is found in
	// the due index.
	maxQueued int
}

// minWindow is how many items a target may keep in its window once maxWindowed is reached.
const minWindow = 4

func (o Options) withDefaults() Options {
	o.MaxCachedBytes = cmp.Or(o.MaxCachedBytes, 32<<20)
	o.maxConnecting = cmp.Or(o.maxConnecting, 128)
	o.windowPerTarget = cmp.Or(o.windowPerTarget, 1024)
	o.maxWindowed = cmp.Or(o.maxWindowed, 131072)
	o.maxQueued = cmp.Or(o.maxQueued, 65536)
	return o
}

// LimitsOf returns a lane's share of its destination's limits, which are split over all shards for an export lane and
// over the slots for any other. The backlog limits are already per lane.
func LimitsOf(d *record.Destination, slot, shards uint32) record.LaneLimits {
	lanes, number := d.Spread, slot
	if of, ok := record.ExportShard(slot); ok {
		lanes = shards
		number = uint32(of)
	}
	l := d.Limits
	l.MaxInFlight = cmp.Or(l.MaxInFlight, DefaultMaxInFlight)
	l.MaxInFlight = share(l.MaxInFlight, lanes, number)
	l.MaxBytesInFly /= uint64(max(lanes, 1))
	if l.RatePerMinute > 0 {
		l.RatePerMinute = share(l.RatePerMinute, lanes, number)
	}
	if l.RatePerSecond > 0 {
		l.RatePerSecond = share(l.RatePerSecond, lanes, number)
	}
	return l
}

// share returns one slot's part of a limit that is split evenly over spread lanes. The part is at least 1.
func share(limit, spread, slot uint32) uint32 {
	if spread <= 1 {
		return limit
	}
	n := limit / spread
	if slot < limit%spread {
		n++
	}
	return max(n, 1)
}
