package vitals

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/finding"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/storage"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// measureEvery is the time between two measurements of this node's health.
const measureEvery = time.Second

// Sources supply the monitor with what other components know about this node. None of the functions may block.
type Sources struct {
	// Faults returns the faults that other components have found. The monitor does not compare them with other nodes'
	// reports.
	Faults func() []*peerv1.Fault
	// Secrets returns the IDs of the node's cluster keys, and the secrets in use that the node cannot resolve.
	Secrets func() (keys []string, missing []MissingSecret)
	// Access returns the settings that control access to the node, each as setting=value.
	Access func() []string
}

// Monitor measures one node.
type Monitor struct {
	proc     *process.Process
	store    *storage.Store
	peers    *peers.Peers
	groups   *group.Set
	sources  Sources
	settings []string // this node's settings that should be the same on all nodes, each as key=value
	outbox   *peerv1.Outbox
	network  atomic.Pointer[Network]

	// These belong to the goroutine of Run.
	syncs       syncTimes
	suspected   debouncer[finding.Kind]
	links       debouncer[LinkFault]
	flapBackoff flapBackoff
	absences    absences
	outboxes    outboxes
	measuredAt  time.Time
	logged      map[string]bool // kinds of faults that have been logged

	probing, yielding atomic.Bool
}

// Network is this node's assessment of the connections between all nodes.
type Network struct {
	Faults []LinkFault
	// Heard has the nodes that some node has heard lately, with how long ago.
	Heard map[string]time.Duration
	// UnknownHosts has the nodes whose names some node cannot resolve.
	UnknownHosts map[string]bool
}

// New returns a monitor that measures nothing before Run.
func New(
	proc *process.Process, store *storage.Store, others *peers.Peers, groups *group.Set, sources Sources,
) *Monitor {
	relayed := config.RelayedOutbox(proc.Config)
	m := &Monitor{
		proc:      proc,
		store:     store,
		peers:     others,
		groups:    groups,
		sources:   sources,
		settings:  config.SharedSettings(proc.Config),
		outbox:    &peerv1.Outbox{Database: relayed.Database, Namespace: relayed.Namespace},
		suspected: debouncer[finding.Kind]{},
		links:     debouncer[LinkFault]{},
	}
	m.network.Store(&Network{})
	return m
}

// Network returns the assessment of the connections between nodes from the last measurement.
func (m *Monitor) Network() *Network { return m.network.Load() }

// Run measures until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	m.measure(ctx)
	for wait.Idle(ctx, nil, measureEvery) {
		m.measure(ctx)
	}
}

func (m *Monitor) measure(ctx context.Context) {
	self, now := m.proc.Config.NodeID, time.Now()
	nodes := m.peers.Others()
	v := &peerv1.Vitals{Reach: m.peers.Reach(nodes), Stopping: m.proc.Draining.Load(), Outbox: m.outbox}
	others := m.reportsOf(nodes)
	suspected := m.faults(v, others)

	reports := maps.Clone(others)
	reports[self] = peerReport{Vitals: v}
	heard := lastHeard(reports, m.peers.HeardWithin())
	links := linkFaults(reports, heard)
	network := &Network{Faults: m.confirmLinks(now, links), Heard: heard, UnknownHosts: unknownHosts(reports)}
	markLargeLosses(network.Faults, reports)
	m.network.Store(network)

	m.outboxes = m.outboxes.updated(append(nodes, self), reports)
	if f := m.outboxes.fault(); f != nil {
		suspected = append(suspected, f)
	}
	v.Faults = m.confirm(now, suspected)
	ownLink := func(f LinkFault) bool { return f.Concerns(self) }
	cutOff := slices.IndexFunc(network.Faults, ownLink)
	if i := slices.IndexFunc(v.Faults, makesUnfit); i >= 0 {
		v.Unfit = v.Faults[i].GetKind()
	} else if cutOff >= 0 {
		v.Unfit = string(network.Faults[cutOff].Kind)
	}
	// A node takes no new leadership while a fault is merely suspected, or while it backs off after a fault or repeated
	// absences.
	inDoubt := slices.ContainsFunc(suspected, makesUnfit) || slices.ContainsFunc(links, ownLink)
	flaps := m.absences.update(now, m.wasAway(now, v))
	v.Resting = m.flapBackoff.update(now, v.Unfit != "" || flaps) || inDoubt
	m.peers.Announce(v)
	m.log(v, network)
	if cutOff >= 0 {
		m.yield(ctx, others, links)
	}
}

// wasAway reports whether this process was paused, or has heard from no other node, for long enough to lose its
// leaderships. Silence counts only if the cluster has at least two other nodes.
func (m *Monitor) wasAway(now time.Time, v *peerv1.Vitals) bool {
	limit := measureEvery + config.ScaleTimeout(m.proc.Config, replication.DefaultElectionTimeout)
	paused := !m.measuredAt.IsZero() && now.Sub(m.measuredAt) > limit
	m.measuredAt = now
	hears := func(r *peerv1.Reach) bool { return r.HeardMillis == nil || millis(r.GetHeardMillis()) <= limit }
	return paused || len(v.GetReach()) >= 2 && !slices.ContainsFunc(v.GetReach(), hears)
}

func makesUnfit(f *peerv1.Fault) bool { return finding.Rules[finding.Kind(f.GetKind())].Unfit }

func (m *Monitor) confirmAfter() time.Duration {
	return config.ScaleTimeout(m.proc.Config, confirmAfter)
}

