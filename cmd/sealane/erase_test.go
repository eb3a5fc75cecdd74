package main

import (
	"slices"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestEraseGoesOnUntilNothingIsLeft(t *testing.T) {
	s := newScene(t)
	s.prints(t, "", "stream apply people", "applied")
	s.prints(t, "{name: d, http: {url: 'http://SINK/ok'}, dead_letter: {export: {stream: people}}}", "destination apply -f -", "applied")
	s.prints(t, "", "message submit d --payload ada", "msg_1")
	s.prints(t, "", "stream publish people --payload ada", "evt_1")
	s.prints(t, "", "stream erase evt_1 msg_1 --reason asked --yes", "2 of 2 records erased")

	lines := strings.Repeat("grace\n", 1001)
	s.prints(t, lines, "message submit d --lines - --attribute user=42", "1001")
	const erase = "stream erase --attribute user=42 --reason asked --yes"
	s.prints(t, "", erase+" --dry-run", "1 of 1 record would be erased", "2 operations found 1001")
	s.prints(t, "", erase, "more may have the attribute", "1 of 1 record erased", "2 operations found 1001")
	s.prints(t, "", erase, "nothing to do")
}

func TestEraseOfAnEndpointsMessageNamesItsEvent(t *testing.T) {
	s := newEndpointScene(t, "ok")
	s.prints(t, "", "stream publish events --payload ada", "evt_1")
	s.awaitOutput(t, "trace evt_1", "msg_1")
	const erase = "stream erase --reason asked --urgent --yes --wait "
	s.prints(t, "", erase+"msg_1 --operation-id none", "msg_1 is of an entry; erase the event evt_1", "exit 1")
	outputChecker(t, s.addr)("operation get none", "the bytes", false)

	s.prints(t, "", "message submit d --payload ada", "msg_2")
	s.prints(t, "", erase+"msg_1 msg_2 --operation-id one", "by the event's ID", "exit 1")
	s.prints(t, "", "operation get one", "the bytes")
}

func TestEraseByIDGoesOnUntilNoCopyIsLeft(t *testing.T) {
	s := newScene(t)
	s.prints(t, "", "stream apply people", "applied")
	s.prints(t, "", "stream apply copies", "applied")
	s.prints(t, "{name: copier, stream: {name: copies}}", "destination apply -f -", "applied")
	s.prints(t, "", "subscription apply copying --stream people --type push --destination copier", "applied")
	entries := slices.Repeat([]client.Entry{{Stream: "people"}}, 1000)
	published, err := s.client.PublishBatch(t.Context(), entries)
	testcheck.NoError(t, err)
	line := "stream erase --reason asked --yes"
	for _, p := range published {
		line += " " + p.EventID
	}
	left := func() (n int) {
		for e, err := range s.client.Entries(t.Context(), &sealanev1.ListEntriesRequest{Name: "copies", AllPartitions: true}) {
			testcheck.NoError(t, err)
			if e.GetErasedAt() == nil {
				n++
			}
		}
		return n
	}
	testwait.Until(t, "the copies", func() bool { return left() == len(entries) })
	s.prints(t, "", line, "which takes another operation", "operations found")
	if n := left(); n != 0 {
		t.Errorf("%d copies are left", n)
	}
}
