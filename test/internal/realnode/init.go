package realnode

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/testwait"
)

// Site is a cluster that was set up with `sealane init`, and so has TLS, authentication and a cluster key.
type Site struct {
	Nodes Cluster
	CA    string // the file that clients trust

	t    testing.TB
	home string // has the nodes' directories and the administrator's context
}

// InitCluster sets up and starts nodes by the manual's commands, and waits until the cluster is healthy. The nodes have
// the default settings, except that they may deliver to loopback. The flags are for the first node's init.
func InitCluster(t testing.TB, size int, flags ...string) *Site {
	t.Helper()
	s := &Site{t: t, home: t.TempDir()}
	s.CA = filepath.Join(s.home, "n1/credentials/ca.pem")
	s.add("n1", "", append([]string{"--context", "test"}, flags...))
	for i := 2; i <= size; i++ {
		id := fmt.Sprint("n", i)
		s.add(id, s.CLI("cluster", "invite", id), []string{"--token-file", "-"})
	}
	s.CLI("context", "add", "test", "--addr", s.Nodes.addresses())
	healthy := regexp.MustCompile(`\bhealthy\b`)
	testwait.NoError(t, "a healthy cluster", func() error {
		status, _ := s.Command("cluster", "status").CombinedOutput() // the output says why it failed
		if !healthy.Match(status) {
			return errors.New(string(status))
		}
		return nil
	})
	return s
}

func (s *Site) add(id, invitation string, flags []string) {
	s.t.Helper()
	n := newNode(s.t, id, nil)
	n.Dir = filepath.Join(s.home, id, "data")
	n.Config = filepath.Join(s.home, id, "sealane.yaml")
	n.Flags = nil
	setUp := s.Command(append([]string{
		"init", "--advertise", "127.0.0.1", "--dir", id, "--set", "allow-loopback-destinations=true",
		"--set", "grpc-addr=" + n.GRPC, "--set", "http-addr=" + n.HTTP, "--set", "peer-addr=" + n.Peer,
	}, flags...)...)
	setUp.Stdin = strings.NewReader(invitation)
	Run(s.t, setUp)
	n.Start()
	s.Nodes = append(s.Nodes, n)
}

// Command prepares a command of the administrator.
func (s *Site) Command(args ...string) *exec.Cmd {
	cmd := Command(s.t, args...)
	cmd.Dir = s.home
	cmd.Env = append(cmd.Env, "XDG_CONFIG_HOME="+s.home)
	return cmd
}

// CLI runs a command of the administrator, which must succeed, and returns its standard output.
func (s *Site) CLI(args ...string) string {
	s.t.Helper()
	return Run(s.t, s.Command(args...))
}
