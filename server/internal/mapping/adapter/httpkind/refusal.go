package httpkind

import (
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/sealane/sealane/server/internal/base/config"

	webhook "github.com/sealane/sealane/delivery/http"
)

// RefusesURL reports whether a node would refuse to connect to a webhook's URL for a namespace, as far as that shows
// without DNS. remedy has the flags that would permit it, if any can be advised.
func RefusesURL(cfg *config.Config, namespace, text string) (remedy string, refused bool) {
	u, err := url.Parse(strings.TrimSpace(text))
	options := webhook.Options{AllowPrivate: cfg.AllowPrivateDestinations, AllowLoopback: cfg.AllowLoopbackDestinations}
	if err != nil || !options.Refuses(u.Hostname()) {
		return "", false
	}
	// A host that is refused without DNS is an IP address or a name for loopback.
	addresses := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	if a, err := netip.ParseAddr(u.Hostname()); err == nil {
		addresses = []netip.Addr{a}
	}
	scope := config.Egress(cfg).For(namespace)
	for _, a := range addresses {
		to := netip.AddrPortFrom(a, portOf(u))
		direct := cfg.EgressProxy == "" || scope.BypassesName(u.Hostname(), to.Port()) || scope.BypassesAddress(to)
		if direct && scope.Grants(to) {
			return "", false
		}
		if remedy == "" {
			remedy = scope.Remedy(to, !direct)
		}
	}
	return remedy, true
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
