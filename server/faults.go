package server

import (
	"context"
	"slices"
	"time"

	"github.com/sealane/sealane/server/certificate"
	"github.com/sealane/sealane/server/internal/finding"

	peerv1 "github.com/sealane/sealane/api/gen/sealane/peer/v1"
)

// faults collects what the components have found wrong with this node. The list may hold nils.
func (n *Node) faults() []*peerv1.Fault {
	own := []*peerv1.Fault{n.certificateFault(), n.scrubber.Fault()}
	if shed, limit := n.proc.Descriptors.Shedding(); shed {
		own = append(own, finding.Fault(finding.ClientsShed, "node %s closes idle connections to stay within %d open files", n.cfg.NodeID, limit))
	}
	if ignored := n.member.IgnoredSettings(); ignored != "" {
		own = append(own, finding.Fault(finding.SettingIgnored, "on node %s, %s", n.cfg.NodeID, ignored))
	}
	if n.outbound != nil {
		own = append(own, n.outbound.EgressFault())
	}
	return slices.Concat(own, n.member.ClockFaults(), n.backups.Faults())
}

func (n *Node) certificateFault() *peerv1.Fault {
	if n.security.Certificates == nil {
		return nil
	}
	now := time.Now()
	from, to := n.security.Certificates.Span()
	switch {
	case now.Before(from) || now.After(to):
		return finding.Fault(finding.CertificateInvalid, "the certificate of node %s is valid only from %s to %s, so new connections fail",
			n.cfg.NodeID, from.UTC().Format(time.RFC3339), to.UTC().Format(time.RFC3339))
	case new(certificate.Notices).Due(now, from, to):
		return finding.Fault(finding.CertificateEnding, "the certificate of node %s ends at %s", n.cfg.NodeID, to.UTC().Format(time.RFC3339))
	}
	return nil
}

// watchSelf starts the components that look for faults.
func (n *Node) watchSelf() {
	start := func(watch func(context.Context)) { n.proc.Background.Go(func() { watch(n.proc.Running) }) }
	start(n.monitor.Run)
	start(n.member.WatchForGaps)
	start(n.groups.ReplaceEndedLeaders)
	start(n.groups.FinishClockResets)
	start(n.scrubber.Run)
	start(func(ctx context.Context) { n.surveyor.Watch(ctx, n.relay.AnnounceFindings) })
	if n.outbound != nil {
		start(func(ctx context.Context) { n.outbound.WatchEgress(ctx, n.cfg.NodeID, n.peers.TryReceivers) })
	}
}
