package server

import (
	"context"
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/listener/frontend"
	"github.com/sealane/sealane/internal/outboxrelay"
)

// startOutbox runs an outbox relay until the node stops taking calls. It does not wait for the database.
func (n *Node) startOutbox(services *frontend.Services) error {
	if n.cfg.OutboxDatabase == "" {
		if n.cfg.DefaultSubscriptionType == "stream" {
			n.log.Warn("the outbox is idle: default-subscription-type is stream, but this node has no outbox-database")
		}
		return nil
	}
	db, err := outboxrelay.Open(n.cfg.OutboxDatabase)
	if err != nil {
		return fmt.Errorf("%w: outbox-database %w", apierr.ErrConfig, err)
	}
	local := outboxrelay.Cluster{
		GetCaller:    services.Query.GetCaller,
		SubmitBatch:  services.Delivery.SubmitBatch,
		PublishBatch: services.Stream.PublishBatch,
		CheckOutbox:  services.Delivery.CheckOutbox,
		Cancel:       inNamespace(services.Delivery.Cancel),
		Reschedule:   inNamespace(services.Delivery.Reschedule),
	}
	namespace := config.RelayedOutbox(n.cfg).Namespace
	options := outboxrelay.Options{Retention: n.cfg.OutboxRetention}
	caller := access.Local(namespace)
	if namespace == outboxrelay.AllNamespaces {
		options.AllNamespaces = true
		caller = access.Local(catalog.DefaultNamespace)
	}
	relay := outboxrelay.New(db, local, n.log, options)

	ctx, stop := context.WithCancel(access.With(n.proc.Running, caller))
	n.proc.Background.Go(func() {
		<-n.refusing
		stop()
	})
	n.proc.Background.Go(func() {
		defer db.Close()
		// Wait until a restored cluster is resumed. Otherwise a trial restore would mark outbox rows as published, and
		// the live cluster would never get them.
		if !n.groups.AwaitResume(ctx) {
			return
		}
		n.outbox.Store(relay)
		n.metrics.Registry.MustRegister(relay.Metrics())
		n.log.Info("outbox relay started", "namespace", namespace)
		relay.Run(ctx)
	})
	if n.groups.AwaitsResume.Load() {
		n.log.Info("the outbox relay waits until the restored cluster is resumed")
	}
	return nil
}

// inNamespace lets the node's relay make a call in any namespace, with the error that a client would get.
func inNamespace[Q, A any](call func(context.Context, Q) (A, error)) func(context.Context, string, Q) error {
	return func(ctx context.Context, namespace string, request Q) error {
		if namespace != "" {
			ctx = access.With(ctx, access.Local(namespace))
		}
		if _, err := call(ctx, request); err != nil {
			return apierr.Response(err)
		}
		return nil
	}
}

// outboxOwner returns the ID of the cluster whose relays are running on the node's outbox, or "". A database that
// cannot tell is no reason to wait, because the relay asks again before it takes the table.
func (n *Node) outboxOwner(ctx context.Context) string {
	if n.cfg.OutboxDatabase == "" {
		return ""
	}
	db, err := outboxrelay.Open(n.cfg.OutboxDatabase)
	if err != nil {
		return ""
	}
	defer db.Close()
	ctx, cancel := context.WithTimeout(ctx, outboxOwnerTimeout)
	defer cancel()
	owner, err := db.LiveOwner(ctx)
	if err != nil {
		n.log.Warn("the resume cannot tell whether another cluster relays the outbox", "error", err)
	}
	return owner
}

// outboxOwnerTimeout leaves a resume time to finish within the CLI's default timeout.
const outboxOwnerTimeout = 7 * time.Second
