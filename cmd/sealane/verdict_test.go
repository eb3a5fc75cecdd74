package main

import (
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/testwait"
)

func TestVerdictIsForTheMessage(t *testing.T) {
	s := newScene(t)
	awaitUnknown := func(attempts int) {
		testwait.Until(t, "the attempt has ended", func() bool {
			return strings.Count(s.run(t, "uncertain list --output json"), `"message_id"`) == attempts
		})
	}
	s.prints(t, "{name: d, http: {url: 'http://SINK/drop'}}", "destination apply -f -", "applied")
	s.prints(t, "", "message submit d --payload x", "msg_1")
	awaitUnknown(1)
	s.prints(t, "", "uncertain resolve msg_1 --verdict retry --reason test", "resolved as retry")
	awaitUnknown(2)
	s.prints(t, "", "uncertain list", "msg_1  2  waits for you", "1 unknown")
	s.prints(t, "", "lane pause d --reason test --wait", "COMPLETED")
	s.prints(t, "", "uncertain resolve msg_1 --verdict not-delivered --reason test", "msg_1: resolved as not-delivered")
	s.prints(t, "", "uncertain list", "nothing is uncertain")
}

func TestVerdictForAListOfMessages(t *testing.T) {
	s := newScene(t)
	s.prints(t, "{name: d, http: {url: 'http://SINK/drop'}}", "destination apply -f -", "applied")
	for _, id := range []string{"msg_1", "msg_2", "msg_3"} {
		s.prints(t, "", "message submit d --payload x", id)
	}
	testwait.Until(t, "the attempts have ended", func() bool {
		return strings.Count(s.run(t, "uncertain list --output json"), `"message_id"`) == 3
	})
	const resolve = "uncertain resolve msg_1 msg_3 --verdict delivered --reason test"
	s.prints(t, "", resolve+" --attempt 1", "go with one message")
	s.prints(t, "", resolve+" --operation-id list", "COMPLETED")
	s.prints(t, "", "uncertain list", "msg_2", "1 unknown")
}
