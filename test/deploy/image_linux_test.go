package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/realnode"
)

// buildah keeps images and containers in a test's directory. With chroot isolation it needs no container runtime.
type buildah struct {
	t   *testing.T
	dir string
}

func (b buildah) command(args ...string) *exec.Cmd {
	storage := []string{"--root", b.dir + "/images", "--runroot", b.dir + "/run", "--storage-driver", "vfs"}
	c := exec.Command("buildah", append(storage, args...)...)
	c.Env = append(os.Environ(), "BUILDAH_ISOLATION=chroot", "TMPDIR="+b.dir)
	return c
}

func (b buildah) run(args ...string) string {
	b.t.Helper()
	return strings.TrimSpace(output(b.t, b.command(args...)))
}

// build builds the Dockerfile without a registry. The cached Debian and this machine's Go stand in for the base image.
func (b buildah) build() {
	const dockerfile = root + "/deploy/Dockerfile"
	base := regexp.MustCompile(`golang:\S+`).Find(must(os.ReadFile(dockerfile)))
	output(b.t, commandIn(root, "go", "mod", "download"))
	settings := strings.Split(output(b.t, exec.Command("go", "env", "GOROOT", "GOMODCACHE", "GOCACHE", "GOFLAGS")), "\n")
	standIn := b.run("from", "scratch")
	b.run("add", standIn, root+"/bin/programs/.debian", "/")
	b.run("config", "--env", "PATH=/usr/local/go/bin:/usr/bin", "--env", "GOMODCACHE=/modules", "--env", "GOCACHE=/cache",
		"--env", "GOFLAGS="+settings[3], "--env", "GOPROXY=off", standIn)
	b.run("commit", "--rm", standIn, string(base))
	b.run("build", "--pull-never", "-v", settings[0]+":/usr/local/go:ro", "-v", settings[1]+":/modules:ro",
		"-v", settings[2]+":/cache", "-f", dockerfile, "-t", "sealane", must(filepath.Abs(root)))
}

// TestImage runs the services of the Compose file from the image, each in its own network namespace.
func TestImage(t *testing.T) {
	needRoot(t, "building the image and running three nodes from it", "ip", "buildah")
	b := buildah{t, t.TempDir()}
	output(t, exec.Command("chmod", "o+x", b.dir, filepath.Dir(b.dir))) // the image's user passes through them
	b.build()
	var image struct {
		OCIv1 struct{ Config struct{ Entrypoint []string } }
	}
	check(t, json.Unmarshal([]byte(b.run("inspect", "--type=image", "sealane")), &image))
	h := newHosts(t, "network")
	services := composeServices(t)
	containers := map[string]string{}
	for name := range services {
		containers[name] = b.run("from", "--pull-never", "--dns=none", "--add-host=n1:10.77.0.1", "--add-host=n2:10.77.0.2",
			"--add-host=n3:10.77.0.3", "sealane")
	}
	inside := func(host, container string, flags, args []string) *exec.Cmd {
		c := b.command(slices.Concat([]string{"run"}, flags, []string{container, "--"}, image.OCIv1.Config.Entrypoint, args)...)
		entered := exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.name + "-" + host}, c.Args...)...)
		entered.Env = c.Env
		return entered
	}

	// The image's own directory serves as the volume, so the nodes depend on its owner as they do in Docker.
	setup := containers["setup"]
	output(t, inside("n1", setup, nil, services["setup"].Command))
	credentials := "--volume=" + b.run("mount", setup) + "/etc/sealane:/etc/sealane:ro"
	for _, host := range hostNames {
		flags := []string{credentials}
		for name, value := range services[host].Environment {
			if !strings.HasPrefix(value, "localhost:") { // no ports are published
				flags = append(flags, fmt.Sprintf("--env=%s=%s", name, value))
			}
		}
		realnode.Background(t, inside(host, containers[host], flags, services[host].Command))
	}
	h.deliver(func(args string) *exec.Cmd {
		const caller = " --addr n2:7450 --tls-ca /etc/sealane/ca.pem" +
			" --tls-cert /etc/sealane/client.pem --tls-key /etc/sealane/client.key"
		return inside("n1", setup, nil, strings.Fields(args+caller))
	})
}
