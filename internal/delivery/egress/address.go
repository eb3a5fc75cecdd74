package egress

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/sealane/sealane/internal/delivery/egressrule"
)

// notPublic lists the networks that are private, unroutable or embed another address, and that netip has no predicate
// for. Source: the IANA special-purpose address registries. All of 6to4 and Teredo is refused, because the embedded
// address may be private. So are the blocks of IETF protocol assignments, whose few reachable parts are not receivers.
var notPublic = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"),
	netip.MustParsePrefix("192.0.0.0/24"),
	netip.MustParsePrefix("192.0.2.0/24"),
	netip.MustParsePrefix("198.18.0.0/15"),
	netip.MustParsePrefix("198.51.100.0/24"),
	netip.MustParsePrefix("203.0.113.0/24"),
	netip.MustParsePrefix("240.0.0.0/4"),
	netip.MustParsePrefix("192.88.99.0/24"),
	netip.MustParsePrefix("2001::/23"),
	netip.MustParsePrefix("2001:db8::/32"),
	netip.MustParsePrefix("2002::/16"),
	netip.MustParsePrefix("3fff::/20"),
}

var (
	globalIPv6 = netip.MustParsePrefix("2000::/3")
	// nat64 is the prefix through which an IPv6-only node reaches IPv4 receivers. Permitted checks the IPv4 address
	// that is embedded in such an address.
	nat64 = netip.MustParsePrefix("64:ff9b::/96")
)

// Permitted reports whether a resolved address may be dialled by every namespace.
func (d *Dialer) Permitted(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	switch {
	case !egressrule.CanReceive(a):
		return false
	case d.AllowPrivate:
		return true
	case a.IsLoopback():
		return d.AllowLoopback
	case nat64.Contains(a):
		return new(Dialer).Permitted(netip.AddrFrom4([4]byte(a.AsSlice()[12:])))
	case !a.IsGlobalUnicast() || a.IsPrivate() || a.Is6() && !globalIPv6.Contains(a):
		return false
	}
	return !slices.ContainsFunc(notPublic, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Control checks the address that is actually dialled, after name resolution.
func (d *Dialer) Control(_ context.Context, _, address string, _ syscall.RawConn) error {
	ap, err := netip.ParseAddrPort(address)
	if err != nil {
		return fmt.Errorf("%w: %q", errPrivate, address)
	}
	if d.Permitted(ap.Addr()) || d.Scope.Grants(ap) {
		return nil
	}
	return d.refusal(ap, false)
}

// refusal returns the error for an address that is not permitted, with the flags that would permit it.
func (d *Dialer) refusal(to netip.AddrPort, proxied bool) error {
	if flags := d.Scope.Remedy(to, proxied); flags != "" {
		return fmt.Errorf("%w: %s; the nodes would need %s", errPrivate, to.Addr(), flags)
	}
	return fmt.Errorf("%w: %s", errPrivate, to.Addr())
}
