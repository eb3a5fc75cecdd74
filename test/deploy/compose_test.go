package deploy

import (
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/support/realnode"
)

type composeService struct {
	Command, Ports []string
	Environment    map[string]string
}

func composeServices(t *testing.T) map[string]composeService {
	var file struct{ Services map[string]composeService }
	check(t, yaml.Unmarshal(must(os.ReadFile(root+"/deploy/compose.yaml")), &file))
	return file.Services
}

func TestComposeFile(t *testing.T) {
	t.Parallel()
	services := composeServices(t)
	hosts := []string{"n1", "n2", "n3"}
	s := newSite(t, services["setup"].Command, hosts...)
	for _, host := range hosts {
		service := services[host]
		for _, published := range service.Ports {
			parts := strings.Split(published, ":")
			s.addresses["localhost:"+parts[1]] = s.addresses[host+":"+parts[2]]
		}
		service.Environment["SEALANE_ALLOW_DESTINATIONS"] += ",default=127.0.0.1" // the test's receiver is on loopback
		var env []string
		for name, value := range service.Environment {
			env = append(env, name+"="+value)
		}
		s.start(host, service.Command, env)
	}
	s.deliver("n2", "n3")

	// A dry run connects to none of these addresses.
	s.awaitOK("n1:7451", "cluster", "POST", "/v1/namespaces", `{"name": "acme", "reason": "test"}`)
	cli := func(namespace, host string) string {
		cmd := realnode.Command(t, "destination", "apply", "-f", "-", "--dry-run", "--namespace", namespace,
			"--addr", s.addresses["n1:7450"], "--tls-ca", s.dir+"/etc/ca.pem",
			"--tls-cert", s.dir+"/etc/client.pem", "--tls-key", s.dir+"/etc/client.key")
		cmd.Stdin = strings.NewReader(`{name: inner, http: {url: "https://` + host + `/"}}`)
		return string(must(cmd.CombinedOutput()))
	}
	const refusal = "leads to a private address"
	for _, host := range []string{"172.18.0.9", "192.168.16.9", "10.89.0.9", "[fd12::9]"} {
		if out := cli("default", host); strings.Contains(out, refusal) {
			t.Errorf("the namespace default cannot reach %s:\n%s", host, out)
		}
		if out := cli("acme", host); !strings.Contains(out, refusal) {
			t.Errorf("a customer can reach %s:\n%s", host, out)
		}
	}
}
