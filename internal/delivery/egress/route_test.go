package egress

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/sealane/sealane/internal/delivery/egressrule"
)

const proxyAddress = "proxy.example:3128"

// dialled returns the addresses that a dialer tries for port 443, on a fake network that refuses every connection.
// hosts is a host, followed by the addresses to which it resolves.
func dialled(t *testing.T, d Dialer, hosts string) string {
	t.Helper()
	list := strings.Fields(hosts)
	d.Lookup = func(context.Context, string, string) (addrs []netip.Addr, err error) {
		for _, text := range list[1:] {
			addrs = append(addrs, netip.MustParseAddr(text))
		}
		if addrs == nil {
			return nil, &net.DNSError{IsNotFound: true}
		}
		return addrs, nil
	}
	var mu sync.Mutex
	var tried []string
	d.Dial = func(_ context.Context, address string) (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		tried = append(tried, address)
		return nil, syscall.ECONNREFUSED
	}
	if _, f := d.Connect(t.Context(), net.JoinHostPort(list[0], "443"), nil); tried == nil && f.Class != ClassPrivate {
		t.Errorf("%s: nothing was dialled because of %v", hosts, f)
	}
	return strings.Join(tried, " ")
}

func TestGuardBehindProxy(t *testing.T) {
	for hosts, want := range map[string]bool{
		"8.8.8.8": true, "unresolved.example": true, "a.example 8.8.8.8": true, "a.example 8.8.8.8 10.0.0.1": false,
		"10.0.0.1": false, "::1": false, "LOCALHOST.": false, "a.localhost": false, "127.1": false, "0x7f000001": false,
		"2130706433": false, "10.0.0.1.": false,
	} {
		if got := dialled(t, Dialer{Proxy: &url.URL{Host: proxyAddress}}, hosts); (got == proxyAddress) != want {
			t.Errorf("%s: dialled %q", hosts, got)
		}
	}
}

func TestRulesAndBypasses(t *testing.T) {
	rule, err := egressrule.ParseRule("default=10.1.0.0/16:443")
	if err != nil {
		t.Fatal(err)
	}
	const inside = "10.1.0.1:443"
	for name, c := range map[string]struct {
		bypass        string // empty: there is no proxy
		private       bool
		hosts         string
		own, customer string // what is dialled for the two namespaces
	}{
		"by number":                   {hosts: "10.1.0.1", own: inside},
		"by name":                     {hosts: "a.corp 10.2.0.1 ::ffff:10.1.0.1", own: inside},
		"no grant through the proxy":  {bypass: "other", hosts: "10.1.0.1"},
		"no grant for a proxied name": {bypass: "other", hosts: "a.corp 10.1.0.1"},
		"bypass by name":              {bypass: "corp", hosts: "a.corp 10.1.0.1", own: inside},
		"bypass by range":             {bypass: "10.0.0.0/8", hosts: "a.corp 8.8.8.8 10.1.0.1", own: inside},
		"bypass of another port":      {bypass: "10.0.0.0/8:80", hosts: "10.1.0.1"},
		"bypass without a rule":       {bypass: "10.0.0.0/8", hosts: "10.2.0.1"},
		"public and bypassed":         {"corp", false, "a.corp 8.8.8.8", "8.8.8.8:443", "8.8.8.8:443"},
		"public":                      {"10.0.0.0/8", false, "a.example 8.8.8.8", proxyAddress, proxyAddress},
		"unresolved":                  {"10.0.0.0/8", false, "a.example", proxyAddress, proxyAddress},
		"all private, bypassed":       {"10.0.0.0/8", true, "a.corp 10.1.0.1", inside, inside},
		"all private, proxied":        {"10.0.0.0/8", true, "a.corp 192.168.0.1", proxyAddress, proxyAddress},
	} {
		set := &egressrule.Set{Rules: []egressrule.Rule{rule}}
		d := Dialer{AllowPrivate: c.private}
		if c.bypass != "" {
			bypass, err := egressrule.ParseBypass(c.bypass)
			if err != nil {
				t.Fatal(err)
			}
			set.Bypasses = []egressrule.Bypass{bypass}
			d.Proxy = &url.URL{Host: proxyAddress}
		}
		for namespace, want := range map[string]string{"default": c.own, "acme": c.customer} {
			d.Scope = set.For(namespace)
			if got := dialled(t, d, c.hosts); got != want {
				t.Errorf("%s: dialled %q for %s, want %q", name, got, namespace, want)
			}
		}
	}
}
