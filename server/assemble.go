package server

import (
	"cmp"
	"context"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/quota"
	"github.com/sealane/sealane/internal/base/tracing"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/listener/frontend"
	"github.com/sealane/sealane/internal/listener/scrape"
	"github.com/sealane/sealane/internal/management/archiver"
	"github.com/sealane/sealane/internal/management/autobackup"
	"github.com/sealane/sealane/internal/management/cluster"
	"github.com/sealane/sealane/internal/management/controller"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/management/relay"
	"github.com/sealane/sealane/internal/management/runner"
	"github.com/sealane/sealane/internal/management/scrub"
	"github.com/sealane/sealane/internal/management/survey"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/management/vitals"
	"github.com/sealane/sealane/internal/mapping/hide"
	"github.com/sealane/sealane/internal/mapping/outbound"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/keystore"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/internal/service/accessapi"
	"github.com/sealane/sealane/internal/service/clusterapi"
	"github.com/sealane/sealane/internal/service/consume"
	"github.com/sealane/sealane/internal/service/destinationapi"
	"github.com/sealane/sealane/internal/service/ingest"
	"github.com/sealane/sealane/internal/service/operationapi"
	"github.com/sealane/sealane/internal/service/platformapi"
	"github.com/sealane/sealane/internal/service/portal"
	"github.com/sealane/sealane/internal/service/preview"
	"github.com/sealane/sealane/internal/service/queryapi"
	"github.com/sealane/sealane/internal/service/repeat"
	"github.com/sealane/sealane/internal/service/signin"
	"github.com/sealane/sealane/internal/service/streams"
	"github.com/sealane/sealane/shard/command"
)

