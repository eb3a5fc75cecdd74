package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const claimsPath = "/api/v1/namespaces/default/persistentvolumeclaims"

// shell runs commands as an operator would type them, from the repository's root.
func (k *controlPlane) shell(script string) string {
	k.t.Helper()
	helm := k.helm()
	c := exec.CommandContext(k.t.Context(), "sh", "-ec", script)
	c.Dir = root
	c.Env = append(helm.Env, "PATH="+k.bin+":"+filepath.Dir(helm.Path))
	return output(k.t, c)
}

// bindClaims plays the storage driver, because only a bound claim can grow.
func (k *controlPlane) bindClaims(pods int) {
	for i := range pods {
		path := fmt.Sprint(claimsPath, "/data-sealane-", i, "/status")
		check(k.t, k.call("PATCH", path, `{"status": {"phase": "Bound"}}`, nil))
	}
}

func (k *controlPlane) wantClaims(want string) {
	k.t.Helper()
	if got := k.shell("kubectl get pvc -o jsonpath='{..spec.resources.requests.storage}'"); got != want {
		k.t.Errorf("the claims ask for %s, want %s", got, want)
	}
}

func (k *controlPlane) podIDs() (ids []string) {
	for _, p := range must(k.pods("sealane")) {
		ids = append(ids, p.Metadata.UID)
	}
	return ids
}

func (k *controlPlane) refusedUpgrade(values, want string) string {
	k.t.Helper()
	out, err := k.upgrade(values).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		k.t.Fatalf("%s: want an error with %q: %v: %s", values, want, err, out)
	}
	return string(out)
}

// enlargesTheVolumes follows the manual's steps, and then those that the chart prints.
func (k *controlPlane) enlargesTheVolumes() {
	t := k.t
	const class = `{"metadata": {"name": "elastic"}, "provisioner": "example.com/none", "allowVolumeExpansion": true}`
	check(t, k.call("POST", "/apis/storage.k8s.io/v1/storageclasses", class, nil))
	output(t, k.helm("install", "sealane", chart, "--set", "image=v1,join=true,storage.className=elastic"))
	k.bindClaims(3)
	pods := k.podIDs()

	page := must(os.ReadFile(root + "/docs/operating/deploy.md"))
	steps := regexp.MustCompile("(?s)### Enlarging the volumes.*?```sh\n(.*?)```").FindSubmatch(page)
	k.shell(strings.ReplaceAll(string(steps[1]), "-n apps", "-n default"))
	k.wantClaims("200Gi 200Gi 200Gi")

	k.refusedUpgrade("storage.size=200G", "storage.size must be 200Gi or more")
	k.refusedUpgrade("storage.className=other", `storage.className must stay "elastic"`)
	advice := k.refusedUpgrade("storage.size=1.1Ti", "to raise storage.size from 200Gi to 1.1Ti")
	k.shell(strings.Join(regexp.MustCompile(`kubectl .*`).FindAllString(advice, -1), "\n"))
	output(t, k.upgrade("storage.size=1.1Ti"))
	if now := k.podIDs(); !slices.Equal(now, pods) {
		t.Errorf("the pods %v were replaced by %v", pods, now)
	}

	// Kubernetes has rewritten the size, which is no change. The new StatefulSet rolls the old pods, and adds one.
	output(t, k.upgrade("image=v2,replicas=4"))
	k.awaitNodes("v2+ v2+ v2+ v2+")
	k.wantClaims(strings.TrimSpace(strings.Repeat("1209462790553600m ", 4)))

	// The manual's way to another size or class, which applies to the volumes that are replaced afterwards.
	k.shell("kubectl delete statefulset sealane --cascade=orphan")
	output(t, k.upgrade("storage.size=1024Mi,storage.className=other"))
	output(t, k.upgrade("replicas=5"))
	k.wantClaims(strings.Repeat("1209462790553600m ", 4) + "1Gi")
}
