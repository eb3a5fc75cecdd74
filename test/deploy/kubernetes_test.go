package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestChartInKubernetes runs the chart against the control planes that SEALANE_TEST_KUBERNETES names.
func TestChartInKubernetes(t *testing.T) {
	versions := strings.Fields(os.Getenv("SEALANE_TEST_KUBERNETES"))
	if len(versions) == 0 {
		t.Skip("starts Kubernetes control planes; run make test-kubernetes")
	}
	programs.Sealane(t) // it may skip the test, which a job's goroutine cannot
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			k := startControlPlane(t, version)
			released := strings.TrimSpace(output(t, exec.Command(root+"/test/compat/release", "source", "0.8")))
			output(t, k.helm("install", "sealane", released+"/deploy/helm/sealane", "--set", "image=v1"))
			k.awaitNodes("v1+ v1+ v1+")
			k.followAdvice()
			k.upgradesKeepTheMajority()
			k.recoveryRunsAgain()
			output(t, k.helm("uninstall", "sealane"))
			k.awaitNodes("")
			output(t, k.helm("install", "sealane", released+"/deploy/helm/sealane", "--set", "image=v1", "--server-side=false"))
			k.awaitNodes("v1+ v1+ v1+")
			output(t, k.upgrade("image=v6")) // as with Helm 3, which needs no advice
			output(t, k.helm("rollback", "sealane", "1"))
			k.awaitNodes("v1+ v1+ v1+")
			output(t, k.helm("uninstall", "sealane"))
			k.awaitNodes("")
			k.closesThePeerPort()
			output(t, k.helm("install", "sealane", chart, "--set", "image=v7"))
			if got := k.nodes(); got != "v7+ v7+ v7+" {
				t.Errorf("the install returned with %s", got)
			}
		})
		t.Run(version+" volumes", func(t *testing.T) { startControlPlane(t, version).enlargesTheVolumes() })
		t.Run(version+" tokens", func(t *testing.T) { startControlPlane(t, version).serviceAccountSubmits() })
	}
}

// closesThePeerPort upgrades from the last chart whose client Service has that port.
func (k *controlPlane) closesThePeerPort() {
	t := k.t
	released := strings.TrimSpace(output(t, exec.Command(root+"/test/compat/release", "source", "0.9")))
	output(t, k.helm("install", "sealane", released+"/deploy/helm/sealane", "--set", "image=v1,join=true"))
	output(t, k.upgrade("image=v2"))
	var service struct {
		Spec struct{ Ports []struct{ Port int } }
	}
	check(t, k.call("GET", "/api/v1/namespaces/default/services/sealane", "", &service))
	if got := fmt.Sprint(service.Spec.Ports); got != "[{7450} {7451}]" {
		t.Errorf("the client Service has the ports %s", got)
	}
	output(t, k.upgrade("image=v3,networkPolicy.enabled=true,monitor.enabled=true,tls.secret=nodes,tls.apiSecret=clients"))
	k.awaitNodes("v3+ v3+ v3+")
	output(t, k.helm("uninstall", "sealane"))
	k.awaitNodes("")
}

// nodes gives the image of each pod, and + if it is ready.
func (k *controlPlane) nodes() string {
	var words []string
	for _, p := range must(k.pods("sealane")) {
		words = append(words, p.Spec.Containers[0].Image+map[bool]string{true: "+", false: "-"}[p.ready()])
	}
	return strings.Join(words, " ")
}

func (k *controlPlane) awaitNodes(want string) {
	k.t.Helper()
	testwait.Until(k.t, "the pods "+want, func() bool { return k.nodes() == want })
}

func (k *controlPlane) setBroken(pod string, broken bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.broken[pod] = broken
}

// takeMostDown returns how many pods were down at once since the last call.
func (k *controlPlane) takeMostDown() (n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	n, k.mostDown = k.mostDown, 0
	return n
}

func (k *controlPlane) upgrade(values string, flags ...string) *exec.Cmd {
	return k.helm(append([]string{"upgrade", "sealane", chart, "--reuse-values", "--set", values}, flags...)...)
}

// followAdvice runs the patch that the chart asks for when it takes over from the released one.
func (k *controlPlane) followAdvice() {
	out, _ := k.upgrade("image=v2").CombinedOutput()
	patch := regexp.MustCompile(`kubectl -n default patch statefulset sealane -p '(.*)'`).FindSubmatch(out)
	if patch == nil {
		k.t.Fatalf("no advice: %s", out)
	}
	check(k.t, k.call("PATCH", "/apis/apps/v1/namespaces/default/statefulsets/sealane", string(patch[1]), nil))
}

func (k *controlPlane) upgradesKeepTheMajority() {
	t := k.t
	expect := func(situation, want string) {
		t.Helper()
		if got, most := k.nodes(), k.takeMostDown(); got != want || most != 1 {
			t.Fatalf("%s: the pods are %s, want %s; %d were down at once", situation, got, want, most)
		}
	}
	stalls := func(values string) {
		t.Helper()
		if out, err := k.upgrade(values, "--timeout=15s").CombinedOutput(); err == nil || !strings.Contains(string(out), "sealane-roll") {
			t.Fatalf("%s did not wait for its job: %v: %s", values, err, out)
		}
	}
	k.takeMostDown()
	output(t, k.upgrade("image=v2,join=true", "--wait"))
	expect("from the released chart", "v2+ v2+ v2+")

	k.setBroken("sealane-0", true)
	k.awaitNodes("v2- v2+ v2+")
	stalls("image=v3")
	expect("while a pod is not ready", "v3- v2+ v2+")
	k.setBroken("sealane-0", false)
	k.awaitNodes("v3+ v3+ v3+")
	expect("once it is ready", "v3+ v3+ v3+")

	stalls("image=bad")
	expect("a bad image", "v3+ v3+ bad-")
	output(t, k.helm("rollback", "sealane", "2"))
	expect("a rollback", "v2+ v2+ v2+")

	output(t, k.upgrade("image=v4,runAsUser=auto"))
	expect("the platform's user", "v4+ v4+ v4+")
	if user := must(k.pods("sealane"))[0].Spec.SecurityContext; user.RunAsUser != 0 || user.FSGroup != 0 {
		t.Errorf("runAsUser=auto left %+v", user)
	}

	// This shows that the job is needed, and that this test notices a lost majority.
	k.setBroken("sealane-0", true)
	k.awaitNodes("v4- v4+ v4+")
	output(t, k.upgrade("image=bad,roll.enabled=false"))
	k.awaitNodes("v4- v4+ bad-")
	k.setBroken("sealane-0", false)
	output(t, k.upgrade("image=v5,roll.enabled=true"))
	if most := k.takeMostDown(); most != 2 {
		t.Errorf("without the job, %d pods were down at once", most)
	}
}

func (k *controlPlane) recoveryRunsAgain() {
	for _, pod := range []string{"sealane-1", "sealane-2"} {
		output(k.t, k.upgrade("dataDir=restored,recover.pod="+pod))
		testwait.Until(k.t, "only the job for "+pod, func() bool {
			jobs := must(k.pods("restore"))
			return len(jobs) == 1 && slices.Contains(jobs[0].Spec.Containers[0].Args, "--node-id="+pod) && k.nodes() == ""
		})
	}
	output(k.t, k.upgrade("recover.pod="))
	k.awaitNodes("v5+ v5+ v5+")
}
