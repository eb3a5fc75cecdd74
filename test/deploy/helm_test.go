package deploy

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sealane/sealane/test/internal/programs"
)

const chart = root + "/deploy/helm/sealane"

type probe struct {
	Get struct{ Path, Port string } `yaml:"httpGet"`
}

type container struct {
	Args      []string
	Liveness  probe `yaml:"livenessProbe"`
	Readiness probe `yaml:"readinessProbe"`
}

// render returns the container of the release's pods, and the service under which they have their names.
func render(t *testing.T, values string) (container, string) {
	file := filepath.Join(t.TempDir(), "values.yaml")
	values += "\nimage: sealane:test\nsettings: {allow-loopback-destinations: true, max-payload-bytes: 2000000, log-level: warn}"
	if err := os.WriteFile(file, []byte(values), 0o600); err != nil {
		t.Fatal(err)
	}
	helm := programs.Find(t, "helm")
	output(t, exec.Command(helm, "lint", "--strict", chart, "-f", file))
	text := output(t, exec.Command(helm, "template", "sealane", chart, "-n", "apps", "--kube-version", "1.33.0", "-f", file,
		"--show-only", "templates/statefulset.yaml"))
	var set struct {
		Spec struct {
			ServiceName string `yaml:"serviceName"`
			Template    struct {
				Spec struct{ Containers []container }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(text), &set); err != nil {
		t.Fatal(err)
	}
	return set.Spec.Template.Spec.Containers[0], set.Spec.ServiceName
}

func TestHelmChart(t *testing.T) {
	founder, peers := render(t, "")
	pod := func(i int) string { return fmt.Sprintf("sealane-%d.%s.apps.svc", i, peers) }
	s := newSite(t, []string{"certs", "dev", "/etc/sealane", "--host", "sealane.apps.svc,*.sealane-peers.apps.svc"},
		pod(0), pod(1), pod(2), pod(3), "sealane.apps.svc")
	s.addresses["sealane.apps.svc:7452"] = s.addresses[pod(1)+":7452"]
	links := []string{"SEALANE_SERVICE_HOST=127.0.0.1", "SEALANE_METRICS_PORT=tcp://127.0.0.1:80", "SEALANE_METRICS_SERVICE_PORT=80"}
	start := func(i int, c container) {
		args := strings.ReplaceAll(strings.Join(c.Args, "\n"), "$(POD_NAME)", fmt.Sprint("sealane-", i))
		s.start(pod(i), strings.Split(args, "\n"), links)
		s.awaitOK(pod(i)+":"+c.Liveness.Get.Port, "", "GET", c.Liveness.Get.Path, "")
	}
	ready := founder.Readiness.Get
	start(0, founder)
	if code, text := s.call(pod(0)+":"+ready.Port, "", "GET", ready.Path, ""); code != http.StatusServiceUnavailable {
		t.Errorf("a founder that is alone: %d %s", code, text)
	}
	start(1, founder)
	start(2, founder)
	for i := range 3 {
		s.awaitOK(pod(i)+":"+ready.Port, "", "GET", ready.Path, "")
	}
	joiner, _ := render(t, "join: true\nreplicas: 4")
	start(3, joiner)
	s.awaitOK(pod(3)+":"+ready.Port, "", "GET", ready.Path, "")
	s.deliver(pod(1), pod(3))
}

func TestHelmChartRefusesWrongValues(t *testing.T) {
	for values, want := range map[string]string{
		"image=": "image is required", "image=x,replicas=5": "join=true", "image=x,replicaCount=5": "replicaCount", "image=x,shards=65": "64",
	} {
		out, err := exec.Command(programs.Find(t, "helm"), "template", chart, "--kube-version", "1.33.0", "--set", values).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %.300s", values, err, out)
		}
	}
}
