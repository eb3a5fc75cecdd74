package main

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/test/support/testwait"
)

// newEndpointScene has the stream events, and a subscribed destination d that calls a path of the receiver.
func newEndpointScene(t *testing.T, path string) *scene {
	s := newScene(t)
	s.prints(t, "", "stream apply events --partitions 1", "applied")
	s.prints(t, "{name: d, http: {url: 'http://SINK/"+path+"', status_rules: {'400': dead_letter}}}",
		"destination apply -f -", "applied")
	s.prints(t, "", "subscription apply d --stream events --type push --destination d", "applied")
	return s
}

func (s *scene) awaitOutput(t *testing.T, line, part string) {
	t.Helper()
	testwait.Until(t, line+" prints "+part, func() bool { return strings.Contains(s.run(t, line), part) })
}

func TestAnEventInItsStreamIsCancelledByItsMessages(t *testing.T) {
	s := newEndpointScene(t, "ok")
	s.prints(t, "", "lane pause d --reason test --wait", "COMPLETED")
	s.prints(t, "", "stream publish events --payload x --idempotency-key k", "evt_1")
	s.awaitOutput(t, "trace evt_1", "msg_1")
	for _, line := range []string{"message cancel evt_1", "message reschedule evt_1 --deliver-at 1h"} {
		s.prints(t, "", line, "in its stream already", "ALREADY_TERMINAL", "`sealane trace evt_1",
			"`sealane message cancel --event-id evt_1 --reason TEXT")
		if out := s.run(t, line); strings.Contains(out, "DELIVERED") {
			t.Errorf("%s calls an event delivered that still waits:\n%s", line, out)
		}
	}
	s.prints(t, "", "message cancel --stream events --idempotency-key k", "in its stream already", "--event-id EVENT_ID")
	s.prints(t, "", "message cancel --event-type a --include-held --reason test", "a filter needs", "--all-destinations")
	s.prints(t, "", "usage --namespace gone", "NAMESPACE_NOT_FOUND", "`sealane usage --name-prefix NAME")
	s.prints(t, "", "message cancel --event-id evt_1 --reason test --yes", "1")
	s.prints(t, "", "trace evt_1", "d: CANCELLED")
	s.prints(t, "", "message cancel msg_1", "nothing to do")
}

func TestAWithdrawnMessageIsSentOnlyByItsID(t *testing.T) {
	s := newEndpointScene(t, "status/400")
	s.prints(t, "", "stream publish events --event-type paid --payload x", "evt_1")
	s.awaitOutput(t, "trace evt_1", "d: FAILED")
	s.prints(t, "", "message cancel --all-destinations --include-held --event-type paid --reason test --yes", "COMPLETED")
	s.prints(t, "", "message get msg_1", "withdrawn, so only a replay by this message's ID still sends it")
	s.prints(t, "", "deadletter replay msg_1 --reason test --wait", "1 of 1 message replayed")
}

func TestTraceOfAnEntryIDLeadsToItsEvent(t *testing.T) {
	s := newEndpointScene(t, "ok")
	s.prints(t, "", "stream publish events --payload x", "0-1 published as evt_1")
	s.prints(t, "", "trace 0-1", "`sealane stream entry STREAM 0-1")
	s.prints(t, "", "stream entry events 0-1", "evt_1")
}

func TestTraceNamesTheEndOfADelay(t *testing.T) {
	s := newEndpointScene(t, "ok")
	due := time.Now().Add(24 * time.Hour).UTC().Truncate(time.Second)
	s.prints(t, "", "stream publish events --payload x --deliver-at "+due.Format(time.RFC3339), "msg_1 scheduled as evt_1")
	outputChecker(t, s.addr)(s.real("trace evt_1"), s.real("as msg_1 until ")+cli.Time(timestamppb.New(due)), true)
}

func TestTraceNamesOnlyAnotherNamespace(t *testing.T) {
	s := newScene(t)
	s.prints(t, "", "namespace create wd --reason test", "wd")
	s.prints(t, "", "stream apply events --namespace wd", "applied")
	s.prints(t, "", "stream publish events --payload x --deliver-at 1h --namespace wd", "msg_1 scheduled as evt_1")
	s.prints(t, "", "message cancel msg_1 --namespace wd", "cancelled")
	s.prints(t, "", "deadletter purge msg_1 --namespace wd --reason test --yes --wait", "1 of 1")
	says := outputChecker(t, s.addr)
	says(s.real("trace evt_1 --namespace wd"), "no event has the ID", true)
	says(s.real("trace evt_1 --namespace wd"), "event of the namespace", false)
	says(s.real("trace evt_1"), "it is an event of the namespace wd", true)
}
