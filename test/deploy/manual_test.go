package deploy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/sealane/sealane/replication/peer/peertest"
	"github.com/sealane/sealane/test/internal/programs"
)

// TestReadmeCommands runs every shell block after the first, which builds and tests. Only the ports are changed.
func TestReadmeCommands(t *testing.T) {
	programs.Find(t, "curl")
	script := "export SEALANE_ADDR=127.0.0.1:7450\ntrap 'kill -9 $(jobs -p); wait' EXIT\n"
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(must(os.ReadFile(root+"/README.md")), -1)[1:] {
		script += string(block[1])
	}
	script = strings.NewReplacer("sealane sink", "sealane sink --listen 127.0.0.1:7460",
		"sealane dev", "sealane dev --grpc-addr 127.0.0.1:7450 --http-addr 127.0.0.1:7451").Replace(script)
	free := map[string]string{}
	script = hostPort.ReplaceAllStringFunc(script, func(address string) string {
		_, port, _ := strings.Cut(address, ":")
		if free[port] == "" {
			free[port] = must(peertest.FreeAddress())
		}
		return free[port]
	})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c := exec.CommandContext(ctx, "bash", "-ec", script)
	c.Dir, c.Env = t.TempDir(), []string{"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH")}
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	out := output(t, c)
	for _, want := range []string{"whsec_", "DELIVERED", "invoice-17", "order 17", "healthy", "COMPLETED"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func tracked(t *testing.T, patterns ...string) []string {
	return strings.Fields(output(t, commandIn(root, "git", append([]string{"ls-files"}, patterns...)...)))
}

// Comments in Go are not shown to users; everything else here can be.
func TestNothingCitesDocumentsThatUsersLack(t *testing.T) {
	citation := regexp.MustCompile(`\b(DESIGN|REQUIREMENTS|REPLICATION|OUTAGES|UPGRADES|R\d{3}|[A-E]\.\d)\b`)
	for _, name := range tracked(t, "*.md", "*.proto", "docs/*.yaml", "*.go", ":!*test.go", ":!*test/*.go") {
		for i, line := range strings.Split(string(must(os.ReadFile(filepath.Join(root, name)))), "\n") {
			if strings.HasSuffix(name, ".go") {
				line, _, _ = strings.Cut(line, "// ")
			}
			if found := citation.FindString(line); found != "" {
				t.Errorf("%s:%d cites %s", name, i+1, found)
			}
		}
	}
}

func TestLinksOfTheManual(t *testing.T) {
	link, punctuation := regexp.MustCompile(`\]\(([^):# ]*)(?:#([^)]+))?\)`), regexp.MustCompile(`[^\w\n #-]`)
	for _, name := range tracked(t, "*.md") {
		page := filepath.Join(root, name)
		for _, m := range link.FindAllStringSubmatch(string(must(os.ReadFile(page))), -1) {
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			_, err := os.Stat(target)
			if err == nil && m[2] != "" {
				text := punctuation.ReplaceAllString(strings.ToLower(string(must(os.ReadFile(target)))), "")
				if !strings.Contains(strings.ReplaceAll(text, " ", "-"), "#-"+m[2]+"\n") {
					err = fmt.Errorf("%s has no heading %s", target, m[2])
				}
			}
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
