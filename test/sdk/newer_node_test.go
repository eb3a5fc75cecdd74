package sdk

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/contract/version"
	"github.com/sealane/sealane/test/support/newernode"
	"github.com/sealane/sealane/test/support/sdks"
)

// TestUnknownEnumValues makes every plain call of each client against a node of a later release. None may fail, and the
// values must reach the caller.
func TestUnknownEnumValues(t *testing.T) {
	t.Parallel()
	site := sdks.Install(t)
	for _, program := range []string{"drivers/newer_node.py", "drivers/newer_node.mjs"} {
		n := newernode.Start(t)
		out, err := site.Command(t, site.Add(t, program), n.URL).CombinedOutput()
		results, calls := strings.Split(strings.TrimSpace(string(out)), "\n"), n.TakeCalls()
		if err != nil || len(results) != len(calls) {
			t.Fatalf("%s made %d calls: %v\n%s", program, len(calls), err, out)
		}
		for i, result := range results {
			// The one enum of some lists is that of the page's reads, which do not reach the caller.
			if len(newernode.EnumsOf(calls[i:i+1])) > 1 && !strings.Contains(result, newernode.Name) {
				t.Errorf("%s lost the unknown values: %s", program, result)
			}
			if agent := calls[i].UserAgent; !strings.Contains(agent, "/"+version.Base) {
				t.Fatalf("%s introduces itself as %q", program, agent)
			}
		}
	}
}
