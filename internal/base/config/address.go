package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/time/rate"

	"github.com/sealane/sealane/internal/base/wait"
)

// PeerAddress is where the other nodes reach this one, as configured.
func PeerAddress(c *Config) string { return cmp.Or(c.AdvertisePeerAddr, c.PeerAddr) }

// advertised checks that an advertised address is either empty or can be dialled.
func (v *configProblems) advertised(key, address string) {
	host, port, _ := net.SplitHostPort(address)
	n, err := strconv.ParseUint(port, 10, 16)
	v.check(address == "" || err == nil && n > 0 && host != "" && !net.ParseIP(host).IsUnspecified(), key,
		fmt.Sprintf("is %q, want the host:port at which others reach this node, with a port from 1 to 65535", address))
}

const (
	nameRetry = 500 * time.Millisecond
	// nameReminder is the number of listen attempts between two log lines about an unresolved host name.
	nameReminder = 20
)

// AwaitListen is Listen, but waits while the host name does not resolve to this machine. An orchestrator may publish a
// node's name, or replace its old address, only after the node has started.
func AwaitListen(ctx context.Context, c *Config, log *slog.Logger, key, address string) (l net.Listener, err error) {
	host, _, _ := net.SplitHostPort(address)
	_, notLiteral := netip.ParseAddr(host)
	reminder := rate.Sometimes{Every: nameReminder}
	err = wait.Retry(ctx, wait.Backoff{First: nameRetry, Longest: nameRetry}, func() (bool, error) {
		l, err = Listen(c, address)
		_, unresolved := errors.AsType[*net.DNSError](err)
		if notLiteral == nil || !unresolved && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return false, err
		}
		reminder.Do(func() {
			log.Warn("waiting for this node's name to lead to this machine", key, address, "error", err, wait.Notice)
		})
		return true, err
	})
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("%s: %w: %w", key, err, ctx.Err())
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return l, nil
}
