package deploy

import (
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testscale"
)

// The unit's command starts a cluster from the packaged settings, once their example lines are enabled.
func TestSystemdSettings(t *testing.T) {
	hosts := []string{"n1.example.com", "n2.example.com", "n3.example.com"}
	s := newSite(t, []string{"certs", "dev", "/etc/sealane", "--host", strings.Join(hosts, ",")}, hosts...)
	unit := string(must(os.ReadFile(root + "/deploy/debian/sealane.service")))
	command := regexp.MustCompile(`ExecStart=/usr/bin/sealane (.*)`).FindStringSubmatch(unit)[1]
	settings := regexp.MustCompile(`(?m)^#\b`).ReplaceAllString(string(must(os.ReadFile(root+"/deploy/debian/sealane.yaml"))), "")
	for _, host := range hosts {
		own := strings.NewReplacer("id: n1", "id: "+host[:2], "addr: n1", "addr: "+host[:2]).Replace(settings)
		testfile.Write(t, s.dir+"/etc/sealane.yaml", s.localize(host, []string{own})[0])
		s.start(host, strings.Fields(command), []string{"SEALANE_ALLOW_LOOPBACK_DESTINATIONS=true"})
		s.awaitOK(host+":7451", "", "GET", "/healthz", "")
	}
	s.deliver(hosts[0], hosts[2])
}

// dpkg stops an upgrade with a question if an operator has edited one of these files and the package changes it too.
func TestConfigurationFilesAreAsReleased(t *testing.T) {
	for name, released := range map[string]string{
		"sealane.yaml": "36763b15d3d31e02d7a2203badced769a65ca0b340db21b7bfd532651eb68919",
		"logrotate":    "79abeb80832e48008d9a49a2be757d85c43000bcf0c846c3258b86e08abb3d22",
	} {
		if sum := sha256.Sum256(testfile.Read(t, root+"/deploy/debian/"+name)); hex.EncodeToString(sum[:]) != released {
			t.Errorf("deploy/debian/%s differs from the released file, which makes an unattended upgrade fail", name)
		}
	}
}

func commandIn(dir, name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Dir = dir
	return c
}

// checkInstalled runs a binary outside the checkout.
func checkInstalled(t *testing.T, path, version string) {
	if got := output(t, commandIn(t.TempDir(), path, "--version")); !strings.HasPrefix(got, "sealane "+version+" ") {
		t.Errorf("--version: %q, want %s", got, version)
	}
	output(t, commandIn(t.TempDir(), path, "demo")) // it fails if its audit does
}

// TestPackages needs what make dist has built from this checkout. make test-dist runs both.
func TestPackages(t *testing.T) {
	testscale.OnlyFull(t, "it runs the demo from each package")
	if runtime.GOOS != "linux" {
		t.Skip("the packages are tested on Linux")
	}
	version := runVersion(t, root)
	dist, name := must(filepath.Abs(root+"/dist")), "sealane_"+version+"_linux_"+runtime.GOARCH
	output(t, commandIn(dist, "sha256sum", "--check", "SHA256SUMS"))
	t.Run("archive", func(t *testing.T) {
		dir := t.TempDir()
		output(t, commandIn(dist, "tar", "-C", dir, "-xzf", name+".tar.gz"))
		path := filepath.Join(dir, name, "sealane")
		file := must(elf.Open(path))
		defer file.Close()
		if file.Section(".interp") != nil {
			t.Error("the binary is not static")
		}
		checkInstalled(t, path, version)
		checkLinks(t, filepath.Dir(path))
	})
	t.Run("deb", func(t *testing.T) {
		dir := t.TempDir()
		output(t, commandIn(dist, programs.Find(t, "dpkg-deb"), "--extract", name+".deb", dir))
		output(t, commandIn(dir, "bash", "-ec", "test -s usr/lib/systemd/system/sealane.service; test -s etc/sealane/sealane.yaml; "+
			". usr/share/bash-completion/completions/sealane; complete -p sealane"))
		checkInstalled(t, dir+"/usr/bin/sealane", version)
		checkLinks(t, dir+"/usr/share/doc/sealane")
	})
	t.Run("versions", func(t *testing.T) {
		for want, command := range map[string]string{
			runVersion(t, root, "debian", version):                   "dpkg-deb --field " + name + ".deb Version",
			`"version": "` + version + `"`:                           "tar -xOzf sealane-*.tgz package/package.json",
			"\nversion: " + version + "\n":                           "tar -xOzf sealane_*_chart.tgz sealane/Chart.yaml",
			"-" + strings.Replace(version, "-dev.", ".dev", 1) + "-": "ls sealane-*.whl",
		} {
			if got := output(t, commandIn(dist, "bash", "-c", command)); !strings.Contains(got, want) {
				t.Errorf("%s: %s, want %q", command, got, want)
			}
		}
	})
	t.Run("go install", goInstall)
}

// goInstall fetches a tagged clone by a local git URL. Its own module cache keeps that tag out of the user's, from
// which it takes the dependencies.
func goInstall(t *testing.T) {
	const module, tag = "github.com/sealane/sealane", "v0.99.0"
	dir := t.TempDir()
	output(t, exec.Command("git", "clone", "--quiet", "--bare", root, dir+"/repo"))
	output(t, commandIn(dir+"/repo", "git", "tag", tag))
	settings := strings.Fields(output(t, exec.Command("go", "env", "GOMODCACHE", "GOPROXY")))
	install := commandIn(dir, "go", "install", "-modcacherw", "-trimpath", module+"/cmd/sealane@"+tag)
	install.Env = append(os.Environ(), "GOBIN="+dir, "GOMODCACHE="+dir+"/modules", "GOPRIVATE="+module, "GONOPROXY="+module,
		"GOPROXY=file://"+settings[0]+"/cache/download,"+settings[1], "GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://"+dir+"/repo.insteadOf", "GIT_CONFIG_VALUE_0=https://"+module)
	output(t, install)
	checkInstalled(t, dir+"/sealane", tag)
}
