package httpkind

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/delivery/egressrule"

	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// RefusesURL reports whether a node would refuse to connect to a webhook's URL for a namespace, as far as that shows
// without DNS. remedy has the flags that would permit it, if any can be advised.
func RefusesURL(cfg *config.Config, namespace, text string) (remedy string, refused bool) {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || !guardOf(cfg).Refuses(u.Hostname()) {
		return "", false
	}
	scope := config.Egress(cfg).For(namespace)
	for _, a := range literalAddresses(u.Hostname()) {
		to := netip.AddrPortFrom(a, portOf(u))
		direct := isDirect(cfg, scope, u.Hostname(), to)
		if direct && scope.Grants(to) {
			return "", false
		}
		if remedy == "" {
			remedy = scope.Remedy(to, !direct)
		}
	}
	return remedy, true
}

// IsPermittedPrivate reports whether a URL's host has only private or loopback addresses, and the node lets a namespace
// connect to one of them. A host that cannot be resolved does not count as private.
func IsPermittedPrivate(ctx context.Context, cfg *config.Config, namespace, text string) bool {
	u, err := url.Parse(text)
	scope := config.Egress(cfg).For(namespace)
	if err != nil || !cfg.AllowPrivateDestinations && !cfg.AllowLoopbackDestinations && !scope.HasRules() {
		return false
	}
	permitted := false
	for _, a := range resolvePrivate(ctx, cfg, u.Hostname()) {
		to := netip.AddrPortFrom(a, portOf(u))
		granted := isDirect(cfg, scope, u.Hostname(), to) && scope.Grants(to)
		permitted = permitted || granted || !guardOf(cfg).Refuses(a.String())
	}
	return permitted
}

// lookupTimeout bounds how long a change of a definition waits for DNS.
const lookupTimeout = 5 * time.Second

// resolvePrivate returns the addresses of a host, or none if one of them is public.
func resolvePrivate(ctx context.Context, cfg *config.Config, host string) []netip.Addr {
	isPrivate := webhook.Options{}.Refuses
	if isPrivate(host) {
		return literalAddresses(host)
	}
	lookup := net.DefaultResolver.LookupNetIP
	if network := cfg.Seams.Webhooks; network != nil {
		lookup = network.LookupNetIP
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := lookup(ctx, "ip", host)
	if err != nil || slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !isPrivate(a.String()) }) {
		return nil
	}
	return addresses
}

// literalAddresses returns the addresses of a host that is refused without DNS: an IP address, or a name for loopback.
func literalAddresses(host string) []netip.Addr {
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a}
	}
	return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
}

func guardOf(cfg *config.Config) webhook.Options {
	return webhook.Options{AllowPrivate: cfg.AllowPrivateDestinations, AllowLoopback: cfg.AllowLoopbackDestinations}
}

// isDirect reports whether a connection goes past the egress proxy, which it must for a rule to count.
func isDirect(cfg *config.Config, scope egressrule.Scope, host string, to netip.AddrPort) bool {
	return cfg.EgressProxy == "" || scope.BypassesName(host, to.Port()) || scope.BypassesAddress(to)
}

func portOf(u *url.URL) uint16 {
	if port, err := strconv.ParseUint(u.Port(), 10, 16); err == nil {
		return uint16(port)
	}
	if u.Scheme == "https" {
		return 443
	}
	return 80
}
