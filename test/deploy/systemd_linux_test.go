package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

const (
	install   = "apt-get install -y ./sealane_*.deb"
	mainPID   = "systemctl show --property=MainPID sealane"
	status    = "systemctl status --full sealane || true"
	isReady   = `systemctl show --property=StatusText sealane | grep -x StatusText=ready`
	mustFail  = "systemctl reset-failed; if systemctl restart sealane; then exit 1; fi; "
	dropInDir = "/etc/systemd/system/sealane.service.d"
)

// bootHosts boots three hosts that have the package of make dist, and these files, in /root.
func bootHosts(t *testing.T, files ...string) *hosts {
	packages := must(filepath.Glob(root + "/dist/sealane_*_linux_" + runtime.GOARCH + ".deb"))
	if len(packages) != 1 {
		t.Fatalf("dist has the packages %v; run make test-systemd", packages)
	}
	return newHosts(t, append([]string{"up", packages[0]}, files...)...)
}

func TestSystemd(t *testing.T) {
	needRoot(t, "the Debian package and its unit under systemd", "ip", "systemd-nspawn")
	t.Run("one node", func(t *testing.T) {
		h := bootHosts(t)
		h.expect("n1", install, "sealane init")
		h.run("n1", "systemctl enable --now sealane; "+isReady+"; sealane cluster status")
		h.expect("n1", "runuser -u sealane -- sealane cluster status; runuser -u nobody -- sealane cluster status 2>&1 || true",
			"OTHER_USER")
		h.isHardened()
		h.reloads()
		h.restartsAfterCrash()
		h.reportsFailures()
		h.advisesDropIns()
	})
	t.Run("init", unitInit)
	t.Run("founders", unitFounders)
	t.Run("upgrade", unitUpgrade)
}

func (h *hosts) isHardened() {
	report := h.run("n1", "systemd-analyze security sealane")
	score := regexp.MustCompile(`exposure level for sealane.service: ([\d.]+)`).FindStringSubmatch(report)
	if score == nil || must(strconv.ParseFloat(score[1], 64)) >= 2 {
		h.t.Fatalf("want an exposure below 2:\n%s", report)
	}
	h.t.Log(score[0])
}

func (h *hosts) reloads() {
	before := h.run("n1", mainPID)
	h.run("n1", "systemctl reload sealane")
	h.await("n1", "journalctl -u sealane | grep 'reloading on SIGHUP'")
	h.expect("n1", mainPID, before)
}

// restartsAfterCrash uses SIGQUIT, which ends a Go program as a panic does.
func (h *hosts) restartsAfterCrash() {
	h.run("n1", "systemctl kill --signal=QUIT sealane")
	h.await("n1", "systemctl show --property=NRestarts sealane | grep -x NRestarts=1 && "+isReady)
	h.expect("n1", "journalctl -u sealane", "SIGQUIT: quit", "code=killed, status=6/ABRT") // not code=dumped
}

func (h *hosts) reportsFailures() {
	h.expect("n1", "echo SEALANE_SHARDS=257 >/etc/sealane/environment; "+mustFail+"systemctl show sealane", "SubState=failed")
	h.await("n1", "("+status+") | grep 'shards must be from 1 to 256'")
	h.run("n1", "echo SEALANE_NODE_ID=other >/etc/sealane/environment; "+mustFail)
	h.await("n1", "("+status+") | grep 'Status: .*bound to node-id'")
}

// advisesDropIns writes the drop-in that each error names.
func (h *hosts) advisesDropIns() {
	for _, c := range []struct{ setting, path, dir string }{
		{"data-dir", "/srv/my data", "/srv/my data"},
		{"data-dir", "/home/ada/data", "/home/ada/data"},
		{"data-dir", "/var/tmp/data", "/var/tmp/data"},
		{"backup-to", "/mnt/backups", "/mnt/backups"},
		{"audit-log", "/var/log/sealane/audit.log", "/var/log/sealane"},
	} {
		variable := "SEALANE_" + strings.ToUpper(strings.ReplaceAll(c.setting, "-", "_"))
		h.run("n1", "systemctl stop sealane; rm -rf "+dropInDir+"; systemctl daemon-reload; "+
			"echo '"+variable+"="+c.path+"' >/etc/sealane/environment")
		h.expect("n1", mustFail+"systemctl show sealane", "SubState=failed", "StatusText="+c.setting+" is "+c.path)
		h.await("n1", "mkdir -p "+dropInDir+"; journalctl -o cat _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID sealane) | "+
			`sed -n '/\[Service\]/,$p' | tee `+dropInDir+"/override.conf | grep Paths=")
		h.expect("n1", "systemctl daemon-reload; "+mustFail+"systemctl show sealane", "SubState=failed") // no directory yet
		h.run("n1", "install -d -o sealane '"+c.dir+"'; systemctl start sealane; "+isReady)
		h.await("n1", "ls '"+c.dir+"' | grep .")
	}
}

