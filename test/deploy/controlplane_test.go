package deploy

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// controlPlane is a real etcd, API server and controller manager on loopback. The test plays the kubelet.
type controlPlane struct {
	t            *testing.T
	bin          string // has the programs of Kubernetes
	dir, address string
	token        string
	client       *http.Client

	mu       sync.Mutex
	broken   map[string]bool               // pods that do not become ready
	started  map[string]context.CancelFunc // the job pods that were run, by UID
	mostDown int                           // the most nodes that were not ready at once
}

func (k *controlPlane) file(name, text string) string {
	path := filepath.Join(k.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		k.t.Error(err)
	}
	return path
}

func (k *controlPlane) start(program string, args ...string) {
	realnode.Background(k.t, exec.Command(program, args...))
}

func startControlPlane(t *testing.T, version string) *controlPlane {
	bin := filepath.Dir(must(filepath.EvalSymlinks(programs.Find(t, "kubernetes-"+version))))
	k := &controlPlane{
		t: t, bin: bin, dir: t.TempDir(), address: realnode.FreeAddress(t), token: rand.Text(), broken: map[string]bool{},
		started: map[string]context.CancelFunc{},
	}
	etcd, peer := "http://"+realnode.FreeAddress(t), "http://"+realnode.FreeAddress(t)
	k.start(bin+"/etcd", "--data-dir", k.dir+"/etcd", "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer, "--unsafe-no-fsync")
	der := must(x509.MarshalECPrivateKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
	key := k.file("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	host, port, _ := net.SplitHostPort(k.address)
	k.start(bin+"/kube-apiserver", "--etcd-servers", etcd, "--bind-address", host, "--advertise-address", host, "--secure-port", port,
		"--endpoint-reconciler-type=none", "--cert-dir", k.dir, "--service-cluster-ip-range=10.0.0.0/24", "--authorization-mode=RBAC",
		"--token-auth-file", k.file("tokens", k.token+",admin,1,system:masters\n"),
		"--service-account-key-file", key, "--service-account-signing-key-file", key,
		"--service-account-issuer=https://"+k.address)
	testwait.Until(t, "the API server", func() bool {
		authority, _ := os.ReadFile(k.dir + "/apiserver.crt")
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(authority)
		k.client = &http.Client{Timeout: testwait.Limit, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
		return k.call("GET", "/readyz", "", nil) == nil
	})
	config := k.file("config", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "c",
		"clusters": [{"name": "c", "cluster": {"server": "https://%s", "certificate-authority": "apiserver.crt"}}],
		"users": [{"name": "u", "user": {"token": %q}}], "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]}`, k.address, k.token))
	k.start(bin+"/kube-controller-manager", "--kubeconfig", config, "--secure-port=0", "--leader-elect=false",
		"--controllers=statefulset,job,disruption,garbagecollector,serviceaccount")
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for poll := time.Tick(250 * time.Millisecond); t.Context().Err() == nil; <-poll {
			k.kubelet(&running)
		}
	})
	return k
}

func (k *controlPlane) call(method, path, body string, out any) error {
	req := must(http.NewRequest(method, "https://"+k.address+path, strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+k.token)
	req.Header.Set("Content-Type", map[bool]string{true: "application/merge-patch+json", false: "application/json"}[method == "PATCH"])
	resp, err := k.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode/100 != 2:
		return fmt.Errorf("%s %s: %s", method, path, resp.Status)
	case out == nil:
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(out)
}

const podsPath = "/api/v1/namespaces/default/pods"

type livePod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
	}
	Spec struct {
		NodeName           string
		ServiceAccountName string
		SecurityContext    struct{ RunAsUser, FSGroup int }
		Containers         []struct {
			Name, Image string
			Args        []string
		}
	}
	Status struct {
		Conditions []struct{ Type, Status string }
	}
}

func (p *livePod) ready() bool {
	return len(p.Status.Conditions) > 0 && p.Status.Conditions[0].Type == "Ready" && p.Status.Conditions[0].Status == "True"
}

// pods returns those whose container has this name.
func (k *controlPlane) pods(container string) (list []livePod, err error) {
	var all struct{ Items []livePod }
	err = k.call("GET", podsPath, "", &all)
	for _, p := range all.Items {
		if p.Spec.Containers[0].Name == container && p.Metadata.DeletionTimestamp == "" {
			list = append(list, p)
		}
	}
	return list, err
}

// setStatus ignores a failure: the pod may be gone, and the next round tries again.
func (k *controlPlane) setStatus(p *livePod, status string) {
	_ = k.call("PATCH", podsPath+"/"+p.Metadata.Name+"/status", fmt.Sprintf(`{"metadata": {"uid": %q}, "status": %s}`, p.Metadata.UID, status), nil)
}

// bind puts a pod on a host. The API server then leaves the end of its deletion to the kubelet.
func (k *controlPlane) bind(p *livePod) error {
	return k.call("POST", podsPath+"/"+p.Metadata.Name+"/binding",
		fmt.Sprintf(`{"metadata": {"name": %q, "uid": %q}, "target": {"name": "host"}}`, p.Metadata.Name, p.Metadata.UID), nil)
}

// removeStopped ends the deletion of each pod that the disruption budget has seen stopping. The budget knows an evicted
// pod by its name alone. If a successor came first, the budget would refuse all evictions for two minutes.
func (k *controlPlane) removeStopped() {
	type budget struct {
		Status struct{ DisruptedPods map[string]string }
	}
	var pods struct{ Items []livePod }
	var budgets struct{ Items []budget }
	if k.call("GET", podsPath, "", &pods) != nil || k.call("GET", "/apis/policy/v1/poddisruptionbudgets", "", &budgets) != nil {
		return
	}
	for _, p := range pods.Items {
		m := p.Metadata
		awaited := slices.ContainsFunc(budgets.Items, func(b budget) bool { return b.Status.DisruptedPods[m.Name] != "" })
		if m.DeletionTimestamp != "" && !awaited {
			options := fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, m.UID)
			_ = k.call("DELETE", podsPath+"/"+m.Name, options, nil) // the next round tries again
		}
	}
}

// kubelet makes nodes ready unless they are broken, and runs the jobs that roll them.
func (k *controlPlane) kubelet(running *sync.WaitGroup) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.removeStopped()
	nodes, err := k.pods("sealane")
	if err != nil {
		return
	}
	down := 3
	for _, p := range nodes {
		if p.Spec.NodeName == "" && k.bind(&p) != nil {
			continue
		}
		if p.ready() {
			down--
		}
		healthy := !k.broken[p.Metadata.Name] && p.Spec.Containers[0].Image != "bad"
		if healthy != p.ready() || len(p.Status.Conditions) == 0 {
			since := time.Now().Add(-time.Minute).UTC().Format(time.RFC3339) // so that minReadySeconds is over
			k.setStatus(&p, fmt.Sprintf(`{"phase": "Running", "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}],
				"containerStatuses": [{"name": "sealane", "state": {"running": {}}}]}`, map[bool]string{true: "True", false: "False"}[healthy], since))
		}
	}
	k.mostDown = max(k.mostDown, down)
	if jobs, err := k.pods("roll"); err == nil {
		k.runJobs(jobs, running)
	}
}

