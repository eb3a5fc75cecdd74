package streams

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestOffsetBefore(t *testing.T) {
	for want, page := range map[uint64]*sealanev1.ListEntriesResponse{
		9:  {NextAfter: 9},
		70: {NextAfter: 5_000_001, Entries: []*sealanev1.Entry{{EntryId: "2-71"}, {EntryId: "2-5000001"}}},
	} {
		if got := offsetBefore(page); got != want {
			t.Errorf("%v: got %d, want %d", page, got, want)
		}
	}
}
