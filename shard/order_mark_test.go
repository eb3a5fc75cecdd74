package shard_test

import (
	"slices"
	"strings"
	"testing"
)

// markedHolder gives up on a, so that b holds the ordering key and is marked order_after_unknown.
const markedHolder = `install d; submit a order=k; admit a; outcome a is=unknown; control a op=a do=dead_letter;
	submit b order=k expire=1h;`

func nextIsMarked(t *testing.T, text string) bool {
	t.Helper()
	return newest(t, story(t, text+"; submit next order=k"), "next").Generation.OrderAfterUnknown
}

func TestOrderMarkSurvivesItsHolder(t *testing.T) {
	for name, end := range map[string]string{
		"cancelled":   "cancel b",
		"twice":       "cancel b; submit c order=k; cancel c",
		"queued":      "submit c order=k; cancel b; cancel c",
		"expired":     "wait for=1h; expire b",
		"rescheduled": "reschedule b deliver=1m; trim d state=SUPERSEDED; cancel b",
		"refused":     "admit b; outcome b is=permanent",
		"resolved":    "admit b; outcome b is=unknown; control b op=b do=dead_letter; evidence b is=retriable",
	} {
		if nextIsMarked(t, markedHolder+end) {
			t.Errorf("%s: version 7 must lose the mark, as released", name)
		}
		lines := strings.Split(markedHolder, ";")
		for at := range lines {
			if !nextIsMarked(t, strings.Join(slices.Insert(slices.Clone(lines), at, "raise"), ";")+end) {
				t.Errorf("%s, raised before entry %d: the mark is lost", name, at+1)
			}
		}
	}
	for _, remove := range []string{"control b do=purge", "trim d state=CANCELLED"} {
		if !nextIsMarked(t, "raise;"+markedHolder+"cancel b;"+remove) {
			t.Errorf("%s: the mark is lost", remove)
		}
	}
}

func TestOrderMarkEnds(t *testing.T) {
	const orderHeads = 0x13
	for _, text := range []string{
		"raise;" + markedHolder + "admit b; outcome b is=published",
		"raise;" + markedHolder + "cancel b; evidence a is=retriable",
		"raise;" + markedHolder + "evidence a is=published; cancel b",
		"raise;" + markedHolder + "control a do=purge; cancel b",
		"raise;" + markedHolder + "install d dead_letter_retention=1h; cancel b; trim d state=DEAD_LETTERED",
		"raise;" + markedHolder + "install d dead_letter_retention=1h; control d do=close; trim d state=DEAD_LETTERED",
		markedHolder + "raise; cancel b; trim d state=CANCELLED",
	} {
		if n := keysOfKind(t, story(t, text).State, orderHeads); n != 0 {
			t.Errorf("the key's record is left after: %s", text)
		}
	}
}
