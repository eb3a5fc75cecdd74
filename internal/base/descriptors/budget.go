// Package descriptors divides the process's limit of open files among the parts of a node, and keeps the listeners to
// their shares. A store that cannot open a file stops the node, so neither clients nor receivers may use them all.
//
// Start with budget.go for the shares, and pool.go for the choice of a connection to close.
package descriptors

import (
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// usualLimit is assumed if the limit cannot be read.
	usualLimit = 1024
	// keptFromWebhooks is how many descriptors the connections to webhooks must leave for the rest of the node. At a
	// low limit, webhooks still get fewestWebhooks descriptors, or a quarter of the limit if that is less.
	keptFromWebhooks = 4096
	fewestWebhooks   = 256
	// mostReserve and mostPeers cap the descriptors for the reserve and for the peer port. Both are enough for the
	// largest cluster.
	mostReserve = 1024
	mostPeers   = 512
	// mostTables is enough for a state of several hundred gigabytes.
	mostTables = 16384
	// shedRemembered is how long Shedding reports a closed connection, and the least time between two log lines.
	shedRemembered = time.Minute
)

// Budget divides the limit of open files. The descriptors that no field accounts for are the reserve, which serves the
// store's logs and the files that it is writing, snapshots, backups, and the node's outgoing connections to its peers
// and other services.
type Budget struct {
	// Webhooks and Brokers bound the connections to destinations. A broker's connection carries many requests.
	Webhooks, Brokers int
	// Tables bounds the files that the store keeps open for reading.
	Tables int
	// Clients holds the connections to the gRPC, HTTP and profile ports, and Peers those to the peer port.
	Clients, Peers *Pool

	limit int
	log   *slog.Logger
	shed  prometheus.Counter

	mu             sync.Mutex
	shedAt, logged time.Time
}

// Limit returns the process's limit of open files.
func Limit() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return usualLimit
	}
	return int(min(l.Cur, 1<<20))
}

// Divide splits a limit of open files among the parts of a node.
func Divide(limit int, log *slog.Logger) *Budget {
	b := &Budget{limit: limit, log: log}
	b.shed = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "sealane_connections_shed_total",
		Help: "Incoming connections that were closed to make room for new ones, " +
			"because the limit of open files is too low.",
	})
	b.Webhooks = max(min(limit-keptFromWebhooks, limit/2), min(fewestWebhooks, limit/4))
	b.Brokers = b.Webhooks / 4
	rest := limit - b.Webhooks - b.Brokers
	b.Tables = min(rest/4, mostTables)
	reserve := min(rest/4, mostReserve)
	b.Peers = newPool(min(rest/8, mostPeers), b.noteShed)
	b.Clients = newPool(rest-b.Tables-reserve-b.Peers.size, b.noteShed)
	return b
}

func (b *Budget) noteShed(port string, share int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.shed.Inc()
	b.shedAt = time.Now()
	if b.shedAt.Sub(b.logged) >= shedRemembered {
		b.logged = b.shedAt
		b.log.Warn("too many connections, so the idlest are closed; "+
			"raise the limit of open files (ulimit -n, LimitNOFILE)",
			"listener", port, "connections", share, "limit", b.limit)
	}
}

// Metric returns the counter of the connections that were closed to make room for new ones.
func (b *Budget) Metric() prometheus.Collector { return b.shed }

// Shedding reports whether a connection was closed to make room in the last minute, and the limit of open files.
func (b *Budget) Shedding() (recently bool, limit int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.shedAt) < shedRemembered, b.limit
}
