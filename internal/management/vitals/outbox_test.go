package vitals

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Each step has a word for each member: DATABASE/NAMESPACE, none for a node without a relay, old for a release that
// reports no outbox, stopping, or down. After the arrow come the nodes that the fault names.
func TestOutboxWithASingleRelay(t *testing.T) {
	named := regexp.MustCompile(`only node (\w+)`)
	for name, steps := range map[string][]string{
		"one node":               {"shop/* ->"},
		"no relays":              {"none none none ->"},
		"no other database":      {"shop/* none none -> n1"},
		"two of three":           {"shop/* none shop/* ->"},
		"the others' default":    {"shop/* shop/default shop/default -> n1"},
		"within all namespaces":  {"shop/acme shop/* shop/* ->"},
		"two databases":          {"shop/* shop/* blog/default blog/default ->"},
		"two namespaces":         {"shop/a shop/a shop/b shop/b ->"},
		"one each":               {"shop/* blog/* none -> n1 n2"},
		"the relay restarts":     {"shop/* none none -> n1", "stopping none none -> n1", "down none none -> n1", "shop/* none none -> n1"},
		"another node restarts":  {"shop/* none none -> n1", "shop/* down none -> n1", "shop/* shop/* none ->"},
		"the second relay stops": {"shop/* shop/* none ->", "shop/* down none ->"},
		"a node never heard":     {"shop/* none down ->"},
		"the second is removed":  {"shop/* none shop/* ->", "shop/* none down ->", "shop/* none -> n1"},
		"upgrade and rollback":   {"shop/* none old ->", "shop/* none none -> n1", "shop/* none old ->"},
	} {
		var o outboxes
		for _, step := range steps {
			nodes, want, _ := strings.Cut(step, "->")
			var members []string
			reports := map[string]peerReport{}
			for i, word := range strings.Fields(nodes) {
				node := fmt.Sprint("n", i+1)
				members = append(members, node)
				v := &peerv1.Vitals{}
				switch database, namespace, _ := strings.Cut(word, "/"); word {
				case "down":
					continue
				case "old":
				case "stopping":
					v.Stopping = true
				case "none":
					v.Outbox = &peerv1.Outbox{Namespace: "default"}
				default:
					v.Outbox = &peerv1.Outbox{Database: database, Namespace: namespace}
				}
				reports[node] = peerReport{Vitals: v}
			}
			o = o.updated(members, reports)
			got := ""
			for _, match := range named.FindAllStringSubmatch(o.fault().GetCause(), -1) {
				got += " " + match[1]
			}
			if got != want {
				t.Errorf("%s, at %q: the fault names %q", name, step, got)
			}
		}
	}
}
