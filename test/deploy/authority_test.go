package deploy

import (
	"os"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
)

// runOpenSSLRecipe runs the manual's commands in dir, with another domain for the hosts.
func runOpenSSLRecipe(t *testing.T, dir, domain string) {
	page := string(must(os.ReadFile(root + "/docs/reference/security.md")))
	_, recipe, _ := strings.Cut(page, "## With openssl")
	recipe, _, _ = strings.Cut(recipe, "## Starting the nodes")
	script := `sealane() { "$SEALANE" "$@"; }; openssl() { "$OPENSSL" "$@"; }` + "\n"
	for _, example := range doctest.Examples(recipe) {
		script += strings.ReplaceAll(example.Code, ".example.com", domain)
	}
	shell := commandIn(dir, "bash", "-euc", script)
	shell.Env = append(realnode.Environment(), "SEALANE="+programs.Sealane(t), "OPENSSL="+programs.Find(t, "openssl"))
	output(t, shell)
}

func TestOwnAuthority(t *testing.T) {
	t.Parallel()
	hosts := []string{"n1.example.com", "n2.example.com", "n3.example.com"}
	s := emptySite(t)
	output(t, commandIn(s.dir, "mkdir", "-p", "etc/keys"))
	runOpenSSLRecipe(t, s.dir+"/etc", ".example.com")
	for _, role := range []string{"admin", "submitter"} {
		s.write("etc/keys/"+role, s.read("etc/admin.key"))
	}
	for _, host := range hosts {
		s.addHost(host, "etc/"+host)
	}
	for _, host := range hosts {
		file := "etc/" + host + "/sealane.yaml"
		settings := strings.ReplaceAll(s.read(file), "/etc/sealane", "/etc/sealane/"+host)
		s.write(file, s.localize(host, []string{settings})[0])
		s.start(host, []string{"serve", "--config", s.dir + "/" + file, "--shards=2", "--allow-loopback-destinations"}, nil)
	}
	s.deliver(hosts[0], hosts[2])
}
