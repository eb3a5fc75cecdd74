package definitions

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
)

func FuzzMixedDefinitions(f *testing.F) {
	f.Add("kind: subscription\nname: a\n---\nKind: Stream\nname: a\n---\nkind: platform")
	f.Add("- &a {kind: stream, name: a}\n- *a\n- {<<: *a, partitions: 2}")
	f.Add(`[{kind: destination, name: a, dead_letter: {export: {destination: b}}},
 {kind: destination, name: b, dead_letter: {export: {destination: a}}}]`)
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, ".") {
			t.Skip("a logo with a dot would be read from this machine's files")
		}
		all, err := readDefinitions[proto.Message]("file", strings.NewReader(text), nil)
		if err != nil {
			return
		}
		last := map[string]proto.Message{}
		for _, d := range all {
			last[titleOf(d)] = d
		}
		for _, d := range inDependencyOrder(all) {
			if last[titleOf(d)] != d {
				t.Errorf("%s is applied twice, or not in its last form", titleOf(d))
			}
			delete(last, titleOf(d))
		}
		if len(last) > 0 {
			t.Errorf("not applied: %v", last)
		}
	})
}