// runJobs starts the process of each new pod, and kills those whose pod is gone.
func (k *controlPlane) runJobs(jobs []livePod, running *sync.WaitGroup) {
	for uid, kill := range k.started {
		if !slices.ContainsFunc(jobs, func(p livePod) bool { return p.Metadata.UID == uid }) {
			kill()
		}
	}
	for _, p := range jobs {
		if k.started[p.Metadata.UID] == nil {
			ctx, kill := context.WithCancel(k.t.Context())
			k.started[p.Metadata.UID] = kill
			running.Go(func() { k.runJob(ctx, &p) })
		}
	}
}

// runJob runs a pod's command with the token of its service account, so the chart's Role is what permits it.
func (k *controlPlane) runJob(ctx context.Context, p *livePod) {
	var granted struct{ Status struct{ Token string } }
	if err := k.call("POST", "/api/v1/namespaces/default/serviceaccounts/"+p.Spec.ServiceAccountName+"/token", `{"spec": {}}`, &granted); err != nil {
		k.t.Error(err)
		return
	}
	account := must(os.MkdirTemp(k.dir, "account"))
	for name, text := range map[string]string{"token": granted.Status.Token, "namespace": "default", "ca.crt": string(must(os.ReadFile(k.dir + "/apiserver.crt")))} {
		k.file(filepath.Join(filepath.Base(account), name), text)
	}
	host, port, _ := net.SplitHostPort(k.address)
	c := exec.CommandContext(ctx, programs.Sealane(k.t), append(p.Spec.Containers[0].Args, "--service-account", account)...)
	c.Env = []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
	out, err := c.CombinedOutput()
	k.t.Logf("the job: %s", bytes.ReplaceAll(out, []byte("\n"), []byte("; ")))
	if ctx.Err() == nil {
		k.setStatus(p, fmt.Sprintf(`{"phase": %q}`, map[bool]string{true: "Succeeded", false: "Failed"}[err == nil]))
	}
}

func (k *controlPlane) helm(args ...string) *exec.Cmd {
	c := exec.CommandContext(k.t.Context(), programs.Find(k.t, "helm"), args...)
	c.Env = []string{"KUBECONFIG=" + k.dir + "/config", "HOME=" + k.dir}
	return c
}
