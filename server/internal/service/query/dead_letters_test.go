package query

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/shard"
)

func TestCountsOfManyDestinationsKeepTheirErrors(t *testing.T) {
	const destinations, causes = 5000, 20
	counts := groupCounts{}
	for i := range destinations * causes {
		counts.add(fmt.Sprint("d", i/causes), &shard.ListItem{Error: fmt.Sprint("cause ", i%causes)})
	}
	byError := map[string]uint64{}
	for _, g := range counts.largestFirst() {
		byError[g.GetError()] += g.GetKept()
	}
	if len(counts) != maxGroups+causes || len(byError) != causes || byError["cause 7"] != destinations {
		t.Errorf("%d groups have the sums %v", len(counts), byError)
	}
	for i := range 3 * maxGroups {
		counts.add("d", &shard.ListItem{Error: fmt.Sprintf("cause %d %d", i/100, i%100)})
	}
	if len(counts) != 2*maxGroups+1 {
		t.Errorf("many errors make %d groups", len(counts))
	}
}
