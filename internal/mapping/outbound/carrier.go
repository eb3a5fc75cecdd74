package outbound

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/base/tracing"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/delivery/egressrule"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/mapping/adapter"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Carrier connects a shard's Host, which runs the shard's deliveries, to the delivery adapters.
type Carrier struct {
	adapters delivery.Registry
	tracer   *tracing.Tracer // nil: attempts are not traced
	bugs     bug.Handler
	planted  bug.Planted

	egress      *egressrule.Set
	dialHistory *dialHistory
	egressFault atomic.Pointer[peerv1.Fault]
	lastPeerTry atomic.Pointer[time.Time] // when this node last tested connections for another node
}

// New opens the adapters of a node.
func New(proc *process.Process, t *tracing.Tracer, publish adapter.Append, texts chat.Catalog) *Carrier {
	node := adapter.Node{
		Config:         proc.Config,
		Egress:         config.Egress(proc.Config),
		Log:            proc.Log,
		Append:         publish,
		Catalog:        texts,
		Secret:         SecretsOf(auth.ClusterKeyFile(proc.Config)),
		MaxConns:       proc.Descriptors.Webhooks,
		MaxBrokerConns: proc.Descriptors.Brokers,
	}
	return &Carrier{
		adapters:    kinds.Registry(node),
		tracer:      t,
		bugs:        proc.Bugs,
		planted:     proc.Planted,
		egress:      node.Egress,
		dialHistory: newDialHistory(),
	}
}

// errSecret replaces the error from reading a secret, whose text may contain a file path or a secret value.
var errSecret = errors.New("server: secret is not available")

// SecretsOf returns the function that resolves a secret reference on this node. It reads the secret and the cluster
// keys on every call, so that rotations take effect; the HTTP adapter caches the result for half a minute.
func SecretsOf(clusterKey string) func(namespace string, ref catalog.SecretRef) (string, error) {
	return func(namespace string, ref catalog.SecretRef) (string, error) {
		switch {
		case !ref.BelongsTo(namespace):
			return "", errSecret // another namespace's secret, which an old or restored definition may name
		case ref.Env != "":
			if v := os.Getenv(ref.Env); v != "" {
				return v, nil
			}
			return "", errSecret
		case ref.Encrypted != "":
			ring, err := auth.ClusterKeys(clusterKey)
			if err != nil {
				return "", errSecret
			}
			return ring.Open(namespace, ref.Encrypted)
		}
		b, err := files.Read(ref.File)
		if err != nil {
			return "", errSecret
		}
		return strings.TrimSpace(string(b)), nil
	}
}

// Target implements host.Carrier.
func (c *Carrier) Target(d *record.Destination, credentials []byte) (delivery.Target, error) {
	opened, err := c.adapters.Open(d.Adapter, delivery.Source{
		Namespace:      d.Namespace,
		Spec:           d.Target,
		Credentials:    credentials,
		RetriesUnknown: d.Uncertainty.OnUncertain == policy.UncertainRetry,
	})
	if err != nil {
		return nil, err
	}
	t := &target{Target: opened, carrier: c}
	if c.egress.For(d.Namespace).HasRules() {
		t.ruleNamespace = d.Namespace
	}
	if c.tracer != nil {
		t.about = spanAttributes(d)
	}
	return t, nil
}

// inspectTimeout is how long ApplyDestination waits to inspect a broker, which need not be running yet.
const inspectTimeout = 2 * time.Second

// Inspect connects to a target and returns the features that its server lacks, if the adapter can tell. Failures are
// not returned, so that ApplyDestination does not reveal which secrets and networks a node has. The lane reports them
// later.
func (c *Carrier) Inspect(ctx context.Context, namespace string, target *catalog.Target) []string {
	t, err := c.adapters.Open(target.Kind, delivery.Source{Namespace: namespace, Spec: target.Spec})
	if err != nil {
		return nil
	}
	defer t.Close()
	ctx, cancel := context.WithTimeout(bug.WithHandler(ctx, c.bugs), inspectTimeout)
	defer cancel()
	return t.Inspect(ctx)
}
