package scrape

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/management/survey"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// Limits of a scrape.
const (
	// maxMetricDestinations bounds the values of the destination label. Further destinations are merged under the label
	// value otherDestinations. The troubled_destination metrics are bounded by maxTroubled instead.
	maxMetricDestinations = 1000
	otherDestinations     = "_other"
)

// Collector reads, at scrape time, the values that state and storage already keep.
type Collector struct {
	cfg      *config.Config
	proc     *process.Process
	store    *storage.Store
	security *auth.Security
	peers    *peers.Peers
	groups   *group.Set
	surveyor *survey.Surveyor
	descs    map[string]*prometheus.Desc
}

// New returns the collector of a node.
func New(
	proc *process.Process, store *storage.Store, sec *auth.Security, others *peers.Peers,
	groups *group.Set, surveyor *survey.Surveyor,
) *Collector {
	return &Collector{
		cfg:      proc.Config,
		proc:     proc,
		store:    store,
		security: sec,
		peers:    others,
		groups:   groups,
		surveyor: surveyor,
		descs:    describeFamilies(),
	}
}

// family describes one metric family of the collector.
type family struct {
	name, help string
	labels     []string
}

func metric(name, help string, labels ...string) family { return family{name, help, labels} }

var families = []family{
	metric("build_info", "Always 1; the labels say which build and node this is.", "version", "node"),
	metric("start_time_seconds", "When the node was started."),
	metric("certificate_end_time_seconds",
		"When the first of the node's certificates in use, or an authority above one, runs out; absent without TLS."),
	metric("lane_messages",
		"Generations in the lanes of a destination, by state; terminal ones as long as they are kept.",
		"destination", "state"),
	metric("lane_pending_bytes", "Payload bytes of pending messages.", "destination"),
	metric("lane_open_attempts", "Admitted attempts without an outcome.", "destination"),
	metric("dead_letters_held", "Dead letters of a destination that are held until their export is settled.",
		"destination"),
	metric("exports_waiting",
		"Dead letters that still have to be exported to a destination, by what is known: "+
			"unknown ones may have arrived.", "destination", "state"),
	metric("destination_oldest_due_seconds", "How long the oldest message that is due has waited; 0 without one.",
		"destination"),
	metric("destination_circuit_open", "1 while an open or half-open circuit holds back a target that is in use.",
		"destination"),
	metric("destination_blocked", "1 while a target with pending messages is blocked.", "destination"),
	metric("destination_failed_age_seconds",
		"Time since a destination's last dead letter or expired message. The last hour's newest 500 have series.",
		"namespace", "destination", "state"),
	metric("troubled_destination", "1 for each cause of a destination's trouble. Only the 500 most urgent have series.",
		"namespace", "destination", "cause"),
	metric("troubled_destination_pending", "Pending messages in the troubled lanes of such a destination.",
		"namespace", "destination"),
	metric("troubled_destination_oldest_due_seconds", "How long the oldest of them that is due has waited.",
		"namespace", "destination"),
	metric("troubled_destination_uncertain", "Uncertain messages of such a destination.", "namespace", "destination"),
	metric("troubled_destinations", "Destinations with a troubled lane that this node leads, by cause.", "cause"),
	metric("troubled_destinations_omitted", "Troubled destinations beyond the 500, which have no series."),
	metric("lanes_not_open", "Lanes whose gate is not open, by gate.", "gate"),
	metric("lanes",
		"Lanes that this node leads. Numbers of lanes and messages are given by the leader of their shard only, "+
			"so that they can be summed."),
	metric("circuits", "Targets, by the phase of their circuit.", "phase"),
	metric("uncertain_oldest_seconds",
		"Age of the shard's oldest attempt whose outcome is unknown, with its destination; 0 without one.",
		"shard", "namespace", "destination"),
	metric("shard_applied_index", "Newest index that is applied.", "shard"),
	metric("shard_commit_index", "Newest index that is committed.", "shard"),
	metric("shard_snapshot_index", "Index of the newest snapshot marker.", "shard"),
	metric("shard_leading", "1 where this node leads the shard.", "shard"),
	metric("shard_term", "Raft term.", "shard"),
	metric("shard_queue_commands", "Commands that wait for the log, by class.", "shard", "class"),
	metric("shard_submitted_total", "Messages ever accepted by the shard.", "shard"),
	metric("clock_gate_closed", "1 while the wall clock is not trusted: nothing is admitted or expired."),
	metric("clock_steps_total", "Steps of the wall clock seen since the start."),
	metric("clock_ahead_seconds", "How far the stamped time is ahead of the wall clock."),
	metric("watches", "Watches of messages."),
	metric("storage_disk_bytes", "Bytes allocated on disk, preallocation included, by instance.", "instance"),
	metric("storage_wal_bytes_total", "Bytes written to write-ahead logs, by instance.", "instance"),
	metric("storage_flushed_bytes_total", "Bytes written by flushes, by instance.", "instance"),
	metric("storage_compacted_bytes_total", "Bytes written by compactions, by instance.", "instance"),
	metric("storage_read_amplification", "Tables that a point read may have to look at, by instance.", "instance"),
	metric("storage_compaction_debt_bytes", "Bytes that compactions should still rewrite, by instance.", "instance"),
	metric("storage_fsync_seconds", "Time of each sync of the log."),
	metric("storage_background_errors_total", "Failed flushes and compactions."),
	metric("storage_slow_disk_total", "File operations above 5 seconds."),
	metric("storage_cache_bytes", "Memory that the block cache holds."),
	metric("storage_cache_hits_total", "Reads that the block cache answered."),
	metric("storage_cache_misses_total", "Reads that it did not."),
	metric("storage_records_read_total", "Records of the state that calls, apply and background jobs have read."),
	metric("storage_free_bytes", "Room left on the data directory's disk; absent where it cannot be told."),
	metric("cluster_info", "Always 1; the label is the incarnation of the cluster.", "cluster_id"),
	metric("shard_failed",
		"1 for a shard that has stopped at a log entry, with the entry's index and its failing command. "+
			"Absent otherwise.", "shard", "index", "command", "command_namespace"),
	metric("finding",
		"Findings that this node knows, by kind, the node at fault if one is, and severity. Absent without one.",
		"kind", "node", "severity"),
	metric("nodes", "Nodes of the cluster, by recorded state.", "state"),
	metric("node_reachable", "1 where this node heard from the other one in the last seconds.", "peer"),
	metric("control_leading", "1 where this node leads the control group."),
	metric("cluster_paused", "1 while a cluster that was restored from a backup waits to be resumed."),
	metric("apply_version", "The apply version whose features are available in the cluster."),
	metric("max_apply_version", "The highest apply version that this binary supports."),
	metric("control_applied_index", "Newest index of the control group that is applied here."),
	metric("replica_lag_entries", "Entries that are committed, as far as this replica knows, and not applied here.",
		"shard"),
	metric("replica_leader_contact_seconds",
		"Since this replica heard from its leader; 0 where it leads. Nothing is heard where there is none.", "shard"),
	metric("replica_voter", "1 where this replica votes, 0 where it learns.", "shard"),
	metric("elections_total", "Times this node's replicas stood for election."),
	metric("unplanned_elections_total",
		"Elections that this node's replicas began without being handed the leadership."),
	metric("leader_changes_total", "Times this node's replicas learned of a leader."),
	metric("leadership_transfers_total", "Leaderships that this node handed over."),
	metric("raft_restarts_total", "Times a replica's Raft had to be begun anew, because a transfer never ended."),
	metric("snapshot_installs_total", "States that this node's replicas received from another node."),
	metric("peer_bytes_sent_total", "Bytes of Raft's messages sent, by peer.", "peer"),
	metric("peer_bytes_received_total", "Bytes of Raft's messages received, by peer.", "peer"),
	metric("peer_queue_full_total", "Messages refused because too much waited to be sent, by peer: the line is slow.",
		"peer"),
	metric("peer_inbox_full_total",
		"Requests refused because their group here did not keep up, by peer: its disk is slow.", "peer"),
	metric("peer_timed_out_total",
		"Messages without an answer in time, by peer: the group there is blocked, or the line is.", "peer"),
	metric("replica_quarantined",
		"1 if that node's replica differs from the majority. Group is a shard's number or control.", "group", "node"),
	metric("storage_refilling", "1 while this node's damaged data directory is refilled from the other nodes."),
	metric("storage_damaged_time_seconds",
		"Unix time of this node's last start with a damaged data directory; 0 if none."),
	metric("digests_without_majority", "1 if the group's replicas differ and no majority says which is right.",
		"group"),
	metric("digests_compared_time_seconds",
		"Unix time of the last comparison of the group's replicas; 0 before the first.", "group"),
	metric("groups_short_of_voters",
		"Groups with fewer recorded voters than the replication factor, the control group included; "+
			"0 in a cluster of one node."),
	metric("proposals_held", "Commands of callers that wait for a leader."),
	metric("memory_limit_bytes", "The memory limit in effect, configured or detected."),
	metric("memory_budget_bytes", "Size of each memory budget.", "budget"),
	metric("memory_reserved_bytes", "Bytes reserved of each memory budget.", "budget"),
	metric("memory_refusals_total", "Calls and proposals refused because a memory budget had no room.", "budget"),
	metric("scrape_errors", "Reads that failed in this scrape; its numbers are then incomplete."),
}

