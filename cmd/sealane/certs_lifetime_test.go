package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/cmd/sealane/internal/nodes"
	"github.com/sealane/sealane/internal/trust"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
)

const year = 365 * 24 * time.Hour

// devCluster starts three nodes that share the files of `certs dev`, as in Compose and the Helm chart.
func devCluster(t *testnode.T, dir string) *testnode.Cluster {
	return t.StartCluster(3, func(cfg *server.Config) { nodes.UseDevCerts(cfg, dir) })
}

func awaitHealthyWith(t *testnode.T, c *testnode.Cluster, dir string) {
	in := func(name string) string { return filepath.Join(dir, name) }
	secured, err := client.LoadTLS(in("ca.pem"), in("client.pem"), in("client.key"))
	t.Must(err)
	api := testapi.New(t, t.Client(c.Node("n1").GRPCAddr(), client.Options{TLS: secured}))
	api.AwaitStatus("a healthy cluster", testapi.Healthy)
}

func TestDevCertificatesOutlastTheYears(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		dir := t.TempDir()
		t.Must(nodes.MakeDevCerts(dir, nil))
		c := devCluster(t, dir)
		c.StopAll()
		t.Pause(10 * year)
		c.StartAll()
		awaitHealthyWith(t, c, dir)
	})
}

// Earlier releases made certificates that are valid for a year.
func TestRenewalOfDevCertificates(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		dir := t.TempDir()
		t.Must(nodes.MakeDevCerts(dir, nil))
		ca, err := trust.NewSigner(trust.CATemplate("sealane dev", year, time.Now()))
		t.Must(err)
		cert, key, err := ca.Issue(trust.NodeTemplate("sealane node", []string{"127.0.0.1"}, year, time.Now()))
		t.Must(err)
		for name, contents := range map[string][]byte{"ca.pem": ca.PEM(), "node.pem": cert, "node.key": key} {
			t.Must(os.WriteFile(filepath.Join(dir, name), contents, 0o600))
		}
		principals, err := os.ReadFile(filepath.Join(dir, "auth.yaml"))
		t.Must(err)
		c := devCluster(t, dir)

		if _, errOut, code := runWithEnv(nil, "", "certs", "dev", dir, "--renew"); code != cli.ExitDone {
			t.Fatalf("%d %s", code, errOut)
		}
		t.Pause(time.Minute)
		awaitHealthyWith(t, c, dir)
		if after, err := os.ReadFile(filepath.Join(dir, "auth.yaml")); err != nil || string(after) != string(principals) {
			t.Errorf("the principals have changed: %v", err)
		}
		c.StopAll()
		t.Pause(2 * year)
		c.StartAll()
		awaitHealthyWith(t, c, dir)
	})
}

func TestRenewalLeavesOtherCertificatesAlone(t *testing.T) {
	dir := t.TempDir()
	refused := func(want string) {
		t.Helper()
		_, errOut, code := runWithEnv(nil, "", "certs", "dev", dir, "--renew")
		if code != cli.ExitUsage || !strings.Contains(errOut, want) {
			t.Errorf("%d %s, want %q", code, errOut, want)
		}
	}
	refused("needs a directory")
	ca, err := trust.NewSigner(trust.CATemplate("company", year, time.Now()))
	must(t, err)
	cert, key, err := ca.Issue(trust.NodeTemplate("n1", nil, year, time.Now()))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "node.pem"), cert, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "node.key"), key, 0o600))
	refused(`from "company"`)
}
