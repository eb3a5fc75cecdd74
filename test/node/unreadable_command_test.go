package node

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
)

func TestUnreadableCommandsAreRefused(t *testing.T) {
	// The codec writes these commands, but does not read an undeclared state or a message ID without its checksum.
	const noState = 200
	purge := func(work controlops.Work) catalog.Command {
		work.Kind = controlops.Purge
		work.Namespace = "default"
		kind := work.Kind
		return &catalog.RegisterOperation{ID: "purge", Kind: kind, Work: &work, Actor: "test", Reason: "test"}
	}
	ofShard := &command.Trim{State: noState}
	ofControl := purge(controlops.Work{Messages: []record.MessageID{{}}})
	withUnreadableSteps := purge(controlops.Work{Filter: controlops.Filter{State: noState}})

	testnode.Simulate(t, func(t *testnode.T) {
		ctx := t.Context()
		c := startCluster(t, 3)
		wantRefused := func(err error) {
			t.Helper()
			if !apierr.NotAccepted(err) || apierr.RowOf(err).Reason != "INVALID_COMMAND" {
				t.Fatalf("the error is %v, want INVALID_COMMAND and not accepted", err)
			}
		}
		for _, node := range c.Nodes() {
			groups := partsOf(node).Groups
			sh, err := groups.ShardAt(0)
			t.Must(err)
			_, err = sh.Do(ctx, replication.Engine, ofShard)
			wantRefused(err)
			_, err = groups.Control.Do(ctx, ofControl)
			wantRefused(err)
			_, err = groups.Control.Do(ctx, withUnreadableSteps)
			wantRefused(err)
		}

		// A node of an earlier release forwards such commands unchecked.
		vector := func(encoded []byte, err error) [][]byte {
			t.Must(err)
			return [][]byte{encoded}
		}
		for _, p := range []*peerv1.Proposal{
			{Group: catalog.ControlGroup, Engine: true, Commands: vector(logcodec.AppendCatalog(nil, ofControl))},
			{Group: 1, Engine: true, Commands: vector(logcodec.Append(nil, ofShard))},
			{Group: 1, Submit: true, Commands: vector(logcodec.Append(nil, &command.Submit{}))},
		} {
			refusal := c.forwardToLeader(p).GetError()
			if refusal.GetAcceptance() != peerv1.ProposalError_ACCEPTANCE_REFUSED {
				t.Fatalf("%v gets %v, want a refusal", p, refusal)
			}
			if !strings.Contains(refusal.GetText(), "nothing was accepted") {
				t.Errorf("the refusal says %q", refusal.GetText())
			}
		}
		c.apply(ctx, "n1", "hook", "http://"+t.FreeAddress())
	})
}

// forwardToLeader sends a proposal from another node to its group's leader.
func (c *trio) forwardToLeader(p *peerv1.Proposal) *peerv1.ProposalAnswer {
	from := "n1"
	leader := partsOf(c.Node(from)).Groups.LeaderOf(p.GetGroup())
	if leader == from {
		from = "n2"
	}
	link, err := partsOf(c.Node(from)).Peers.Link(leader)
	c.t.Must(err)
	stream, err := link.Peer().Propose(c.t.Context())
	c.t.Must(err)
	c.t.Must(stream.Send(&peerv1.ProposeRequest{Proposals: []*peerv1.Proposal{p}}))
	response, err := stream.Recv()
	c.t.Must(err)
	return response.GetAnswers()[0]
}
