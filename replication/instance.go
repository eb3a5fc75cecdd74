package replication

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// instance is one run of hashicorp/raft over the group's log. The supervisor replaces the instance when Raft cannot
// recover by itself, as after a stuck leadership transfer (see hashicorp/raft#696).
type instance struct {
	*raft.Raft
	transport Transport
	notifier  *commitNotifier
	once      sync.Once
	ended     chan struct{} // closed when Raft's own goroutines have ended
}

// shutdown starts to stop the instance and returns a channel that is closed when it has stopped. It may be called
// repeatedly. Raft's own Shutdown cannot serve for that, because the future of a second call returns at once.
func (i *instance) shutdown() <-chan struct{} {
	i.once.Do(func() {
		ended := i.Raft.Shutdown()
		i.transport.Interrupt()
		go func() {
			defer close(i.ended)
			i.notifier.stop()
			if err := ended.Error(); err != nil {
				// Only closing the transport can fail, and guardedTransport hides Close from Raft.
				panic(fmt.Sprintf("raft shutdown: %v", err))
			}
		}()
	})
	return i.ended
}

// raftConfig returns Raft's settings; options.go explains the timings. Raft's own snapshot schedule is disabled,
// because it counts only entries, whereas fsm.checkGrowth counts bytes as well.
func (g *Group) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(g.opts.ReplicaID)
	c.HeartbeatTimeout = g.opts.ElectionTimeout
	c.ElectionTimeout = g.opts.ElectionTimeout
	c.LeaderLeaseTimeout = g.opts.ElectionTimeout - leaseMargin
	c.CommitTimeout = commitTimeout
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = true
	c.ShutdownOnRemove = false
	c.TrailingLogs = g.opts.TrailingEntries
	if g.opts.LastIndexes != nil {
		c.TrailingLogs = math.MaxUint64 // Raft would remove the entries that truncateLog keeps
	}
	c.SnapshotInterval = 10 * 365 * 24 * time.Hour
	c.SnapshotThreshold = 1 << 62
	c.NoSnapshotRestoreOnStart = true
	c.NoLegacyTelemetry = true
	c.RestoreCommittedLogs = false
	c.Logger = newRaftLogger(g.logger, g.soleVoter)
	return c
}

// bootstrap writes the first configuration if the group has no state at all.
func (g *Group) bootstrap() error {
	if len(g.opts.Bootstrap) == 0 || g.Lost() {
		return nil
	}
	c := configurationOf(g.opts.Bootstrap)
	exists, err := raft.HasExistingState(g.log, g.log, g.snaps)
	if err != nil {
		return err
	}
	if exists {
		return g.finishBootstrap(c)
	}
	transport := guardedTransport{raftTransport: g.opts.Transport, stalled: g.opts.Store.LogStalled}
	return raft.BootstrapCluster(g.raftConfig(), g.log, g.log, g.snaps, transport, c)
}

// finishBootstrap completes a bootstrap that a crash interrupted. Raft stores the term before the first log entry, so a
// crash can leave a term, and later a vote, with an empty log. Raft would take that for an existing group and wait for
// ever. The first entry is identical on every founding replica, so it is safe to write in any later term.
func (g *Group) finishBootstrap(c raft.Configuration) error {
	last, err := g.log.LastIndex()
	if err != nil {
		return err
	}
	if last > 0 || g.log.SnapshotIndex() > 0 || g.index.index.Load() > 0 {
		return nil // the group really exists
	}
	return g.log.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)})
}

// startInstance starts a new instance of Raft.
//
// Raft's outgoing calls pass through these wrappers, in order: electionWatcher, preVoteRetrier, syncedTransport,
// commitNotifier, loadingTransport, guardedTransport, historySender, and lostTransport on a lost replica.
func (g *Group) startInstance() error {
	log := lazyLog{g.log}
	var inner raftTransport = g.opts.Transport
	lost := g.Lost()
	restricted := lostTransport{raftTransport: inner, lost: &g.lost, admitted: make(chan raft.RPC)}
	if lost {
		inner = restricted
	}
	history := &historySender{raftTransport: inner, group: g, accepted: map[raft.ServerAddress]uint64{}}
	guarded := guardedTransport{raftTransport: history, stalled: g.stalled, log: g.log}
	transport := loadingTransport{raftTransport: guarded, log: log, maxBytes: g.opts.BatchBytes}
	notifier := newCommitNotifier(transport, g.committedIn)
	notifier.early = earlySender{
		transport: g.opts.Transport,
		hangs:     guarded.hangs,
		history:   history,
		maxBytes:  min(g.opts.BatchBytes, earlyBytes),
	}
	g.allowLag(notifier)
	stable := stableStore{RaftLog: g.log, group: g}
	synced := syncedTransport{raftTransport: notifier, log: log}
	retrier := preVoteRetrier{raftTransport: synced, group: g}
	watched := electionWatcher{raftTransport: retrier, unplanned: &g.events.unplanned}
	r, err := raft.NewRaft(g.raftConfig(), g.fsm, announcingLog{log, g, notifier}, stable, g.snaps, watched)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	ended := make(chan struct{})
	g.instance.Store(&instance{Raft: r, transport: g.opts.Transport, notifier: notifier, ended: ended})
	r.RegisterObserver(raft.NewObserver(nil, false, g.events.observe))
	if lost {
		g.goroutines.Go(func() { restricted.relay(ended, g.stop) })
		return nil
	}
	// A sole voter has no leader to wait for, so it elects itself at once.
	if g.soleVoter() {
		return fireHeartbeatTimer(r)
	}
	return nil
}

// fireHeartbeatTimer makes Raft act as if its heartbeat timer had fired. A leader sends heartbeats. A follower checks
// whether its leader is overdue, and if so stands for election. Raft's own check comes every one to two heartbeat
// timeouts, regardless of the leader's last message. Raft has no call for this, but lowering the heartbeat timeout has
// the same effect, so the function lowers the timeout and restores it.
//
// A new follower has never heard from a leader, so it stands at once. A sole voter thus leads within milliseconds of
// its start, without short timers that would cost CPU for as long as it leads. Several voters that stood at once would
// split the vote, so watchLeader gives each voter its own moment.
func fireHeartbeatTimer(r *raft.Raft) error {
	c := r.ReloadableConfig()
	c.HeartbeatTimeout -= time.Millisecond
	if err := r.ReloadConfig(c); err != nil {
		return fmt.Errorf("make raft look for its leader: %w", err)
	}
	c.HeartbeatTimeout += time.Millisecond
	if err := r.ReloadConfig(c); err != nil {
		return fmt.Errorf("restore the election timeout: %w", err)
	}
	return nil
}

// current gives the running instance.
func (g *Group) current() *instance { return g.instance.Load() }

// soleVoter reports whether this replica is the only voter of the newest configuration.
func (g *Group) soleVoter() bool {
	voters, self := g.voters()
	return voters == 1 && self
}

// voters counts the voters of the newest configuration and reports whether this replica is one.
func (g *Group) voters() (count int, self bool) {
	r := g.current()
	if r == nil {
		return 0, false
	}
	return g.votersAmong(r.GetConfiguration().Configuration().Servers)
}

func (g *Group) votersAmong(members []raft.Server) (count int, self bool) {
	for _, s := range members {
		if s.Suffrage != raft.Voter {
			continue
		}
		count++
		self = self || string(s.ID) == g.opts.ReplicaID
	}
	return count, self
}
