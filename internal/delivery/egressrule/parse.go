package egressrule

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// Rule permits a range of addresses to one namespace.
type Rule struct {
	Namespace string
	to        addressRange
}

// Bypass names receivers that are dialled without the egress proxy: a domain, or a range of addresses.
type Bypass struct {
	domain string       // in lower case; with a leading dot it stands only for the names below it
	to     addressRange // if domain is set, only the port is used
}

type addressRange struct {
	prefix netip.Prefix
	port   uint16 // 0: every port
}

func (r addressRange) hasPort(port uint16) bool { return r.port == 0 || r.port == port }

func (r addressRange) contains(to netip.AddrPort) bool {
	return r.prefix.Contains(plain(to.Addr())) && r.hasPort(to.Port())
}

func (r addressRange) String() string { return withPort(r.prefix.String(), r.port) }

// String returns the rule in a form that is the same for all its spellings.
func (r Rule) String() string { return r.Namespace + "=" + r.to.String() }

// String returns the bypass in a form that is the same for all its spellings.
func (b Bypass) String() string {
	if b.domain == "" {
		return b.to.String()
	}
	return withPort(b.domain, b.to.port)
}

func withPort(text string, port uint16) string {
	if port == 0 {
		return text
	}
	return fmt.Sprintf("%s:%d", text, port)
}

var (
	spacedEquals = regexp.MustCompile(`[ \t]*=[ \t]*`)
	// The last label of a domain begins with a letter, so that a mistyped address is not taken for a name.
	domainForm = regexp.MustCompile(`^(\*?\.)?([\w-]{1,63}\.)*[A-Za-z][\w-]{0,62}\.?$`)

	errNoAddress = errors.New("want an IP address or a CIDR range, such as 10.1.2.3, 10.1.0.0/16:443 or fd12::/64:443")
)

const maxDomainBytes = 253

// Split returns the items of a setting. Each value may hold several, separated by commas or white space.
func Split(values []string) []string {
	text := spacedEquals.ReplaceAllString(strings.Join(values, ","), "=")
	return strings.Fields(strings.ReplaceAll(text, ",", " "))
}

// ParseRule parses NAMESPACE=CIDR[:PORT]. The caller checks that the namespace has a valid name.
func ParseRule(text string) (Rule, error) {
	namespace, addresses, ok := strings.Cut(text, "=")
	if !ok || namespace == "" {
		return Rule{}, errors.New("want NAMESPACE=CIDR[:PORT] for each range, such as default=10.1.0.0/16:443")
	}
	to, err := parseRange(addresses)
	if err != nil {
		return Rule{}, err
	}
	if first := to.prefix.Addr(); first.IsMulticast() || first.IsUnspecified() && to.prefix.IsSingleIP() {
		return Rule{}, errors.New("unspecified and multicast addresses are never permitted")
	}
	return Rule{namespace, to}, nil
}

// ParseBypass parses a domain, an IP address or a CIDR range, each with an optional port.
func ParseBypass(text string) (Bypass, error) {
	host, port, err := cutPort(text)
	if err == nil && len(host) <= maxDomainBytes && domainForm.MatchString(host) {
		domain := strings.TrimSuffix(strings.TrimPrefix(host, "*"), ".")
		return Bypass{strings.ToLower(domain), addressRange{port: port}}, nil
	}
	to, err := parseRange(text)
	if errors.Is(err, errNoAddress) {
		err = errors.New("want a domain in ASCII, an IP address or a CIDR range, such as corp.example or 10.1.0.0/16")
	}
	return Bypass{to: to}, err
}

// parseRange refuses every text that has two readings, because the wrong one would open other addresses than intended.
func parseRange(text string) (addressRange, error) {
	host, port, err := cutPort(text)
	if err != nil {
		return addressRange{}, err
	}
	if inner, ok := strings.CutPrefix(host, "["); ok && strings.Contains(inner, "]") {
		inner, length, _ := strings.Cut(inner, "]")
		if length != "" && length[0] != '/' {
			return addressRange{}, errNoAddress
		}
		host = inner + length
	}
	if a, err := netip.ParseAddr(host); err == nil {
		host = fmt.Sprintf("%s/%d", host, a.BitLen())
	}
	prefix, err := netip.ParsePrefix(host)
	switch {
	case err != nil:
		return addressRange{}, errNoAddress
	case prefix.Addr().Is4In6():
		return addressRange{}, fmt.Errorf("write an IPv4-mapped address as IPv4: %s", prefix.Addr().Unmap())
	case prefix != prefix.Masked():
		return addressRange{}, fmt.Errorf("write %s for the whole range, or %s/%d for one address",
			prefix.Masked(), prefix.Addr(), prefix.Addr().BitLen())
	}
	return addressRange{prefix, port}, nil
}

// cutPort splits off the port, which is 0 if there is none. In IPv6, a port follows a prefix length or a bracket.
func cutPort(text string) (host string, port uint16, err error) {
	if strings.Contains(text, "://") {
		return "", 0, errNoAddress
	}
	host, digits, found := strings.CutLast(text, ":")
	if !found {
		return text, 0, nil
	}
	number, err := strconv.ParseUint(digits, 10, 16)
	isPort := err == nil && number > 0
	if strings.Count(text, ":") > 1 && !strings.ContainsAny(host, "/]") {
		if a, err := netip.ParseAddr(host); err == nil && isPort {
			return "", 0, fmt.Errorf("write [%s]:%d for a port, or add /128 for none", a.WithZone(""), number)
		}
		return text, 0, nil
	}
	if !isPort {
		return "", 0, errors.New("want one port from 1 to 65535, or none for every port")
	}
	return host, uint16(number), nil
}
