package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/wait"
)

// ErrAudit means that the receiver's record and the ledger disagree. The audit's table shows where, and the data
// directory is kept for inspection.
var ErrAudit = errors.New("demo: the audit does not hold")

// Timeouts of the demo's waits. They are far above what any step needs, so a step that times out has failed.
const (
	stepBound  = 20 * time.Second
	startBound = 30 * time.Second
	pollEvery  = 20 * time.Millisecond
)

// Options says how to run the demo.
type Options struct {
	// Binary is the executable that is started as each node, with the arguments of `sealane serve`. Required.
	Binary string
	// Env is the environment of the nodes.
	Env []string
	// Out receives the demo's commentary. Required.
	Out io.Writer
	// Bold prints headings in bold, for terminals.
	Bold bool
	// Parent is the directory in which the temporary directory is created. Empty means the system's default.
	Parent string
	// GRPCAddr and HTTPAddr are where the first node listens; empty is a free port of 127.0.0.1.
	GRPCAddr, HTTPAddr string
}

// demo is the state of one run of the demo.
type demo struct {
	out      *narrator
	dir      string
	options  Options
	keyFile  string // the cluster key, which admits nodes and encrypts secrets
	nodes    []*node
	receiver *receiver
	client   *client.Client
	sent     []sent // every acknowledged message, in the order of the answers
	dead     string // ID of the message that was dead-lettered and is later replayed
	consumed consumed

	lastEvent client.Accepted // the newest acknowledged message of the destination events
}

// sent is one acknowledged message.
type sent struct {
	destination string
	id          string
}

// Run runs the demo. It returns ErrAudit if the final audit fails, and another error if a step fails. It leaves nothing
// running. The temporary directory is kept only after a failure, and the error names it; an interrupted run keeps
// nothing.
func Run(ctx context.Context, o Options) (err error) {
	dir, err := os.MkdirTemp(o.Parent, "sealane-demo-")
	if err != nil {
		return fmt.Errorf("demo: temporary directory: %w", err)
	}
	d := &demo{out: &narrator{w: o.Out, bold: o.Bold}, dir: dir, options: o}
	defer func() {
		err = errors.Join(err, d.close())
		switch {
		case ctx.Err() != nil:
			err = errors.Join(fmt.Errorf("demo: interrupted: %w", ctx.Err()), os.RemoveAll(dir))
		case err != nil:
			err = fmt.Errorf("%w (see %s)", err, dir)
		default:
			err = os.RemoveAll(dir)
		}
	}()
	if d.receiver, err = startReceiver(filepath.Join(dir, "received.jsonl")); err != nil {
		return err
	}
	started := time.Now()
	if err := d.begin(ctx); err != nil {
		return err
	}
	for _, s := range []struct {
		title string
		play  func(context.Context) error
	}{
		{"Delivered", d.delivered},
		{"Retried: the receiver is busy and says when to come back", d.retried},
		{"Dead-lettered: the receiver refuses the message for good", d.deadLettered},
		{"Exported: a copy of the dead letter goes to an archive, with evidence", d.exported},
		{"Replayed: the receiver is corrected, and an operator sends it again", d.replayed},
		{"Uncertain: the receiver takes the message and drops the connection", d.uncertain},
		{"A failing destination delays no other, and recovers by itself", d.circuit},
		{"A stream: every consumer group gets every entry", d.streamed},
		{"The node is killed in the middle of its work", d.killed},
		{"Two more nodes join", d.grown},
		{"A leader is killed in the middle of its work", d.leaderKilled},
		{"A node that was away gives no stale answer", d.behindBarrier},
		{"The audit", d.audit},
	} {
		d.out.scene(s.title)
		if err := s.play(ctx); err != nil {
			return fmt.Errorf("demo: scene %q: %w", s.title, err)
		}
	}
	d.out.blank()
	d.out.say("Done in %s.", time.Since(started).Round(100*time.Millisecond))
	return nil
}

