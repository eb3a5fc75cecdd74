package egressrule

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

var ruleSpellings = map[string]string{
	"a=10.1.0.0/16":     "a=10.1.0.0/16",
	"a=10.1.0.0/16:443": "a=10.1.0.0/16:443",
	"A=10.1.2.3":        "A=10.1.2.3/32",
	"a=10.1.2.3:080":    "a=10.1.2.3/32:80",
	"a=::1":             "a=::1/128",
	"a=FD12::/64:443":   "a=fd12::/64:443",
	"a=[fd12::/64]:443": "a=fd12::/64:443",
	"a=[fd12::]/64:443": "a=fd12::/64:443",
	"a=[fd12::1]:443":   "a=fd12::1/128:443",
	"a=[fd12::1:443]":   "a=fd12::1:443/128",
	"a=fd12::1:443/128": "a=fd12::1:443/128",
	"a=0.0.0.0/0:65535": "a=0.0.0.0/0:65535",
}

func scopeOf(t *testing.T, text string) Scope {
	t.Helper()
	rule, err := ParseRule(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return (&Set{Rules: []Rule{rule}}).For("a")
}

func TestRuleSpellings(t *testing.T) {
	for text, want := range ruleSpellings {
		if rule, err := ParseRule(text); err != nil || rule.String() != want {
			t.Errorf("%s: %v, error %v; want %s", text, rule, err, want)
		}
	}
}

func TestMistakesAreRefused(t *testing.T) {
	for want, texts := range map[string][]string{
		"NAMESPACE=CIDR": {"10.0.0.0/8", "=10.0.0.0/8", "true"},
		"want an IP address": {
			"a=", "a=billing.corp:443", "a=http://10.0.0.1", "a=10.0.0.0/33", "a=010.0.0.1", "a=10.*", "a=fe80::1%eth0",
			"a=[fd12::1]443", "a=[fd12::1",
		},
		"want one port": {"a=10.0.0.1:", "a=10.0.0.1:0", "a=10.0.0.1:65536", "a=10.0.0.1:80-90", "a=::/0:https"},
		"10.0.0.0/8 for the whole range, or 10.1.2.3/32": {"a=10.1.2.3/8"},
		"write [fd12::1]:443":                            {"a=fd12::1:443"},
		"as IPv4: 10.0.0.0":                              {"a=::ffff:10.0.0.0/104"},
		"never permitted":                                {"a=0.0.0.0", "a=::", "a=224.0.0.0/4"},
	} {
		for _, text := range texts {
			if _, err := ParseRule(text); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: error %v, want %q", text, err, want)
			}
		}
	}
	for _, text := range []string{"*", ".", "a=10.0.0.0/8", "10.0.0", "10.1.2.3/8", "corp:0", "http://corp", "a.*.corp"} {
		if bypass, err := ParseBypass(text); err == nil {
			t.Errorf("%s is read as the bypass %v", text, bypass)
		}
	}
}

