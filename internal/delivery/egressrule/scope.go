// Package egressrule parses and evaluates the settings allow-destinations and egress-proxy-bypass.
//
// The two are independent. A Rule lets one namespace connect directly to addresses that the address guard would refuse.
// A Bypass makes a connection direct, and permits nothing. The package does no I/O: internal/delivery/egress resolves
// names and dials. Start reading at Scope.
package egressrule

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Set holds the rules and bypasses of a node. It must not change once it is in use.
type Set struct {
	Rules    []Rule
	Bypasses []Bypass
}

// Scope is a Set as it applies to one namespace. The zero value has no rules and no bypasses.
type Scope struct {
	set       *Set
	namespace string
}

// For returns the scope of a namespace. s may be nil.
func (s *Set) For(namespace string) Scope { return Scope{s, namespace} }

// metadata lists where clouds serve a machine's credentials: the link-local ranges, and the addresses that Alibaba
// Cloud, AWS, Google Cloud and Oracle Cloud use outside them.
var metadata = []netip.Prefix{
	netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("fe80::/10"),
	netip.MustParsePrefix("100.100.100.200/32"),
	netip.MustParsePrefix("fd00:ec2::/32"),
	netip.MustParsePrefix("fd20:ce::254/128"),
	netip.MustParsePrefix("fd00:c1::a9fe:a9fe/128"),
}

// translated lists the IPv6 ranges of NAT64, Teredo and 6to4, which can lead to any IPv4 address.
var translated = []netip.Prefix{
	netip.MustParsePrefix("64:ff9b::/96"),
	netip.MustParsePrefix("64:ff9b:1::/48"),
	netip.MustParsePrefix("2001::/32"),
	netip.MustParsePrefix("2002::/16"),
}

// sensitive lists the ranges that a rule grants only if it lies within them. Whoever writes 0.0.0.0/0 or fd00::/8 means
// the company's network, not the node's own ports or its cloud credentials.
var sensitive = slices.Concat(metadata, translated, []netip.Prefix{
	netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("::/96"), // loopback, and the obsolete IPv4-compatible addresses
})

// plain removes an address's zone and unmaps an IPv4-mapped address, because netip.Prefix.Contains matches neither.
func plain(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }

// CanReceive reports whether an address can be a receiver at all. No setting permits any other address.
func CanReceive(a netip.Addr) bool {
	a = plain(a)
	return a.IsValid() && !a.IsUnspecified() && !a.IsMulticast()
}

// HasRules reports whether any rule names the namespace.
func (s Scope) HasRules() bool { return s.anyRule(func(Rule) bool { return true }) }

// Grants reports whether a rule lets the namespace connect directly to a resolved address.
func (s Scope) Grants(to netip.AddrPort) bool {
	return CanReceive(to.Addr()) && s.anyRule(func(r Rule) bool {
		tooBroad := func(p netip.Prefix) bool { return p.Contains(plain(to.Addr())) && r.to.prefix.Bits() < p.Bits() }
		return r.to.contains(to) && !slices.ContainsFunc(sensitive, tooBroad)
	})
}

// BypassesName reports whether a host name is dialled directly, whatever it resolves to.
func (s Scope) BypassesName(host string, port uint16) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return false // the zone of an IPv6 address could end like a domain
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return s.anyBypass(func(b Bypass) bool {
		below := "." + strings.TrimPrefix(b.domain, ".")
		return b.domain != "" && b.to.hasPort(port) && (host == b.domain || strings.HasSuffix(host, below))
	})
}

// BypassesAddress reports whether a resolved address is dialled directly.
func (s Scope) BypassesAddress(to netip.AddrPort) bool {
	return s.anyBypass(func(b Bypass) bool { return b.to.contains(to) })
}

// HasAddressBypasses reports whether a host name must be resolved to decide whether it is dialled directly.
func (s Scope) HasAddressBypasses() bool {
	return s.anyBypass(func(b Bypass) bool { return b.domain == "" })
}

// Remedy returns the narrowest flags that would let the namespace reach a refused address. proxied says that the
// connection would go through the egress proxy. Remedy returns "" if no flag would help. It also does so for an address
// that may lead to a metadata service, because an operator might follow the advice for a URL that an attacker chose.
func (s Scope) Remedy(to netip.AddrPort, proxied bool) string {
	a := plain(to.Addr())
	contains := func(p netip.Prefix) bool { return p.Contains(a) }
	risky := slices.ContainsFunc(metadata, contains) || slices.ContainsFunc(translated, contains)
	if s.namespace == "" || !CanReceive(a) || to.Port() == 0 || risky {
		return ""
	}
	only := addressRange{netip.PrefixFrom(a, a.BitLen()), to.Port()}
	var flags []string
	if !s.Grants(to) {
		flags = append(flags, fmt.Sprint("--allow-destinations ", Rule{s.namespace, only}))
	}
	if proxied {
		flags = append(flags, fmt.Sprint("--egress-proxy-bypass ", only))
	}
	return strings.Join(flags, " ")
}

func (s Scope) anyRule(matches func(Rule) bool) bool {
	return s.set != nil &&
		slices.ContainsFunc(s.set.Rules, func(r Rule) bool { return r.Namespace == s.namespace && matches(r) })
}

func (s Scope) anyBypass(matches func(Bypass) bool) bool {
	return s.set != nil && slices.ContainsFunc(s.set.Bypasses, matches)
}
