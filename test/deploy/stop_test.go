package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

type hook struct {
	Sleep struct{ Seconds int }
	Exec  struct{ Command []string }
}

// renderPod returns the node's container and the pod's grace period on a version of Kubernetes.
func renderPod(t *testing.T, version, values string) (container, int) {
	text := output(t, exec.Command(programs.Find(t, "helm"), "template", "sealane", chart, "-n", "apps",
		"--kube-version", version, "--set", "image=x,"+values, "--show-only", "templates/statefulset.yaml"))
	var set struct {
		Spec struct {
			Template struct {
				Spec struct {
					Containers []container
					Grace      int `yaml:"terminationGracePeriodSeconds"`
				}
			}
		}
	}
	check(t, yaml.Unmarshal([]byte(text), &set))
	return set.Spec.Template.Spec.Containers[0], set.Spec.Template.Spec.Grace
}

func TestHelmChartDelaysTheStop(t *testing.T) {
	t.Parallel()
	var native, command hook
	native.Sleep.Seconds = 10
	command.Exec.Command = []string{"sealane", "kubernetes", "sleep", "10s"}
	for _, c := range []struct {
		version, values string
		hook            hook
		grace           int
	}{
		{"1.25.0", "", command, 70},
		{"1.29.15-gke.1", "", command, 70},
		{"1.30.0-eks-1", "", native, 70},
		{"1.34.0", "stopDelaySeconds=null", native, 70}, // as --reuse-values leaves it
		{"1.34.0", "terminationGracePeriodSeconds=3", native, 13},
		{"1.34.0", "stopDelaySeconds=0", hook{}, 60},
	} {
		node, grace := renderPod(t, c.version, c.values)
		if !reflect.DeepEqual(node.Lifecycle.PreStop, c.hook) || grace != c.grace {
			t.Errorf("%s with %q: the hook is %+v, and the grace period %d s", c.version, c.values, node.Lifecycle, grace)
		}
	}
}

// The test plays the kubelet, which runs the hook and then sends SIGTERM, and a Service that goes on sending new
// connections to the pod meanwhile.
func TestTerminatingPodAcceptsCalls(t *testing.T) {
	t.Parallel()
	const pod = "sealane-0.sealane-peers.apps.svc"
	node, _ := renderPod(t, "1.25.0", "replicas=1,founders=1,shards=1,stopDelaySeconds=1")
	command := node.Lifecycle.PreStop.Exec.Command
	if len(command) == 0 {
		t.Fatal("the pod has no preStop hook")
	}
	s := newSite(t, []string{"certs", "dev", "/etc/sealane", "--host", pod}, pod)
	s.client.Transport.(*http.Transport).DisableKeepAlives = true
	args := strings.ReplaceAll(strings.Join(node.Args, "\n"), "$(POD_NAME)", "sealane-0")
	s.start(pod, strings.Split(args, "\n"), nil)
	s.awaitOK(pod+":7451", "", "GET", node.Readiness.Get.Path, "")
	s.awaitOK(pod+":7451", "admin", "PUT", "/v1/streams/orders", "{}")

	preStop := realnode.Command(t, command[1:]...)
	ended := make(chan error, 1)
	go func() { ended <- preStop.Run() }()
	for i := 0; len(ended) == 0; i++ {
		code, text := s.call(pod+":7451", "submitter", "POST", "/v1/streams/orders/entries", fmt.Sprint(i))
		if code != http.StatusOK {
			t.Fatalf("call %d to the terminating pod: %d %s", i, code, text)
		}
	}
	if err := <-ended; err != nil {
		t.Fatalf("%v: %v", command, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	check(t, s.nodes[0].Terminate(ctx))
}