// assemble creates the node's components, lowest layer first. Nothing runs yet, so the callbacks of lower components
// can refer to components that are created later.
func (n *Node) assemble() {
	carrier := n.cfg.Seams.Carrier
	if carrier == nil {
		publish := func(ctx context.Context, namespace, name string, c *command.Publish) (string, error) {
			return n.ingest.Publisher().Append(ctx, namespace, name, c)
		}
		texts := func(eventType string) (string, uint64) { return n.definitions.ChatTemplate(eventType) }
		n.outbound = outbound.New(n.proc, n.tracer, publish, texts)
		carrier = n.outbound
	}
	n.inspector, _ = carrier.(destinationapi.Inspector)
	events := group.Events{
		ControlLed:  func(term uint64) { n.member.LeadControl(term) },
		ControlLost: func() { n.controller.Lost() },
		DestinationChanged: func(v catalog.Version) {
			n.definitions.Forget(v)
			n.installer.NoteVersion(v)
		},
		NamespaceCleared: func(name string) { n.definitions.ForgetNamespace(name) },
		ControlReplaced: func() {
			n.definitions.ForgetAll()
			n.installer.ForgetSecrets()
		},
		ShardNeedsDestinations: func(number uint16) {
			n.installer.CompareShard(number)
			n.relay.Wake()
		},
		StreamChanged: func(number uint16, e *command.Effect) { n.relay.Changed(number, e) },
	}
	addresses := cluster.ClientAddresses{
		GRPC: cmp.Or(n.cfg.AdvertiseGRPCAddr, frontend.Advertised(n.cfg, n.cfg.GRPCAddr, n.bound.GRPC.Addr())),
		HTTP: n.httpAddress(),
	}
	n.peers = peers.New(n.proc, n.store)
	n.groups = group.NewSet(n.proc, n.store, n.metrics, n.space, carrier, n.peers, events)
	n.peers.NewClock = n.groups.UpdateClockSupport
	n.definitions = definitions.New(n.groups)
	n.reader = read.New(n.proc, n.store, n.peers, n.groups)
	n.groups.SetRemote(n.reader)
	n.upgrader = upgrade.New(n.proc, n.store, n.peers, n.groups)
	keys := keystore.New(n.proc.Running, n.groups.Control)
	if callers := n.security.Callers; callers != nil {
		callers.UseStore(keys, func(id string) bool { return n.peers.KeyRevoked(id) || keys.FileKeyRevoked(id) })
	}
	n.security.Namespaces = keys
	n.installer = destinations.New(n.proc, n.peers, n.groups, n.definitions, n.reader)
	n.controller = controller.New(n.proc, n.metrics, n.peers, n.groups, n.installer, n.upgrader, n.reader)
	n.member = cluster.NewMember(n.proc, n.store, n.peers, n.groups, n.installer, n.controller, addresses)
	n.member.FileNamespaces = n.security.Callers.FileNamespaces
	n.assembleAdmission()
	n.monitor = vitals.New(n.proc, n.store, n.peers, n.groups, vitals.Sources{
		Faults:  n.faults,
		Secrets: n.installer.Secrets,
		Access:  n.security.Access,
	})
	n.archiver = archiver.New(n.proc, n.store, n.peers, n.groups)
	n.surveyor = survey.New(n.proc, n.peers, n.groups, n.monitor, n.archiver)
	n.relay = relay.New(n.proc, n.groups, n.definitions, n.reader)
	n.installer.Refused = n.relay.QuotaRefused
	n.scrubber = scrub.New(n.proc, n.store, n.groups)
	n.backups = autobackup.New(n.proc, n.peers, n.groups, n.archiver)
	n.metrics.Registry.MustRegister(n.backups, n.archiver, n.proc.Descriptors.Metric(), n.proc.BugMetric())
	n.metrics.Registry.MustRegister(n.relay.Metrics()...)
	n.metrics.Registry.MustRegister(n.proc.ConfineScrapes(&streams.Collector{
		Groups: n.groups, Definitions: n.definitions, Reader: n.reader,
		Go: n.proc.GoForCall, Running: n.proc.Running,
	}))
	n.meter = usage.NewMeter(n.groups, n.reader)
	n.intake = quota.New(bug.WithHandler(n.proc.Running, n.proc.Bugs), quota.Cluster{
		Namespace:   n.security.Namespaces.ReadNamespace,
		StoredBytes: n.meter.StoredBytes,
		MakeRoom:    n.relay.MakeRoom,
		Share:       n.peers.ShareIntake,
		Go:          n.proc.Background.Go,
		Refused:     n.relay.QuotaRefused,
	})
	n.ingest = ingest.New(n.proc, n.metrics, n.tracer, n.groups, n.definitions, n.reader, n.security, n.intake,
		n.upgrader, n.refusing)
	stored := usage.NewCollector(n.proc, n.space, n.meter)
	n.surveyor.LargestOld = stored.LargestOld
	n.metrics.Registry.MustRegister(
		n.proc.ConfineScrapes(stored),
		n.proc.ConfineScrapes(scrape.New(n.proc, n.store, n.security, n.peers, n.groups, n.surveyor)),
	)
}

