package queryapi

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/shard/query"
)

func TestCountsOfManyDestinationsKeepTheirErrors(t *testing.T) {
	const destinations, causes = 5000, 20
	counts := groupCounts{}
	for i := range destinations * causes {
		key := groupKey{destination: fmt.Sprint("d", i/causes), error: fmt.Sprint("cause ", i%causes)}
		counts.add(key, &query.ListItem{})
	}
	byError := map[string]uint64{}
	for _, g := range counts.largestFirst() {
		byError[g.GetError()] += g.GetKept()
	}
	if len(counts) != maxGroups+causes || len(byError) != causes || byError["cause 7"] != destinations {
		t.Errorf("%d groups have the sums %v", len(counts), byError)
	}
	for i := range 3 * maxGroups {
		key := groupKey{destination: "d", error: fmt.Sprintf("cause %d %d", i/100, i%100)}
		counts.add(key, &query.ListItem{})
	}
	if len(counts) != 2*maxGroups+1 {
		t.Errorf("many errors make %d groups", len(counts))
	}
}
