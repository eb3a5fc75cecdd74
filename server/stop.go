package server

import (
	"context"
	"errors"
	"time"

	"github.com/sealane/sealane/internal/management/shutdown"
	"github.com/sealane/sealane/internal/replica/group"
)

const (
	// lastRoundTimeout bounds the wait for the log archive.
	lastRoundTimeout = 6 * time.Second
	// lastSpansTimeout bounds how long a stopping node waits for the collector to accept the remaining spans.
	lastSpansTimeout = 2 * time.Second
)

// Close stops a node gracefully. It transfers its leaderships while the listeners still forward calls, and then stops
// taking calls. It waits for requests in flight until the drain timeout or the end of ctx, and closes the groups and
// the store. If a group loses its majority with this node, Close also waits for that group's requests on other nodes,
// and for the log archive. Requests that are still in flight are later recovered as UNKNOWN. It is safe to call more
// than once.
func (n *Node) Close(ctx context.Context) error {
	n.closeOnce.Do(func() { n.closeErr = n.close(ctx) })
	return n.closeErr
}

func (n *Node) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.DrainTimeout+group.CloseGrace)
	defer cancel()
	defer n.closeAudit()
	n.proc.Draining.Store(true)
	if n.groups == nil {
		return n.closeUnassembled(ctx)
	}
	drainBy := time.Now().Add(n.cfg.DrainTimeout)
	// Calls get time to finish even with a short drain timeout, and never delay the stop beyond a long one.
	serving, endCalls := context.WithTimeout(ctx, max(n.cfg.DrainTimeout, group.CloseGrace))
	defer endCalls()
	n.peers.AnnounceStop(ctx)
	stop := shutdown.Begin(ctx, n.proc, n.peers, n.groups, n.archiver)
	stop.HandOver(ctx)
	n.frontend.DismissClients(ctx)
	close(n.refusing)
	errs := []error{n.frontend.Close(serving), n.closeProfiles()}
	stop.AwaitOutcomes(ctx, drainBy)
	if time.Now().Before(drainBy) {
		stop.HandOver(ctx) // a node may have come back, or this one may have won an election
	}
	archiving, endArchiving := context.WithTimeout(ctx, lastRoundTimeout)
	defer endArchiving()
	archivedTerms := stop.AwaitArchive(archiving)
	n.archiver.Finish(archiving)
	// Cancel proc.Running first, so that the controller cannot be started again after it has stopped.
	n.proc.Stop()
	n.controller.Stop()
	n.proc.Background.Wait()
	n.peers.AnnounceExit(ctx, archivedTerms)
	running := n.groups.Close(ctx)
	stop.End()
	// Wait only after the groups are closed, because until then Member.LeadControl can add to the wait group.
	n.member.Leading.Wait()
	errs = append(errs, running, n.peers.Close())
	if running == nil {
		errs = append(errs, n.store.Close())
	}
	return errors.Join(append(errs, n.closeTracer(ctx))...)
}

// closeUnassembled closes a node whose start failed before it had groups.
func (n *Node) closeUnassembled(ctx context.Context) error {
	err := n.closeProfiles()
	n.proc.Stop()
	n.proc.Background.Wait()
	if n.store != nil {
		err = errors.Join(err, n.store.Close())
	}
	return errors.Join(err, n.closeTracer(ctx))
}

// closeTracer exports the remaining spans and closes the tracer.
func (n *Node) closeTracer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lastSpansTimeout)
	defer cancel()
	return n.tracer.Close(ctx)
}
