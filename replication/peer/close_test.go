package peer

import (
	"testing"
	"testing/synctest"
)

// Resolve reads the node's store, which is closed right after the network.
func TestCloseWaitsForResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		o := newRig(t).options("n1")
		o.Resolve = func(string) (string, bool) { <-release; return "", false }
		n, err := New(o)
		if err == nil {
			_, err = n.Conn("n2")
		}
		must(t, err)
		synctest.Wait()
		closed := make(chan error, 1)
		go func() { closed <- n.Close() }()
		if synctest.Wait(); len(closed) > 0 {
			t.Error("Close returned while Resolve was running")
		}
		close(release)
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
