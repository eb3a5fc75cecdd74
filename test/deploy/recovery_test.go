package deploy

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// recoveryCommands returns the arguments of the commands that begin with a prefix under "Recovery in containers".
func recoveryCommands(t *testing.T, prefix string) (all [][]string) {
	_, section, _ := strings.Cut(string(must(os.ReadFile(root+"/docs/operating/deploy.md"))), "## Recovery in containers")
	for line := range strings.Lines(section) {
		if args, ok := strings.CutPrefix(line, prefix); ok {
			args, _, _ = strings.Cut(args, "#")
			all = append(all, strings.Fields(args))
		}
	}
	if len(all) == 0 {
		t.Fatalf("the manual has no command %q", prefix)
	}
	return all
}

var archiveIsCurrent = regexp.MustCompile(`"age": *"0s"[^}]*"continuous": *true|"continuous": *true[^}]*"age": *"0s"`)

func (s *site) awaitArchive(host string) {
	since := time.Now() // the nodes tell each other their lag once a second
	testwait.Until(s.t, "the archive has everything", func() bool {
		_, text := s.call(host+":7451", "cluster", "GET", "/v1/cluster", "")
		return time.Since(since) > 2*time.Second && archiveIsCurrent.MatchString(text)
	})
}

// makeAMistake pauses the destination d with the operation oops, creates the stream later, and kills all nodes.
func (s *site) makeAMistake(host string) {
	s.deliver(host, host)
	s.awaitArchive(host)
	s.awaitOK(host+":7451", "admin", "POST", "/v1/operations",
		`{"operation_id": "oops", "reason": "test", "pause_lane": {"destination": "d"}}`)
	s.awaitOK(host+":7451", "admin", "PUT", "/v1/streams/later", `{}`)
	s.awaitArchive(host)
	s.killAll()
}

// finishRecovery runs the manual's last commands, and checks that only the mistake of makeAMistake stays undone.
func (s *site) finishRecovery(host string) {
	s.awaitOK(host+":7451", "cluster", "GET", "/v1/cluster/undone-changes", "")
	var printed string
	for _, args := range recoveryCommands(s.t, "sealane ") {
		printed += output(s.t, realnode.Command(s.t, append(args, "--addr", s.addresses[host+":7450"],
			"--tls-ca", s.dir+"/etc/ca.pem", "--api-key", s.dir+"/etc/keys/cluster")...))
	}
	if !regexp.MustCompile(`LEFT_OUT.*pause.*destination d.*\n.*WAITING.*later`).MatchString(printed) {
		s.t.Errorf("the commands printed:\n%s", printed)
	}
	s.awaitOK(host+":7451", "admin", "GET", "/v1/streams/later", "")
	s.deliver(host, host)
}

func TestComposeRecoversFromAMistake(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	services := composeServices(t)
	s := newSite(t, services["setup"].Command, "n1", "n2", "n3")
	envOf := func(host string) (env []string) {
		for name, value := range services[host].Environment {
			env = append(env, name+"="+value)
		}
		return env
	}
	for _, host := range []string{"n1", "n2", "n3"} {
		for _, published := range services[host].Ports {
			parts := strings.Split(published, ":")
			s.addresses["localhost:"+parts[1]] = s.addresses[host+":"+parts[2]]
		}
		services[host].Environment["SEALANE_ALLOW_DESTINATIONS"] = "default=127.0.0.1"
		services[host].Environment["SEALANE_BACKUP_TO"] = s.dir + "/backups"
		s.start(host, services[host].Command, envOf(host))
	}
	s.makeAMistake("n1")

	args := strings.Join(recoveryCommands(t, "docker compose run --rm n1 ")[2], " ")
	args = strings.NewReplacer("s3://acme-backups/sealane", s.dir+"/backups", " ID", " oops").Replace(args)
	restore := realnode.Command(t, s.localize("n1", strings.Fields(args))...)
	restore.Env = append(restore.Env, s.localize("n1", envOf("n1"))...)
	output(t, restore)
	for _, host := range []string{"n1", "n2", "n3"} {
		env := services[host].Environment
		env["SEALANE_DATA_DIR"] = "/var/lib/sealane/restored"
		env["SEALANE_JOIN"] = "n1:7452"
		delete(env, "SEALANE_INITIAL_CLUSTER")
		s.start(host, services[host].Command, envOf(host))
	}
	s.finishRecovery("n2")
}

func TestChartRecoversFromAMistake(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	pod := func(i int) string { return fmt.Sprintf("sealane-%d.sealane-peers.apps.svc", i) }
	s := newSite(t, []string{"certs", "dev", "/etc/sealane", "--host", "sealane.apps.svc,*.sealane-peers.apps.svc"},
		pod(0), pod(1), pod(2), "sealane.apps.svc")
	argsOf := func(c container, i int) []string {
		mounted := strings.NewReplacer("$(POD_NAME)", fmt.Sprint("sealane-", i), "/backups/", s.dir+"/backups/")
		return strings.Split(mounted.Replace(strings.Join(c.Args, "\n")), "\n")
	}
	// Helm waits for ready pods, so they must become ready while the changes wait.
	startPods := func(values string) {
		containers, _ := render(t, "statefulset.yaml", values)
		for i := range 3 {
			s.start(pod(i), argsOf(containers[0], i), nil)
		}
		for i := range 3 {
			ready := containers[0].Readiness.Get
			s.awaitOK(pod(i)+":"+ready.Port, "", "GET", ready.Path, "")
		}
	}
	const archived = "backup: {to: /backups/a, claim: nfs}\n"
	startPods(archived)
	s.makeAMistake(pod(0))

	const restored = archived + "join: true\ndataDir: restored\n"
	job, _ := render(t, "recover.yaml",
		restored+"recover: {pod: sealane-1, backupClaim: nfs, backupPath: a, beforeOperation: oops}")
	output(t, realnode.Command(t, s.localize(pod(1), argsOf(job[0], 1))...))
	var files struct{ Data map[string]string }
	check(t, yaml.Unmarshal([]byte(manifest(t, "join.yaml", restored)), &files))
	for name, text := range files.Data {
		s.write("etc-join/"+name, s.localize("", []string{text})[0])
	}
	startPods(restored)
	s.finishRecovery(pod(0))
}