// startServices creates the gRPC services of the public API, and starts their background work.
func (n *Node) startServices() *frontend.Services {
	control := operationapi.New(n.proc, n.peers, n.groups, n.definitions, n.reader, n.controller, n.upgrader)
	control.OutboxOwner = n.outboxOwner
	// Sweeps run side by side, so that a slow recover does not hold up a cancellation.
	n.controller.Runner.Add(controlops.CancelSweep, runner.Kind{Step: control.Sweep})
	n.controller.Runner.Add(controlops.RecoverSweep, runner.Kind{Step: control.Sweep})
	logs, subscriptions := streams.New(n.cfg, n.groups, n.definitions, n.reader, n.installer, n.upgrader, control)
	read.Serve(n.reader, logs.GetStream)
	read.Serve(n.reader, logs.ListStreams)
	read.Serve(n.reader, logs.GetEntry)
	read.Serve(n.reader, logs.ListEntries)
	read.Serve(n.reader, subscriptions.GetSubscription)
	read.Serve(n.reader, subscriptions.ListSubscriptions)
	destination := destinationapi.New(n.cfg, n.groups, n.definitions, n.reader, n.installer, n.upgrader,
		subscriptions.Endpoints(), control)
	destination.Inspector = n.inspector
	queries := queryapi.New(n.groups, n.definitions, n.reader, n.security.Callers, n.proc.Wall, n.refusing)
	tenants := accessapi.New(n.log, n.security.Callers, n.groups, n.reader, accessapi.Dependencies{
		Streams:          logs,
		Control:          control,
		Definitions:      n.definitions,
		Meter:            n.meter,
		Intake:           n.intake,
		DescribeDeletion: control.DescribeDeletion,
		ReusePause:       min(accessapi.ReusePause, cmp.Or(n.cfg.Seams.CleanupEvery, accessapi.ReusePause)),
	})
	consumers := consume.New(n.proc, n.groups, n.definitions, n.reader, n.refusing)
	platform := platformapi.New(n.groups, n.definitions, n.reader, n.upgrader, destination)
	n.controller.Runner.Add(controlops.ApplyEndpointDefaults, runner.Kind{Step: platform.Rollout, Serial: true})
	undone := &repeat.Service{
		Groups:        n.groups,
		Definitions:   n.definitions,
		Installer:     n.installer,
		Upgrader:      n.upgrader,
		Operations:    control,
		Poke:          n.controller.Poke,
		Destinations:  destination,
		Streams:       logs,
		Subscriptions: subscriptions,
	}
	n.controller.Runner.Add(controlops.RepeatChanges, runner.Kind{Step: undone.Step, Serial: true})
	n.proc.Background.Go(func() { undone.Run(n.proc.Running) })
	s := &frontend.Services{
		Platform:     platform,
		Delivery:     n.ingest,
		Query:        queries,
		Destination:  destination,
		Access:       accessService{tenants, destination.Rotator(n.log)},
		Control:      control,
		Stream:       streamService{logs, n.ingest.Publisher()},
		Subscription: subscriptionService{subscriptions, consumers},
		Cluster:      clusterapi.New(n.cfg, n.groups, n.definitions, n.reader, n.surveyor, n.meter, n.gate, n.upgrader),
		SignIn:       &signin.Service{Security: n.security},
		Filter:       &hide.Filter{Catalog: n.groups.ControlState, Keys: n.installer.Keys},
		OverQuota:    n.intake.Refusal,
		RequireFloor: n.upgrader.RequireFloor,
		Failures:     n.failures,
		Unready:      n.unready,
		CatchingUp:   n.surveyor.CatchingUp,
	}
	s.Definition = &preview.Service{
		Config:    n.cfg,
		Groups:    n.groups,
		Reader:    n.reader,
		Installer: n.installer,
		Upgrader:  n.upgrader,
		Security:  n.security,
	}
	s.Portal = portal.New(n.cfg, n.security, n.groups, n.definitions, n.httpAddress(), portal.Inner{
		Ring:        n.installer.Ring,
		Secret:      outbound.SecretsOf(auth.ClusterKeyFile(n.cfg)),
		Refused:     n.relay.QuotaRefused,
		Delivery:    s.Delivery,
		Query:       s.Query,
		Destination: s.Destination,
		Access:      s.Access,
		Control:     s.Control,
		Stream:      s.Stream,
	})
	n.security.Links = s.Portal
	return s
}

// httpAddress is where clients reach the HTTP port.
func (n *Node) httpAddress() string {
	return cmp.Or(n.cfg.AdvertiseHTTPAddr, frontend.Advertised(n.cfg, n.cfg.HTTPAddr, n.bound.HTTP.Addr()))
}

// Each of these gRPC services combines the methods of two packages.
type (
	accessService struct {
		*accessapi.Service
		destinationapi.Rotator
	}
	streamService struct {
		*streams.Streams
		ingest.Publisher
	}
	subscriptionService struct {
		*streams.Subscriptions
		*consume.Service
	}
)

// openTracer creates the node's tracer, if a collector is configured.
func (n *Node) openTracer(ctx context.Context) (err error) {
	n.tracer, err = tracing.Open(ctx, tracing.Options{
		Endpoint: n.cfg.TraceEndpoint,
		Ratio:    n.cfg.TraceRatio,
		Node:     n.cfg.NodeID,
		Version:  Version,
		Logger:   n.log,
		Count:    n.metrics.Traced,
	})
	return err
}
