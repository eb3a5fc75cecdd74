package client

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"
	"unicode/utf8"
)

// Limits of the API.
const (
	maxBatch         = 1000
	maxLeases        = 10_000
	maxConsumerBytes = 255
	// maxNackBytes bounds the error of a nack. It is more than a node keeps, so that the node chooses where to cut.
	maxNackBytes = 8 << 10
)

// ConsumeOption configures Consume or Follow. A value out of range, or an option of the other function, is an error
// that wraps ErrOptions.
type ConsumeOption func(*subscriber) error

// WithConsumerName replaces the name <subscription>-<host>-<pid>-<random>. No two running processes may share a name.
// Under Follow, a fixed name lets a restarted process take over without waiting for its old lease.
func WithConsumerName(name string) ConsumeOption {
	return func(s *subscriber) error {
		if name == "" || len(name) > maxConsumerBytes || !utf8.ValidString(name) {
			return fmt.Errorf("the consumer name must be 1 to %d bytes of UTF-8", maxConsumerBytes)
		}
		s.consumer = name
		return nil
	}
}

// WithBatchSize sets the maximum number of entries per read, 1 to 1,000. Default: the subscription's messages_per_tick.
// If the subscription does not set that either, Consume reads up to 250 at once for fast handlers.
func WithBatchSize(n int) ConsumeOption {
	return func(s *subscriber) error {
		s.batch = n
		return checkRange("batch size", n, 1, maxBatch)
	}
}

// WithConcurrency sets how many handlers Consume runs at once, 1 to 10,000. Default: 1.
func WithConcurrency(n int) ConsumeOption {
	return onlyFor(typeGroup, "concurrency", func(s *subscriber) error {
		s.concurrency = n
		return checkRange("concurrency", n, 1, maxLeases)
	})
}

// WithPrefetch fixes how many messages Consume leases beyond its concurrency, 0 to 10,000. By default Consume leases as
// many as its handlers finish in 100 ms, at most two batches, and releases messages that have waited for a second.
func WithPrefetch(n int) ConsumeOption {
	return onlyFor(typeGroup, "prefetch", func(s *subscriber) error {
		s.prefetch = n
		return checkRange("prefetch", n, 0, maxLeases)
	})
}

// WithLimit stops cleanly after n calls of the handler. Default: no limit.
func WithLimit(n int) ConsumeOption {
	return func(s *subscriber) error {
		if n < 1 {
			return fmt.Errorf("limit is %d, want at least 1", n)
		}
		s.remaining = int64(n)
		return nil
	}
}

// WithStandby makes Follow wait while another consumer owns the subscription, instead of returning ALREADY_OWNED.
func WithStandby() ConsumeOption {
	return onlyFor(typeEventStore, "standby", func(s *subscriber) error {
		s.standby = true
		return nil
	})
}

// WithUntilIdle handles the available entries, and stops cleanly when a read finds no more. It does not wait for
// retries that are not due yet, or for messages that other consumers hold.
func WithUntilIdle() ConsumeOption {
	return func(s *subscriber) error {
		s.untilIdle = true
		return nil
	}
}

// WithHandlerTimeout fails an entry with ErrHandlerTimeout once its handler has run for d. The handler's context is
// cancelled, and the worker goes on without waiting for the handler to return. Default, and 0: no timeout.
func WithHandlerTimeout(d time.Duration) ConsumeOption {
	return func(s *subscriber) error {
		if d < 0 {
			return fmt.Errorf("the handler timeout is %s, want 0 or more", d)
		}
		s.handlerTimeout = d
		return nil
	}
}

// DefaultStopTimeout is less than the 30 s that Kubernetes gives a pod by default.
const DefaultStopTimeout = 25 * time.Second

// WithStopTimeout bounds the time from the end of the context until Consume or Follow returns. Shortly before the
// timeout, the handlers that still run are cancelled and their entries are released, and the returned error wraps
// ErrStopTimeout. The default is 25 s.
func WithStopTimeout(d time.Duration) ConsumeOption {
	return func(s *subscriber) error {
		if d <= 0 {
			return fmt.Errorf("the stop timeout is %s, want more than 0", d)
		}
		s.stopTimeout = d
		return nil
	}
}

// WithErrorHook calls f with each error that a handler returns, unless it is marked with Skip, together with the
// delivery. It also calls f, with a nil delivery, for each failed try of an API call that the worker will retry. Calls
// can be concurrent. f must not block; a panic in it is logged.
func WithErrorHook(f func(err error, d *Delivery)) ConsumeOption {
	return func(s *subscriber) error {
		s.onError = f
		return nil
	}
}

// WithHealthHook calls f when the worker first finds out whether it reaches the cluster, and whenever that changes. f
// must not block; a panic in it is logged.
func WithHealthHook(f func(Health)) ConsumeOption {
	return func(s *subscriber) error {
		s.onHealth = f
		return nil
	}
}

// WithLogger sets where outages, panics, skipped entries and lost leases are reported. Default: slog.Default().
func WithLogger(log *slog.Logger) ConsumeOption {
	return func(s *subscriber) error {
		if log != nil {
			s.log = log
		}
		return nil
	}
}

func onlyFor(kind, name string, option ConsumeOption) ConsumeOption {
	return func(s *subscriber) error {
		if s.kind != kind {
			return fmt.Errorf("%s is only for subscriptions of type %s", name, kind)
		}
		return option(s)
	}
}

func checkRange(name string, n, low, high int) error {
	if n < low || n > high {
		return fmt.Errorf("%s is %d, want %d to %d", name, n, low, high)
	}
	return nil
}

func consumerName(subscription string) string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	var suffix [4]byte
	rand.Read(suffix[:]) // never fails
	return fmt.Sprintf("%s-%s-%d-%x", subscription, validPrefix(host, maxConsumerBytes/2), os.Getpid(), suffix)
}

// validPrefix cuts text to at most n bytes of valid UTF-8, because protobuf cannot encode a request with invalid UTF-8.
func validPrefix(text string, n int) string {
	return strings.ToValidUTF8(text[:min(len(text), n)], "?")
}
