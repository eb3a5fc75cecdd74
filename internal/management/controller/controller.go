package controller

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/controlops/coordinator"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/management/keyrotation"
	"github.com/sealane/sealane/internal/management/membership"
	"github.com/sealane/sealane/internal/management/runner"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/policy"
)

// Controller runs the membership driver and the coordinator of operations while this node leads the control group.
type Controller struct {
	// Custodian may be set before Start, in a cluster whose nodes manage their own key files.
	Custodian keyrotation.Custodian
	// Runner takes the kinds of operations whose steps are in the services.
	Runner *runner.Runner

	cfg       *config.Config
	log       *slog.Logger
	proc      *process.Process
	metrics   *metrics.Metrics
	peers     *peers.Peers
	groups    *group.Set
	installer *destinations.Installer
	upgrader  *upgrade.Upgrader
	reader    *read.Reader
	steps     <-chan struct{} // wakes the Runner
	pauses    <-chan struct{} // wakes the copier of pauses
	graces    <-chan struct{} // wakes ageGraces

	clearing sync.Mutex // one page of a namespace's deletion at a time
	starting sync.Mutex // serializes Start, so a late call cannot stop a newer term's driver

	mu       sync.Mutex
	driver   *membership.Driver
	operator *coordinator.Coordinator
	cancel   context.CancelFunc
	ended    chan struct{}
	wakes    []chan struct{}
}

// New returns a controller that is idle until Start.
func New(
	proc *process.Process, m *metrics.Metrics, others *peers.Peers, groups *group.Set,
	installer *destinations.Installer,
	upgrader *upgrade.Upgrader, reader *read.Reader,
) *Controller {
	s := &Controller{
		cfg: proc.Config, log: proc.Log, proc: proc, metrics: m, peers: others, groups: groups,
		installer: installer, upgrader: upgrader, reader: reader,
	}
	s.Runner = runner.New(runnerPorts{groups}, s.log)
	s.Runner.Add(controlops.RotateKeys, runner.Kind{Step: s.rotateKeys})
	s.steps = s.Wakes()
	s.pauses = s.Wakes()
	s.graces = s.Wakes()
	return s
}

// Wakes returns a new wake-up channel for a background worker. Each Poke signals the channel while this node leads the
// control group.
func (s *Controller) Wakes() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	wake := make(chan struct{}, 1)
	s.wakes = append(s.wakes, wake)
	return wake
}

// Start runs the package's workers for one term as the control group's leader, unless that term is already over. It
// first waits for the previous driver to end.
func (s *Controller) Start(term uint64) {
	s.starting.Lock()
	defer s.starting.Unlock()
	if s.groups.Control.Ref.Term.Load() != term {
		return
	}
	s.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.groups.Control.Ref.Term.Load() != term || s.proc.Running.Err() != nil {
		return
	}
	ports := &driverPorts{Controller: s, term: term}
	// The driver's clock follows the log's timestamps backwards after a clock reset, because the driver compares it
	// with the times of operations. It does not follow them in a forward jump, which would make every node seem to have
	// been silent for a long time.
	stamper := s.groups.Control.Stamper
	began, stamp := time.Now(), stamper.Stamp()
	now := func() policy.Time { return min(stamp.Add(time.Since(began)), stamper.Stamp()) }
	driver := membership.New(membership.Options{
		Control:        ports,
		Nodes:          ports,
		Groups:         ports,
		Logger:         s.log,
		Observer:       s.metrics,
		Now:            now,
		Interval:       time.Second,
		VerifyInterval: s.cfg.VerifyInterval,
		ReportTimeout:  config.ScaleTimeout(s.cfg, time.Second),
	})
	operator := coordinator.New(ports, ports, s.log)
	ctx, cancel := context.WithCancel(s.proc.Running)
	s.driver = driver
	s.operator = operator
	s.cancel = cancel
	s.ended = make(chan struct{})
	go func(ended chan struct{}) {
		defer close(ended)
		var operating sync.WaitGroup
		defer operating.Wait()
		operating.Go(func() { s.upgrader.Run(ctx) })
		operating.Go(func() {
			if !s.groups.AwaitFloor(ctx) {
				return
			}
			operating.Go(func() { s.runOperator(ctx, operator) })
			operating.Go(func() { s.Runner.Run(ctx, s.steps) })
			operating.Go(func() { (&pauseCopier{driverPorts: ports}).run(ctx, s.pauses) })
			operating.Go(func() { s.ageGraces(ctx, s.graces) })
		})
		err := driver.Run(ctx)
		if err != nil && ctx.Err() == nil && !errors.Is(err, membership.ErrNotLeading) {
			s.log.Warn("the membership driver stopped", "error", err)
		}
	}(s.ended)
}

// runnerPorts give the Runner the control group, which is opened after the Controller is made.
type runnerPorts struct{ groups *group.Set }

func (p runnerPorts) State() catalog.Reader { return p.groups.ControlState() }

func (p runnerPorts) Leads() bool { return p.groups.Control.Ref.Leads() }

func (p runnerPorts) Do(ctx context.Context, c catalog.Command) (catalog.Result, error) {
	return p.groups.Control.Do(ctx, c)
}

func (s *Controller) rotateKeys(ctx context.Context, t *runner.Task) error {
	r := keyrotation.Rotator{
		Config:    s.cfg,
		Log:       s.log,
		Groups:    s.groups,
		Peers:     s.peers,
		Reader:    s.reader,
		Custodian: s.Custodian,
	}
	return r.Step(ctx, t)
}

// Lost is called when this node stops leading the control group. It cancels the driver without waiting, because its
// caller must not block. The returned channel is closed once the driver has ended, and is nil if none was ever started.
func (s *Controller) Lost() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil {
		s.cancel()
	}
	s.driver = nil
	s.operator = nil
	return s.ended
}

// Stop cancels everything that Start has started, and waits for it to end.
func (s *Controller) Stop() {
	if ended := s.Lost(); ended != nil {
		<-ended
	}
}

// Poke wakes the membership driver, the coordinator, the upgrader and the workers of Wakes. It does nothing unless this
// node leads the control group.
func (s *Controller) Poke() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.driver != nil {
		s.driver.Poke()
		s.operator.Poke()
		s.upgrader.Poke()
		for _, wake := range s.wakes {
			wait.Signal(wake)
		}
	}
}