// confirmLinks returns the network faults that have lasted long enough to count. A single broken link must last twice
// as long. The links of a faulty node are not all detected at the same moment, and the first of them would otherwise
// make the healthy node at its other end unfit.
func (m *Monitor) confirmLinks(now time.Time, suspected []LinkFault) []LinkFault {
	return slices.DeleteFunc(m.links.update(now, suspected, m.confirmAfter()), func(f LinkFault) bool {
		return f.Kind == finding.LinkBroken && now.Sub(m.links[f]) < 2*m.confirmAfter()
	})
}

// reportsOf returns the recent vitals of some nodes.
func (m *Monitor) reportsOf(nodes []string) map[string]peerReport {
	heard, reports := m.peers.Heard(), map[string]peerReport{}
	for _, node := range nodes {
		if h := heard[node]; h.Vitals != nil && time.Since(h.At) < m.peers.HeardWithin() {
			reports[node] = peerReport{h.Vitals, time.Since(h.At)}
		}
	}
	return reports
}

// faults adds this node's measurements to its vitals v, and returns the faults that are suspected now, before
// debouncing.
func (m *Monitor) faults(v *peerv1.Vitals, others map[string]peerReport) []*peerv1.Fault {
	self := m.proc.Config.NodeID
	faults := m.sources.Faults()
	stalled := m.store.LogStalled()
	if stalled > FrozenAfter {
		faults = append(faults, finding.Fault(finding.DiskFrozen, "a write to the disk of node %s hangs", self))
	}
	if slowest, wrote := m.store.SlowestLogWrite(); wrote || stalled >= slowSync {
		m.syncs.add(max(slowest, stalled))
	}
	if m.syncs.inDoubt() {
		m.probeDisk()
	}
	v.SyncMicros = uint64(m.syncs.typical().Microseconds())
	keys, missing := m.sources.Secrets()
	for _, id := range keys {
		v.Keys = append(v.Keys, Hash(id))
	}
	for _, secret := range missing[:min(len(missing), maxMissing)] {
		v.Lacks = append(v.Lacks, Hash(secret.ID))
	}
	faults = append(faults, secretFault(self, missing, others), settingsFault(self, m.settings, others))
	v.Settings = m.settings
	v.Access = m.sources.Access()
	faults = append(faults, accessFault(self, v.Access, others))
	if stalled <= FrozenAfter {
		faults = append(faults, diskFault(self, m.syncs.typical(), others))
	}
	return slices.DeleteFunc(faults, func(f *peerv1.Fault) bool { return f == nil })
}

// probeDisk makes one synced write in the background, so that an idle node also gets a sample of its disk's latency.
func (m *Monitor) probeDisk() {
	if m.probing.Swap(true) {
		return
	}
	m.proc.Background.Go(func() {
		defer m.probing.Store(false)
		_ = m.store.SetNote("disk-probe", 0) // a write that fails stops the store, which reports it
	})
}

// confirm filters the suspected faults. A fault that comes from a comparison with other nodes is returned only once it
// has lasted for confirmAfter.
func (m *Monitor) confirm(now time.Time, suspected []*peerv1.Fault) (faults []*peerv1.Fault) {
	var kinds []finding.Kind
	for _, f := range suspected {
		kinds = append(kinds, finding.Kind(f.GetKind()))
	}
	confirmed := m.suspected.update(now, kinds, m.confirmAfter())
	for i, f := range suspected {
		if !slices.Contains(compared, kinds[i]) || slices.Contains(confirmed, kinds[i]) {
			faults = append(faults, f)
		}
	}
	return faults
}

// compared lists the kinds of fault that come from a comparison with other nodes.
var compared = []finding.Kind{
	finding.DiskSlow, finding.AllDisksSlow, finding.SecretMissing, finding.ClusterKeyMissing, finding.ClocksDiffer,
	finding.AccessDiffers, finding.OutboxSingleRelay,
}

// log writes a log line whenever a fault of this node begins or ends.
func (m *Monitor) log(v *peerv1.Vitals, network *Network) {
	causes := map[string]string{}
	for _, f := range v.GetFaults() {
		causes[f.GetKind()] = f.GetCause()
	}
	for _, f := range network.Faults {
		if f.Concerns(m.proc.Config.NodeID) {
			causes[string(f.Kind)] = f.Cause()
		}
	}
	logged := map[string]bool{}
	for kind, cause := range causes {
		logged[kind] = true
		if !m.logged[kind] {
			m.proc.Log.Warn("a finding begins", "kind", kind, "cause", cause)
		}
	}
	for kind := range m.logged {
		if !logged[kind] {
			m.proc.Log.Info("a finding has ended", "kind", kind)
		}
	}
	m.logged = logged
}

// yield transfers this node's leaderships to healthy nodes. The controller normally does that, but it may be unable to
// reach a node with a network fault.
func (m *Monitor) yield(ctx context.Context, others map[string]peerReport, links []LinkFault) {
	if m.yielding.Swap(true) {
		return
	}
	m.proc.Background.Go(func() {
		defer m.yielding.Store(false)
		m.groups.HandOverTo(ctx, func(node string) bool {
			w, heard := others[node]
			cutOff := slices.ContainsFunc(links, func(f LinkFault) bool { return f.Concerns(node) })
			return heard && !cutOff && w.GetUnfit() == "" && !w.GetStopping()
		})
	})
}