// begin starts the node and registers the destinations.
func (d *demo) begin(ctx context.Context) error {
	d.out.say("Sealane demo: one receiver, and one node that grows into a cluster of three.")
	d.out.say("Each node is a process of its own with its data on disk; " +
		"the receiver writes down every request before it answers.")
	n, err := d.bootstrap(ctx)
	if err != nil {
		return err
	}
	for _, spec := range destinations(d.receiver.url) {
		callCtx, cancel := context.WithTimeout(ctx, stepBound)
		_, err := d.client.Destinations().ApplyDestination(callCtx,
			&sealanev1.ApplyDestinationRequest{Destination: spec})
		cancel()
		if err != nil {
			return fmt.Errorf("demo: apply %s: %w", spec.GetName(), err)
		}
	}
	d.out.say("Node %s is ready (gRPC %s, HTTP %s); receiver on %s.", n.id, n.grpc, n.http, d.receiver.url)
	return nil
}

// connect replaces the client by one that knows all nodes, and notes the peer address that each node has chosen.
func (d *demo) connect(ctx context.Context) (err error) {
	var addresses []string
	for _, n := range d.nodes {
		addresses = append(addresses, n.grpc)
	}
	if d.client != nil {
		if err := d.client.Close(); err != nil {
			return err
		}
	}
	if d.client, err = client.Dial(strings.Join(addresses, ","), client.Options{StreamWindow: 8}); err != nil {
		return err
	}
	cluster, err := d.awaitCluster(ctx, func(c *sealanev1.Cluster) bool { return len(c.GetNodes()) == len(d.nodes) })
	if err != nil {
		return err
	}
	for i, member := range cluster.GetNodes() { // both lists are sorted by ID
		d.nodes[i].peer = member.GetPeerAddress()
	}
	return nil
}

func (d *demo) close() error {
	var errs []error
	if d.client != nil {
		errs = append(errs, d.client.Close())
	}
	for _, n := range d.nodes {
		errs = append(errs, n.end())
	}
	if d.receiver != nil {
		errs = append(errs, d.receiver.close())
	}
	return errors.Join(errs...)
}

// submit sends one message and remembers it once it is acknowledged.
func (d *demo) submit(ctx context.Context, destination, payload string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	a, err := d.client.Submit(ctx, client.Message{
		Destination: destination,
		Payload:     []byte(payload),
		ContentType: "application/json",
	})
	if err != nil {
		return "", err
	}
	d.sent = append(d.sent, sent{destination, a.MessageID})
	return a.MessageID, nil
}

// message reads a message from the ledger with a linearizable read.
func (d *demo) message(ctx context.Context, id string) (*sealanev1.Message, error) {
	resp, err := d.client.Query().GetMessage(ctx, &sealanev1.GetMessageRequest{
		Id:          id,
		Consistency: sealanev1.Consistency_linearizable,
	})
	return resp.GetMessage(), err
}

// await polls a message until it reaches the state want.
func (d *demo) await(
	ctx context.Context, id string, want sealanev1.GenerationState_Value,
) (m *sealanev1.Message, err error) {
	err = d.until(ctx, func(ctx context.Context) (bool, error) {
		m, err = d.message(ctx, id)
		return m.GetState() == want, err
	})
	if err != nil {
		return nil, fmt.Errorf("%s should become %s and is %s: %w", id, want, m.GetState(), err)
	}
	return m, nil
}

// until polls until the condition holds, the step times out, or a node exits. It retries while the cluster is briefly
// unreachable.
func (d *demo) until(ctx context.Context, ask func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	for {
		yes, err := ask(ctx)
		if e, ok := client.AsError(err); ok && (e.Code == codes.Unavailable || e.Code == codes.DeadlineExceeded) {
			err = nil
		}
		if err != nil || yes {
			return err
		}
		for _, n := range d.nodes {
			if err := n.crashed(); err != nil {
				return err
			}
		}
		if err := wait.Pause(ctx, pollEvery); err != nil {
			return fmt.Errorf("not within %s: %w", stepBound, err)
		}
	}
}

// submitUntil submits a message and waits until it is in the given state.
func (d *demo) submitUntil(
	ctx context.Context, destination, payload string, want sealanev1.GenerationState_Value,
) (id string, m *sealanev1.Message, err error) {
	if id, err = d.submit(ctx, destination, payload); err == nil {
		m, err = d.await(ctx, id, want)
	}
	return id, m, err
}
