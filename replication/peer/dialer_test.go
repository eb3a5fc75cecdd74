package peer

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialWithSlowDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lookupTakes = 5 * time.Second
		var current atomic.Value
		d := newDialer()
		d.lookup = func(ctx context.Context, _ string) ([]string, error) {
			select {
			case <-time.After(lookupTakes):
				return []string{"192.0.2.9", current.Load().(string)}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		d.connect = func(ctx context.Context, _, address string) (net.Conn, error) {
			if address != current.Load().(string)+":7452" {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		}
		for _, ip := range []string{"192.0.2.1", "192.0.2.2"} { // the node moves
			current.Store(ip)
			for began := time.Now(); ; {
				ctx, cancel := context.WithTimeout(t.Context(), dialTimeout)
				_, err := d.dial(ctx, "node.test:7452")
				if cancel(); err == nil {
					break
				}
				if time.Since(began) > 3*lookupTakes {
					t.Fatalf("%s was not reached: %v", ip, err)
				}
			}
		}
		<-time.After(lookupTakes) // the last lookup ends
	})
}
