package config

import (
	"fmt"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery/egressrule"
)

// maxEgressItems bounds the rules, and the bypasses, because nodes send them to each other with every greeting.
const maxEgressItems = 256

// Egress returns the rules of allow-destinations and the bypasses of egress-proxy-bypass. It leaves out the items that
// Validate refuses.
func Egress(c *Config) *egressrule.Set { return parseEgress(c, new(configProblems)) }

func parseEgress(c *Config, v *configProblems) *egressrule.Set {
	return &egressrule.Set{
		Rules:    parseEgressItems(v, "allow-destinations", c.AllowDestinations, parseRule),
		Bypasses: parseEgressItems(v, "egress-proxy-bypass", c.EgressProxyBypass, egressrule.ParseBypass),
	}
}

func parseRule(text string) (egressrule.Rule, error) {
	rule, err := egressrule.ParseRule(text)
	if err == nil && !catalog.ValidObjectName(rule.Namespace) {
		err = fmt.Errorf("want the name of one namespace, which has %s", catalog.ObjectNameRule)
	}
	return rule, err
}

func parseEgressItems[T any](v *configProblems, key string, values []string, parse func(string) (T, error)) (list []T) {
	texts := egressrule.Split(values)
	if len(texts) > maxEgressItems {
		v.check(false, key, fmt.Sprintf("has %d items, the limit is %d", len(texts), maxEgressItems))
		return nil
	}
	for _, text := range texts {
		item, err := parse(text)
		if err != nil {
			v.check(false, key, fmt.Sprintf("has %.128q: %v", text, err))
			continue
		}
		list = append(list, item)
	}
	return list
}

// PortalExposure returns a warning if a setting opens private addresses to every portal link, and otherwise "".
func PortalExposure(c *Config) string {
	const instead = "; use --allow-destinations for the namespaces that need it"
	switch {
	case c.AllowPrivateDestinations:
		return "--allow-private-destinations lets every portal link send requests into the private network" + instead
	case c.AllowLoopbackDestinations:
		return "--allow-loopback-destinations lets every portal link send requests to the nodes' own ports" + instead
	}
	return ""
}
