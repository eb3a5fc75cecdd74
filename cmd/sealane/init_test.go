package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/test/support/testfile"
)

func TestInitRefusesMistakesAndWritesNothing(t *testing.T) {
	home := t.TempDir()
	dir := filepath.Join(home, "node")
	for line, want := range map[string]string{
		"":                                      "advertise is missing",
		"--advertise n1:7452":                   "--port sets the ports",
		"--advertise https://n1":                "want one host name",
		"--advertise 0.0.0.0":                   "want one host name",
		"--advertise n1 --port 65535":           "want 1 to 65533",
		"--advertise n1 --node-id a/b":          "node-id must be",
		"--advertise n1 --set shard=4":          "want key=value with a setting",
		"--advertise n1 --set shards=many":      `shards is "many"`,
		"--advertise n1 --set tls-cert=x":       "credentials-dir must not be set together",
		"--advertise n1 --set join=n2:7452":     "init sets itself",
		"--advertise n1 --token-file -":         "incomplete or damaged",
		"--advertise n1 --token-file /nothing":  "no such file",
		"--advertise n1 --keys /no/such/folder": "no such file",
	} {
		_, errOut, code := runWithEnv([]string{"HOME=" + home}, "slt_eyJub2RlIjoibjIi\n", strings.Fields("init --dir "+dir+" "+line)...)
		if code != cli.ExitUsage || !strings.Contains(errOut, want) {
			t.Errorf("init %s: exit code %d, %s; want %q", line, code, errOut, want)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Fatalf("init %s leaves %v", line, left)
		}
	}
}

func TestInitAndContexts(t *testing.T) {
	home := t.TempDir()
	expect := func(line string, wantCode int, want string) string {
		t.Helper()
		out, errOut, code := runWithEnv([]string{"HOME=" + home}, "", strings.Fields(strings.ReplaceAll(line, "~", home))...)
		if code != wantCode || !strings.Contains(out+errOut, want) {
			t.Fatalf("%s: exit code %d, %s%s; want %d and %q", line, code, out, errOut, wantCode, want)
		}
		return out
	}
	out := expect("init --advertise 127.0.0.1 --port 1 --dir ~/a --set memory-limit=1GiB", cli.ExitDone, "in a safe place")
	key := regexp.MustCompile(`slk_\w+`).FindString(out)
	expect("init --advertise 127.0.0.1 --dir ~/b", cli.ExitUsage, `context "127.0.0.1" is taken`)
	expect("init --advertise n1 --dir ~/a", cli.ExitUsage, "a node is set up here already")
	for _, name := range []string{".config/sealane/contexts.json", "a/credentials/cluster.keys", "a/credentials/member.key", "a/credentials/node.key"} {
		if info, err := os.Stat(filepath.Join(home, name)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, error %v", name, info, err)
		}
	}

	expect("init --advertise n1 --dir ~/restored --keys ~/a/credentials", cli.ExitDone, `the context "n1"`)
	for _, name := range []string{"ca.pem", "cluster.keys"} {
		old, _ := os.ReadFile(filepath.Join(home, "a/credentials", name))
		kept, err := os.ReadFile(filepath.Join(home, "restored/credentials", name))
		if err != nil || string(old) != string(kept) {
			t.Errorf("the restored node has another %s; error %v", name, err)
		}
	}

	if out := expect("context use 127.0.0.1 -o json", cli.ExitDone, `"current": "127.0.0.1"`); key == "" || strings.Contains(out, key) {
		t.Errorf("the list shows the key %q: %s", key, out)
	}
	expect("cluster status --timeout 200ms", cli.ExitUnreachable, "127.0.0.1:1")
	expect("cluster status --context typo", cli.ExitUsage, "the saved ones are: 127.0.0.1, n1")
	expect("context add laptop --addr n1:7450 --tls-ca ~/nothing", cli.ExitUsage, "no such file")

	must(t, os.Rename(filepath.Join(home, "a"), filepath.Join(home, "moved")))
	expect("cluster status", cli.ExitUsage, "`sealane context add NAME` with one of these flags")
	expect("context add 127.0.0.1 --tls-ca ~/moved/credentials/ca.pem", cli.ExitDone, "moved")
	expect("cluster status --timeout 200ms", cli.ExitUnreachable, "127.0.0.1:1")
	expect("context remove 127.0.0.1", cli.ExitDone, "n1:7450")
}

// The cluster may have taken the first try, and then accepts only its member key.
func TestInitKeepsEveryEgressRule(t *testing.T) {
	home := t.TempDir()
	_, errOut, code := runWithEnv([]string{"HOME=" + home}, "", "init", "--dir", home, "--advertise", "127.0.0.1",
		"--set", "allow-destinations=a=10.0.0.1", "--set", "allow-destinations=b=::1")
	if code != cli.ExitDone {
		t.Fatal(errOut)
	}
	text, err := os.ReadFile(filepath.Join(home, "sealane.yaml"))
	if err != nil || !strings.Contains(string(text), "allow-destinations: a=10.0.0.1,b=::1\n") {
		t.Errorf("the settings are %s, error %v", text, err)
	}
}

func TestInitIsRepeatedWithTheSameKey(t *testing.T) {
	home := t.TempDir()
	token := trust.Token{Node: "n2", Seed: make([]byte, 32), Authority: make([]byte, 32), Members: []string{"127.0.0.1:3"}}.Text()
	try := func(port, want string) string {
		_, errOut, _ := runWithEnv([]string{"HOME=" + home}, token, "init", "--dir", home, "--advertise", "127.0.0.1", "--port", port, "--token-file", "-")
		if !strings.Contains(errOut, want) {
			t.Errorf("with port %s: %s", port, errOut)
		}
		key, _ := os.ReadFile(filepath.Join(home, "member.pending"))
		return string(key)
	}
	try("1", "a member has that address")
	if first, second := try("7450", "refused"), try("7450", "refused"); first == "" || first != second {
		t.Errorf("the keys are %x and %x", first, second)
	}
	// A failed try does not let a later one overwrite what the user has written since.
	testfile.Write(t, filepath.Join(home, "sealane.yaml"), "node-id: own\n")
	try("7450", "a node is set up here already")
}
