package descriptors

import (
	"context"
	"time"

	"github.com/sealane/sealane/internal/base/wait"
)

const (
	// idleGrace is how long a connection has to make its first call while its server stops.
	idleGrace = 100 * time.Millisecond
	// flushGrace is how long a gRPC connection has to pass on its last response, which may wait in a buffer after the
	// call has ended. A client that reads it hangs up by itself.
	flushGrace = 5 * time.Second
)

// CloseIdle closes the connections that carry no call, until ctx ends. A stopping server needs that: gRPC and net/http
// wait for a connection that has not finished its handshake, and for a client that ignores their GOAWAY.
func (p *Pool) CloseIdle(ctx context.Context) {
	// gRPC sends its GOAWAY only when no handshake is left. So the connections that have made calls are spared in the
	// first rounds, in which a call may still be on its way.
	const sparingRounds = 2
	for round := 0; wait.Pause(ctx, idleGrace) == nil; round++ {
		p.mu.RLock()
		for _, c := range p.conns {
			rank, idle := c.rank(), time.Since(p.started)-time.Duration(c.active.Load())
			flushed := c.isHTTP.Load() || idle >= flushGrace
			if idle >= idleGrace && (rank == neverCalled || rank == betweenCalls && flushed && round >= sparingRounds) {
				_ = c.conn.Close() // its server may have closed it already
			}
		}
		p.mu.RUnlock()
	}
}
