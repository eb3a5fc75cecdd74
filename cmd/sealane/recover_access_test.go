package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/nodes"
	"github.com/sealane/sealane/server"
)

// The node is set up as in the Helm chart: with the files of `certs dev`, and without a file of settings.
func TestRecoverAccessWithSettingsAsFlags(t *testing.T) {
	home := t.TempDir()
	must(t, nodes.MakeDevCerts(home, nil))
	n := startNode(t, func(cfg *server.Config) {
		nodes.UseDevCerts(cfg, home)
		cfg.InMemory = false
		cfg.DataDir = filepath.Join(home, "data")
	})
	expand := strings.NewReplacer("~", home, "NODE", "--addr "+n.GRPCAddr()+" --tls-ca "+home+"/ca.pem")
	want := func(line, stdin string, wantCode int, texts ...string) {
		t.Helper()
		out, errOut, code := runWithEnv(nil, stdin, strings.Fields(expand.Replace(line))...)
		if code != wantCode {
			t.Fatalf("%s: exit %d, want %d\n%s%s", line, code, wantCode, out, errOut)
		}
		for _, text := range texts {
			if !strings.Contains(out+errOut, text) {
				t.Errorf("%s: the output lacks %q:\n%s%s", line, text, out, errOut)
			}
		}
	}
	keyIn := func(name string) string {
		key, err := os.ReadFile(filepath.Join(home, name))
		must(t, err)
		return string(key)
	}
	const recoverAccess = "cluster recover-access NODE --reason lost --data-dir ~/data --new-key "
	lostID := strings.Split(keyIn("keys/cluster"), "_")[1]
	want(strings.Replace(recoverAccess, "~/data", "~/missing", 1)+"~/first", "", cli.ExitUsage, "name the directory")
	want(recoverAccess+"~/first", "", cli.ExitDone, "No key was revoked", "still work", lostID)
	want(recoverAccess+"~/first -o json", "", cli.ExitDone, "remaining_keys", lostID)
	want("api-key revoke NODE --api-key ~/first --reason lost "+lostID, "", cli.ExitDone)
	want("cluster status NODE --api-key ~/keys/cluster", "", cli.ExitRefused, "`sealane cluster recover-access`")

	want("api-key new ~/second", "", cli.ExitDone)
	want(recoverAccess+"-", "", cli.ExitUsage, "holds no API key")
	want(recoverAccess+"-", keyIn("keys/reader"), cli.ExitUsage, "made for something else")
	want(recoverAccess+"-", keyIn("second"), cli.ExitDone, "Revoked:")
	want("cluster status NODE --api-key ~/second", "", cli.ExitDone)
	want("cluster status NODE --api-key ~/first", "", cli.ExitRefused, "CREDENTIAL_INVALID")
}
