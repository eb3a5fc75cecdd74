package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/testwait"
)

func TestHintsFollowTheDestination(t *testing.T) {
	receiver := httptest.NewServer(http.NotFoundHandler())
	defer receiver.Close()
	addr := startNode(t).GRPCAddr()
	says := func(line, text string, want bool) {
		t.Helper()
		out, errOut, code := command(t, addr, "", strings.Fields(line)...)
		if code == cli.ExitUsage || strings.Contains(out+errOut, text) != want {
			t.Errorf("%s: exit %d; want %q: %t\n%s%s", line, code, text, want, out, errOut)
		}
	}
	definition := fmt.Sprintf(`{name: hook, http: {url: %q, status_rules: {"404": dead_letter}}}`, receiver.URL)
	mustRun(t, addr, definition, "destination apply -f -")
	id := regexp.MustCompile(`msg_\w+`).FindString(mustRun(t, addr, "", "message submit hook --payload x"))
	get := "message get " + id
	replay := "deadletter replay --dry-run --reason r " + id
	const resume = "lane resume hook --reason r"
	testwait.Until(t, "a dead letter", func() bool { return strings.Contains(mustRun(t, addr, "", get), "DEAD_LETTERED") })
	says(resume, "switched off", false)
	says(get, "was deleted", false)

	mustRun(t, addr, "", "destination off hook")
	says(resume, "sealane destination on hook", true) // refused, because the lane is not paused
	mustRun(t, addr, "", "lane pause hook --reason r")
	says(resume, "sealane destination on hook", true)
	mustRun(t, addr, "", "destination on hook")
	says(replay, "keeps version 1", false)
	mustRun(t, addr, "", "destination update hook http.url="+receiver.URL+"/new")
	says(replay, "keeps version 1", true)

	mustRun(t, addr, "", "destination delete hook")
	says(get, "was deleted", true)
}
