package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/nodes"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testfile"
)

// What `certs dev` makes is all that a node and its callers need: the commands that it prints work.
func TestCertsDev(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	if out, errOut, code := runWithEnv(nil, "", "certs", "dev", dir); code != cli.ExitDone || !strings.Contains(out, "--auth-config "+dir+"/auth.yaml") {
		t.Fatalf("%d %s %s", code, out, errOut)
	}
	if _, errOut, code := runWithEnv(nil, "", "certs", "dev", dir); code != cli.ExitUsage || !strings.Contains(errOut, "not empty") {
		t.Errorf("a second time: %d %s", code, errOut)
	}
	n := startNode(t, func(cfg *server.Config) { nodes.UseDevCerts(cfg, dir) })
	in := func(name string) string { return filepath.Join(dir, name) }
	key, err := os.ReadFile(in("keys/reader"))
	must(t, err)
	addr, ca := "SEALANE_ADDR="+n.GRPCAddr(), "SEALANE_CLIENT_TLS_CA="+in("ca.pem")
	for _, c := range []struct {
		name, want string
		code       int
		env        []string
		line       string
	}{
		{"a key in a file", "", cli.ExitDone, nil, "destination list --tls-ca " + in("ca.pem") + " --api-key " + in("keys/reader")},
		{"a key in a variable", "", cli.ExitDone, []string{ca, "SEALANE_API_KEY=" + string(key)}, "destination list"},
		{"a key in a variable's file", "", cli.ExitDone, []string{ca, "SEALANE_API_KEY_FILE=" + in("keys/reader")}, "destination list"},
		{"a certificate", "", cli.ExitDone, []string{ca}, "destination list --tls-cert " + in("client.pem") + " --tls-key " + in("client.key")},
		{"nothing", "CREDENTIAL_REQUIRED", cli.ExitRefused, []string{ca}, "destination list"},
		{"an unknown authority", "current ca.pem", cli.ExitUnreachable, nil, "destination list --timeout 5s --api-key " + in("keys/reader")},
		{"a backup without TLS", "--tls-ca FILE", cli.ExitRefused, nil, "backup create --timeout 5s " + in("backup")},
		{"another role", "ROLE_REQUIRED", cli.ExitRefused, []string{ca}, "destination list --api-key " + in("keys/submitter")},
		{"a key on the command line", "others can see it", cli.ExitUsage, []string{ca}, "destination list --api-key " + string(key)},
		{"no key in the file", "holds no API key", cli.ExitUsage, []string{ca}, "destination list --api-key " + in("ca.pem")},
		{
			"a mistyped switch", "SEALANE_CLIENT_PLAINTEXT: want true or false", cli.ExitUsage,
			[]string{"SEALANE_CLIENT_PLAINTEXT=ture"}, "destination list",
		},
	} {
		out, errOut, code := runWithEnv(append(c.env, addr), "", strings.Fields(c.line)...)
		if code != c.code || !strings.Contains(out+errOut, c.want) || strings.Contains(out+errOut, string(key[20:40])) {
			t.Errorf("%s: %d %s %s", c.name, code, out, errOut)
		}
	}
	secured, err := client.LoadTLS(in("ca.pem"), "", "")
	must(t, err)
	if _, err := client.Dial(n.GRPCAddr(), client.Options{APIKey: "x"}); err == nil {
		t.Error("a key would travel in clear")
	}
	submitter, err := os.ReadFile(in("keys/submitter"))
	must(t, err)
	c, err := client.Dial(n.GRPCAddr(), client.Options{TLS: secured, APIKey: strings.TrimSpace(string(submitter))})
	must(t, err)
	if _, err := c.Submit(t.Context(), client.Message{Destination: "none"}); err == nil || !strings.Contains(err.Error(), "DESTINATION_NOT_FOUND") {
		t.Errorf("the Go client: %v", err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

// Keys and secrets come out of the commands in the form that files and destinations take.
func TestKeysAndSecrets(t *testing.T) {
	dir := t.TempDir()
	path, ring := filepath.Join(dir, "key"), filepath.Join(dir, "ring")
	out, errOut, code := runWithEnv(nil, "", "api-key", "new", path)
	key, err := os.ReadFile(path)
	if code != cli.ExitDone || err != nil || !strings.Contains(out, string(key[4:14])) || strings.Contains(out+errOut, string(key[20:40])) {
		t.Errorf("%d %s %s %v", code, out, errOut, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key can be read by others: %v %v", info.Mode(), err)
	}
	if _, _, code := runWithEnv(nil, "", "api-key", "new", path); code != cli.ExitUsage {
		t.Errorf("a key was overwritten: %d", code)
	}
	mode := os.FileMode(0o600)
	for range 2 {
		if _, errOut, code := runWithEnv(nil, "", "secret", "new-key", ring); code != cli.ExitDone {
			t.Fatal(errOut)
		}
		if info, err := os.Stat(ring); err != nil || info.Mode().Perm() != mode {
			t.Errorf("the keys have the mode %s, want %s: %v", info.Mode(), mode, err)
		}
		mode = 0o640 // the node's group reads it
		must(t, os.Chmod(ring, mode))
	}
	testfile.Write(t, ring+".new", "of another command")
	if _, errOut, code := runWithEnv(nil, "", "secret", "new-key", ring); code != cli.ExitUsage || !strings.Contains(errOut, "another command") {
		t.Errorf("a key beside another command: %d %s", code, errOut)
	}
	if b, err := os.ReadFile(ring + ".new"); err != nil || string(b) != "of another command" {
		t.Errorf("the other command's file: %q %v", b, err)
	}
	out, errOut, code = runWithEnv(nil, "whsec_x\n", "secret", "encrypt", "--cluster-key", ring)
	if code != cli.ExitDone || !strings.HasPrefix(out, "sealed:") {
		t.Errorf("%d %s %s", code, out, errOut)
	}
	if _, errOut, code = runWithEnv(nil, "", "secret", "encrypt", "--cluster-key", ring); code != cli.ExitUsage || !strings.Contains(errOut, "1 to 4096 bytes") {
		t.Errorf("an empty secret: %d %s", code, errOut)
	}
}
