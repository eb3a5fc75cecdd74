package deploy

import (
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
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
		var env []string
		for name, value := range service.Environment {
			env = append(env, name+"="+value)
		}
		s.start(host, service.Command, env)
	}
	s.deliver("n2", "n3")
}
