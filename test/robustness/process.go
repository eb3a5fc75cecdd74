package robustness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/sealane/sealane/test/support/peertest"
	"github.com/sealane/sealane/test/support/testapi"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// Spec is how a process is started and reached.
type Spec struct {
	Binary string
	Args   []string // after `serve`
	Env    []string // beside the environment of the test
	GRPC   string   // its gRPC address
	HTTP   string   // its HTTP address
	// Dial opens a connection to the process; nil means plain TCP. Launch starts the command; nil starts it directly.
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Launch func(*exec.Cmd) error
	Log    io.Writer // receives a copy of the process's output; may be nil
}

// Process is one `sealane serve` with a connection to it. Unlike a realnode.Node, it can run in a network namespace,
// and its methods return errors, because faults are injected outside the test's goroutine.
type Process struct {
	realnode.Process
	// services gives Delivery, Query, Destinations, Cluster and Control, whose calls go to this node alone and fail
	// while it is down.
	services
	spec Spec
	conn *grpc.ClientConn // never repeats a call, so that a test sees this node's own answer
}

type services = testapi.Services

// NewProcess prepares a single node on free loopback ports; Start runs it.
func NewProcess(binary, dir string, shards int) (*Process, error) {
	grpcAddr, err := peertest.FreeAddress()
	if err != nil {
		return nil, err
	}
	httpAddr, err := peertest.FreeAddress()
	if err != nil {
		return nil, err
	}
	return NewProcessOf(Spec{Binary: binary, GRPC: grpcAddr, HTTP: httpAddr, Args: []string{
		"--data-dir", dir, "--grpc-addr", grpcAddr, "--http-addr", httpAddr, "--peer-addr", "127.0.0.1:0",
		"--shards", fmt.Sprint(shards), "--allow-private-destinations", "--log-level", "warn",
	}})
}

// NewProcessOf prepares a process; Start runs it.
func NewProcessOf(spec Spec) (*Process, error) {
	if spec.Dial == nil {
		spec.Dial = dialTCP
	}
	reconnect := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: 500 * time.Millisecond},
		MinConnectTimeout: time.Second,
	})
	conn, err := grpc.NewClient("passthrough:///"+spec.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(spec.Dial), grpc.WithDisableRetry(), reconnect)
	if err != nil {
		return nil, err
	}
	p := &Process{services: testapi.Direct{Conn: conn}, spec: spec, conn: conn}
	p.Tee = spec.Log
	p.StartCommand = spec.Launch
	return p, nil
}

// Start runs the node and waits until it answers.
func (p *Process) Start(ctx context.Context) error {
	if err := p.Launch(); err != nil {
		return err
	}
	if err := p.Ready(ctx); err != nil {
		return errors.Join(fmt.Errorf("node did not become ready: %w\n%s", err, p.lastWords()), p.Kill())
	}
	return nil
}

// Launch runs the node and does not wait for it.
func (p *Process) Launch() error { return p.launch(p.spec.Binary, nil) }

func (p *Process) launch(binary string, flags []string) error {
	cmd := exec.Command(binary, programs.LastFlags([]string{"serve"}, p.spec.Args, flags)...)
	cmd.Env = append(realnode.Environment(), p.spec.Env...)
	if err := p.Process.Launch(cmd); err != nil {
		return err
	}
	p.conn.ResetConnectBackoff()
	return nil
}

// Close ends the process and the connection. It returns an error if the node has logged a bug.
func (p *Process) Close() error { return errors.Join(p.Kill(), p.conn.Close(), p.CheckBugs()) }

// Ready waits until the node answers, ends, or the context ends. It does not wait for the ready line, since a node
// answers without a majority too, and an injected fault may hold that line back.
func (p *Process) Ready(ctx context.Context) error {
	var ended error
	err := testwait.Poll(ctx, func() error {
		if !p.Running() {
			ended = fmt.Errorf("%w: %v", realnode.ErrEnded, p.Why())
			return nil
		}
		p.conn.ResetConnectBackoff()
		_, err := p.view(ctx)
		return err
	})
	return errors.Join(ended, err)
}

// viewWithin is how long a node may take to describe the cluster. A node waits a second for a slow peer before it
// answers, so a shorter limit would make a healthy node look silent. Clients that look for leaders have the same limit.
const viewWithin = 1500 * time.Millisecond

// view asks the node to describe the cluster.
func (p *Process) view(ctx context.Context) (*sealanev1.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, viewWithin)
	defer cancel()
	response, err := p.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
	return response.GetCluster(), err
}

// lastWords returns the end of the node's output, for a report.
func (p *Process) lastWords() string { return realnode.LastLines(p.Output(), 15) }

// metrics scrapes the node.
func (p *Process) metrics(ctx context.Context) (map[string]float64, error) {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return p.spec.Dial(ctx, address) }
	c := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	metrics, err := testapi.REST{URL: "http://" + p.spec.HTTP, Client: c}.Metrics(ctx)
	return metrics.ByName(), err
}
