package vitals

import (
	"maps"
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/base/finding"

	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// accessFault names each setting that decides who has access and differs between nodes, with the nodes of each value. A
// node that does not report a setting is left out of that comparison.
func accessFault(self string, own []string, others map[string]peerReport) *peerv1.Fault {
	var settings, differences []string
	for _, entry := range own {
		setting, value, _ := strings.Cut(entry, "=")
		nodesByValue := map[string][]string{value: {self}}
		for node, w := range others {
			for _, theirs := range w.GetAccess() {
				if value, ok := strings.CutPrefix(theirs, setting+"="); ok {
					nodesByValue[value] = append(nodesByValue[value], node)
				}
			}
		}
		if len(nodesByValue) > 1 {
			settings = append(settings, setting)
			differences = append(differences, setting+" is "+describeValues(nodesByValue))
		}
	}
	if len(differences) == 0 {
		return nil
	}
	f := finding.Fault(finding.AccessDiffers, "the nodes disagree on who has access: %s",
		strings.Join(differences, "; "))
	f.Settings = settings
	return f
}

func describeValues(nodesByValue map[string][]string) string {
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(nodesByValue)) {
		nodes := slices.Sorted(slices.Values(nodesByValue[value]))
		parts = append(parts, value+" on "+strings.Join(nodes, ", "))
	}
	return strings.Join(parts, " and ")
}