// unitInit goes from the package to a signed delivery with only the commands of the manual.
func unitInit(t *testing.T) {
	h := bootHosts(t)
	for _, host := range hostNames {
		h.run(host, install)
		setUp := "sealane init --advertise " + host + " --set allow-private-destinations=true"
		token := ""
		if host != "n1" {
			setUp += " --token-file -"
			token = h.run("n1", "sealane cluster invite "+host)
		}
		c := h.script("on", host, setUp+"; systemctl enable --now sealane")
		c.Stdin = strings.NewReader(token)
		output(t, c)
		h.run(host, isReady)
	}
	h.deliver(func(args string) *exec.Cmd { return h.script("on", "n1", "sealane "+args) })
	h.expect("n2", "curl -s --cacert /var/lib/sealane/credentials/ca.pem -w %{http_code} https://n3:7451/v1/messages", "401")

	const audit = "/var/lib/sealane/audit.log"
	before := h.run("n1", mainPID)
	h.await("n1", "test -s "+audit)
	h.run("n1", "logrotate --force /etc/logrotate.d/sealane; test -s "+audit+".1")
	h.await("n1", "sealane cluster invite n4; test -s "+audit)
	h.expect("n1", mainPID, before)
}

// unitFounders starts the nodes of the manual's own authority one after another, from one shell.
func unitFounders(t *testing.T) {
	dir := t.TempDir()
	runOpenSSLRecipe(t, dir, "")
	h := bootHosts(t, dir+"/n1", dir+"/n2", dir+"/n3", dir+"/admin.key")
	for _, host := range hostNames {
		h.run(host, install+"; install -g sealane -m 640 "+host+"/* /etc/sealane/; "+
			"echo SEALANE_ALLOW_PRIVATE_DESTINATIONS=true >/etc/sealane/environment")
	}
	const start = "timeout 60 systemctl enable --now sealane; "
	h.expect("n1", start+status, "active (running)", `Status: "not ready: waiting for`, "missing=n")
	first := h.run("n1", "systemctl reload sealane; "+mainPID)
	h.run("n2", start)
	h.run("n3", start+isReady)
	h.await("n1", isReady)
	h.expect("n1", mainPID, first)
	cli := func(args string) *exec.Cmd {
		return h.script("on", "n1", "sealane "+args+" --addr n2:7450 --tls-ca n1/ca.pem --api-key admin.key")
	}
	h.deliver(cli)

	for _, host := range hostNames {
		h.run(host, "systemctl stop sealane")
	}
	h.expect("n2", start+status, "active (running)", `Status: "not ready: waiting for`)
	h.run("n3", start)
	h.await("n2", isReady)
}

// unitUpgrade installs the package over that of the last release, whose settings were edited.
func unitUpgrade(t *testing.T) {
	release := func(args ...string) string {
		return strings.TrimSpace(output(t, exec.Command(root+"/test/compat/release", args...)))
	}
	names := strings.Fields(release("names"))
	last := names[len(names)-1]
	source := release("source", last)
	if source == "" {
		t.Skip("SKIPPED: the upgrade from release " + last)
	}
	dir := t.TempDir()
	pack := commandIn(source, "bash", "-ec", `mkdir "$MANUAL"; cp "$BINARY" "$STAGE/sealane"; touch "$MANUAL"/sealane.{bash,zsh,fish}
		"$NFPM" package --config deploy/debian/nfpm.yaml --packager deb --target "$STAGE/released.deb"`)
	pack.Env = append(os.Environ(), "STAGE="+dir, "MANUAL="+dir+"/completions", "ARCH="+runtime.GOARCH, "DEB_VERSION="+last,
		"BINARY="+release("binary", last), "NFPM="+must(filepath.Abs(root+"/bin/tools/nfpm")))
	output(t, pack)
	h := bootHosts(t, dir+"/released.deb")
	h.run("n1", "apt-get install -y ./released.deb; echo 'shards: 2' >>/etc/sealane/sealane.yaml; systemctl enable --now sealane")
	h.await("n1", `echo '{name: kept, http: {url: "https://receiver.invalid"}}' | sealane destination apply -f -`)
	before := h.run("n1", mainPID)
	h.expect("n1", install+"; "+mainPID, "systemctl restart sealane", before)
	h.run("n1", "systemctl reload sealane")
	h.await("n1", "sealane destination get kept")
	h.run("n1", "systemctl restart sealane; "+isReady+"; sealane destination get kept; grep 'shards: 2' /etc/sealane/sealane.yaml")
}