// describeFamilies makes the description of every family, by name.
func describeFamilies() map[string]*prometheus.Desc {
	descs := make(map[string]*prometheus.Desc, len(families))
	for _, f := range families {
		descs[f.name] = prometheus.NewDesc("sealane_"+f.name, f.help, f.labels, nil)
	}
	return descs
}

// Describe sends the description of every family.
func (s *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range families {
		ch <- s.descs[f.name]
	}
}

// scrapeState holds the state of one scrape.
type scrapeState struct {
	s      *Collector
	ch     chan<- prometheus.Metric
	errors int
}

func (sh *scrapeState) gauge(name string, v float64, labels ...string) {
	sh.ch <- prometheus.MustNewConstMetric(sh.s.descs[name], prometheus.GaugeValue, v, labels...)
}

func (sh *scrapeState) counter(name string, v float64, labels ...string) {
	sh.ch <- prometheus.MustNewConstMetric(sh.s.descs[name], prometheus.CounterValue, v, labels...)
}

func (sh *scrapeState) failed(err error) bool {
	if err != nil {
		sh.errors++
	}
	return err != nil
}

// Collect reads the node's current state and sends all metrics of one scrape.
func (s *Collector) Collect(ch chan<- prometheus.Metric) {
	sh := &scrapeState{s: s, ch: ch}
	sh.gauge("build_info", 1, s.proc.Version, s.cfg.NodeID)
	sh.gauge("start_time_seconds", float64(s.proc.Started.UnixNano())/1e9)
	if all := s.security.Validities(); len(all) > 0 {
		first := slices.MinFunc(all, func(a, b auth.Validity) int { return a.To.Compare(b.To) })
		sh.gauge("certificate_end_time_seconds", float64(first.To.Unix()))
	}
	sh.storage()
	sh.memory()
	sh.shards()
	sh.lanes()
	sh.cluster()
	clock := s.proc.Stamper.State()
	sh.gauge("clock_gate_closed", boolValue(clock.GateClosed))
	sh.counter("clock_steps_total", float64(clock.Steps))
	ahead := s.groups.Control.Stamper.State().Ahead
	for r := range s.groups.Replicas() {
		ahead = max(ahead, r.Stamper.State().Ahead)
	}
	sh.gauge("clock_ahead_seconds", ahead.Seconds())
	sh.gauge("scrape_errors", float64(sh.errors))
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (sh *scrapeState) storage() {
	sh.damage()
	m := sh.s.store.Metrics()
	sh.ch <- prometheus.MustNewConstHistogram(sh.s.descs["storage_fsync_seconds"], m.Fsyncs, m.FsyncSeconds,
		m.FsyncsWithin)
	sh.counter("storage_background_errors_total", float64(m.BackgroundErrors))
	sh.counter("storage_slow_disk_total", float64(m.SlowDiskReports))
	sh.gauge("storage_cache_bytes", float64(m.CacheBytes))
	sh.counter("storage_cache_hits_total", float64(m.CacheHits))
	sh.counter("storage_cache_misses_total", float64(m.CacheMisses))
	sh.counter("storage_records_read_total", float64(m.RecordsRead))
	if free, err := sh.s.store.FreeBytes(); !sh.failed(err) && free != ^uint64(0) {
		sh.gauge("storage_free_bytes", float64(free))
	}
	for _, name := range []string{"log", "state"} {
		i := m.Log
		if name == "state" {
			i = m.State
		}
		sh.gauge("storage_disk_bytes", float64(i.DiskBytes), name)
		sh.counter("storage_wal_bytes_total", float64(i.WALBytes), name)
		sh.counter("storage_flushed_bytes_total", float64(i.FlushedBytes), name)
		sh.counter("storage_compacted_bytes_total", float64(i.CompactedBytes), name)
		sh.gauge("storage_read_amplification", float64(i.ReadAmp), name)
		sh.gauge("storage_compaction_debt_bytes", float64(i.CompactionDebt), name)
	}
}

func (sh *scrapeState) memory() {
	sh.gauge("memory_limit_bytes", float64(sh.s.proc.Memory.Plan.Limit))
	for name, u := range sh.s.proc.Memory.Usage() {
		sh.gauge("memory_budget_bytes", float64(u.Limit), name)
		sh.gauge("memory_reserved_bytes", float64(u.Used), name)
		sh.counter("memory_refusals_total", float64(u.Refusals), name)
	}
}

func (sh *scrapeState) shards() {
	watches := int64(0)
	for r := range sh.s.groups.Replicas() {
		label := strconv.Itoa(int(r.Shard))
		st := r.Group.Status()
		sh.gauge("shard_applied_index", float64(st.AppliedIndex), label)
		sh.gauge("shard_commit_index", float64(st.CommitIndex), label)
		sh.gauge("shard_snapshot_index", float64(st.SnapshotIndex), label)
		sh.gauge("shard_leading", boolValue(st.Ready && st.Role == replication.RoleLeader), label)
		sh.gauge("shard_term", float64(st.Term), label)
		sh.gauge("shard_queue_commands", float64(st.ClientQueue), label, "client")
		sh.gauge("shard_queue_commands", float64(st.EngineQueue), label, "engine")
		sh.gauge("replica_lag_entries", float64(sh.s.groups.Cluster.Behind(st.AppliedIndex, st.CommitIndex)), label)
		sh.gauge("replica_voter", boolValue(st.Voter), label)
		contact := 0.0
		if !r.Leading() {
			contact = group.SinceContact(st.LastContact, sh.s.proc.Started).Seconds()
		}
		sh.gauge("replica_leader_contact_seconds", contact, label)
		watches += r.Watch.Count.Load()
		if !r.Leading() {
			continue
		}
		meta, err := record.ReadMeta(r.Reader())
		if sh.failed(err) {
			continue
		}
		sh.counter("shard_submitted_total", float64(meta.Submitted), label)
		oldest, err := oldestUncertain(r)
		if sh.failed(err) {
			continue
		}
		age := 0.0
		var of record.LaneRecord
		if len(oldest) > 0 {
			age = max(max(meta.Clock, r.Stamper.Stamp()).Sub(oldest[0].Since), 0).Seconds()
			of, _, err = record.GetLane(r.Reader(), oldest[0].Lane)
			sh.failed(err)
		}
		sh.gauge("uncertain_oldest_seconds", age, label, of.Namespace, of.Destination)
	}
	sh.gauge("watches", float64(watches))
}