func TestSplit(t *testing.T) {
	got := Split([]string{"a=1, b = 2,", "", "c=3\r\nd=4 e=5\n"})
	if want := []string{"a=1", "b=2", "c=3", "d=4", "e=5"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestGrants(t *testing.T) {
	for _, c := range []struct{ rule, granted, refused string }{
		{"a=10.1.0.0/16:443", "10.1.2.3:443 [::ffff:10.1.2.3]:443", "10.1.2.3:80 10.2.0.0:443 [64:ff9b::10.1.2.3]:443"},
		{"A=10.1.0.0/16", "", "10.1.2.3:443"},
		{"a=0.0.0.0/0", "10.0.0.1:1 100.64.0.1:1", "0.0.0.0:1 224.0.0.1:1 127.0.0.1:1 [::ffff:127.0.0.1]:1 [fd12::1]:1"},
		{"a=0.0.0.0/0", "", "169.254.169.254:80 100.100.100.200:80 [::ffff:0.0.0.0]:1"},
		{"a=::/0", "[fd12::1]:1", "[::]:1 [::1]:1 [ff02::1]:1 [fe80::1%eth0]:1 10.0.0.1:1 [::ffff:10.0.0.1]:1"},
		{"a=::/0", "", "[64:ff9b::10.0.0.1]:1 [2002:a00:1::]:1 [::10.0.0.1]:1"},
		{"a=fd00::/8", "[fd00::1]:80", "[fd00:ec2::254]:80 [fd20:ce::254]:80"},
		{"a=127.0.0.0/8", "127.0.0.2:1", "[::1]:1"},
		{"a=::1", "[::1]:1", "127.0.0.1:1"},
		{"a=169.254.171.0/24", "169.254.171.1:1", "169.254.169.254:80"},
		{"a=fe80::/64", "[fe80::1%eth0]:1", ""},
		{"a=64:ff9b::10.0.0.0/104", "[64:ff9b::10.0.0.1]:1", "10.0.0.1:1"},
	} {
		for want, addresses := range map[bool]string{true: c.granted, false: c.refused} {
			for address := range strings.FieldsSeq(addresses) {
				if got := scopeOf(t, c.rule).Grants(netip.MustParseAddrPort(address)); got != want {
					t.Errorf("%s grants %s: %t", c.rule, address, got)
				}
			}
		}
	}
}

func TestBypassesName(t *testing.T) {
	hosts := []string{"corp.example", "A.Corp.Example.", "notcorp.example", "corp.example.com", "fd12::1%a.corp.example"}
	for text, want := range map[string][]string{
		"Corp.Example.":    hosts[:2],
		"corp.example:443": hosts[:2],
		"corp.example:80":  nil,
		".corp.example":    hosts[1:2],
		"*.corp.example":   hosts[1:2],
		"0.0.0.0/0":        nil,
	} {
		bypass, err := ParseBypass(text)
		if err != nil {
			t.Fatal(err)
		}
		scope := (&Set{Bypasses: []Bypass{bypass}}).For("a")
		for _, host := range hosts {
			if got := scope.BypassesName(host, 443); got != slices.Contains(want, host) {
				t.Errorf("%s matches %s: %t", text, host, got)
			}
		}
	}
}

func TestRemedy(t *testing.T) {
	for _, c := range []struct {
		to      string
		proxied bool
		want    string
	}{
		{"[::ffff:10.2.0.1]:80", false, "--allow-destinations a=10.2.0.1/32:80"},
		{"[fd12::1]:80", true, "--allow-destinations a=fd12::1/128:80 --egress-proxy-bypass fd12::1/128:80"},
		{"10.1.0.1:80", true, "--egress-proxy-bypass 10.1.0.1/32:80"},
		{"169.254.169.254:80", false, ""},
		{"0.0.0.0:80", false, ""},
	} {
		if got := scopeOf(t, "a=10.1.0.0/16").Remedy(netip.MustParseAddrPort(c.to), c.proxied); got != c.want {
			t.Errorf("%s: %q, want %q", c.to, got, c.want)
		}
	}
}

// A node passes its settings to a new node in their printed form, so that form must mean the same.
func FuzzParse(f *testing.F) {
	for text := range ruleSpellings {
		f.Add(text)
	}
	f.Add("*.Corp.example.:443, 10.0.0.0/8 [::1]:80")
	f.Fuzz(func(t *testing.T, value string) {
		for _, text := range Split([]string{value}) {
			checkPrintedForm(t, text, ParseRule)
			checkPrintedForm(t, text, ParseBypass)
		}
	})
}

func checkPrintedForm[T comparable](t *testing.T, text string, parse func(string) (T, error)) {
	item, err := parse(text)
	if err != nil {
		return
	}
	if again, err := parse(fmt.Sprint(item)); err != nil || again != item {
		t.Errorf("%q is printed as %v, which is read as %v, error %v", text, item, again, err)
	}
}
