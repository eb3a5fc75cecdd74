package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/nodes"
	"github.com/sealane/sealane/server"
)

func TestOnboardingCommands(t *testing.T) {
	dir, data := t.TempDir(), filepath.Join(t.TempDir(), "data")
	must(t, nodes.MakeDevCerts(dir, nil))
	start := func() *server.Node {
		return startNode(t, func(cfg *server.Config) {
			nodes.UseDevCerts(cfg, dir)
			cfg.InMemory, cfg.DataDir = false, data
			if _, err := nodes.OwnClusterKey(cfg, dir); err != nil {
				t.Fatal(err)
			}
		})
	}
	n := start()
	run := func(as []string, stdin, line, want string) string {
		t.Helper()
		env := append([]string{"SEALANE_ADDR=" + n.GRPCAddr(), "SEALANE_CLIENT_TLS_CA=" + dir + "/ca.pem"}, as...)
		out, errOut, _ := runWithEnv(env, stdin, strings.Fields(line+" --timeout 1m")...)
		if !regexp.MustCompile(want).MatchString(out + errOut) {
			t.Fatalf("%s: want %s, got\n%s%s", line, want, out, errOut)
		}
		return out
	}
	platform := []string{"SEALANE_CLIENT_TLS_CERT=" + dir + "/client.pem", "SEALANE_CLIENT_TLS_KEY=" + dir + "/client.key"}
	run(platform, "", "namespace create acme", "reason is required")
	run(platform, "", "namespace create acme --reason new", "namespace acme: created")
	key := run(platform, "", "api-key create app --namespace acme --role admin,reader --expires-at 1h --reason new", "shown only once")
	tenant, id := []string{cli.EnvAPIKey + "=" + key}, strings.Split(key, "_")[1]
	_, sinkAddr := startSink(t)
	file := "{name: hook, http: {url: 'http://" + sinkAddr + "', signing: {standard_webhooks: {secret: {generate: true}}}}}"
	run(tenant, file, "destination apply -f -", "shown only once: whsec_")
	run(tenant, "", "secret rotate hook --grace 7d --reason routine", "version 2; the old secret signs until .*\n.*whsec_")

	must(t, n.Close(t.Context()))
	n = start()
	run(tenant, file, "destination apply -f -", "version 2 unchanged")
	shown := run(tenant, "", "destination get hook", "(?s)rotated: routine.*previous_secret_expires_at")
	run(tenant, shown, "destination apply -f -", "version 2 unchanged")
	run(tenant, "whsec_c2hvcnQ=\n", "secret rotate hook --stdin --grace 0s --reason leak", "no longer signs\n.*shorter than")
	run(tenant, "", "api-key revoke "+id+" --reason done", "key "+id+": revoked")
	run(tenant, "", "destination list", "CREDENTIAL_INVALID")
	run(platform, "", "api-key list --namespace acme", id+" +app +reader,admin +no .* app#"+id+" +done")
	run(platform, "", "namespace revoke acme --reason left", "namespace acme: revoked")
	run(platform, "", "namespace list", "acme +no +no .* dev +left")
	run(platform, "", "namespace create acme --reopen --reason back", "namespace acme: reopened")
}
