package main

import (
	"strings"
	"testing"
)

func TestEraseGoesOnUntilNothingIsLeft(t *testing.T) {
	s := newScene(t)
	s.prints(t, "", "stream apply people", "applied")
	s.prints(t, "{name: d, http: {url: 'http://SINK/ok'}, dead_letter: {export: {stream: people}}}", "destination apply -f -", "applied")
	s.prints(t, "", "message submit d --payload ada", "msg_1")
	s.prints(t, "", "stream publish people --payload ada", "evt_1")
	s.prints(t, "", "stream erase evt_1 msg_1 --reason asked --yes", "2 of 2 records erased", "exported to people")

	lines := strings.Repeat("grace\n", 1001)
	s.prints(t, lines, "message submit d --lines - --attribute user=42", "1001")
	const erase = "stream erase --attribute user=42 --reason asked --yes"
	s.prints(t, "", erase+" --dry-run", "1 of 1 record would be erased", "2 operations found 1001")
	s.prints(t, "", erase, "more may have the attribute", "1 of 1 record erased", "2 operations found 1001")
	s.prints(t, "", erase, "nothing to do")
}
