package realnode

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testwait"
)

// SettingsFile is the file that init writes into a node's directory.
const SettingsFile = "sealane.yaml"

// Site is a cluster that was set up with `sealane init`, and so has TLS, authentication and a cluster key.
type Site struct {
	Nodes  Cluster
	CA     string // the file that clients trust
	Home   string // has a directory for each node, and the administrator's context
	Binary string // runs the administrator's commands

	t testing.TB
}

// NewSite returns a site without nodes.
func NewSite(t testing.TB) *Site {
	t.Helper()
	home := t.TempDir()
	return &Site{CA: filepath.Join(home, "n1/credentials/ca.pem"), Home: home, Binary: programs.Sealane(t), t: t}
}

// InitCluster sets up and starts nodes by the manual's commands, and waits until the cluster is healthy. The nodes have
// the default settings, except that they may deliver to loopback. The flags are for the first node's init.
func InitCluster(t testing.TB, size int, flags ...string) *Site {
	t.Helper()
	s := NewSite(t)
	flags = append([]string{"--context", "test"}, flags...)
	for range size {
		n := s.Add(s.Binary)
		s.Init(n, append(flags, "--set", "allow-loopback-destinations=true")...)
		n.Start()
		flags = nil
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

// Add prepares the next node, which runs a binary. It can start once Init or the test has written its Config.
func (s *Site) Add(binary string) *Node {
	s.t.Helper()
	n := newNode(s.t, fmt.Sprint("n", len(s.Nodes)+1), nil)
	n.Binary = binary
	n.Dir = filepath.Join(s.Home, n.ID, "data")
	n.Config = filepath.Join(s.Home, n.ID, SettingsFile)
	n.Flags = nil
	s.Nodes = append(s.Nodes, n)
	return n
}

// Init runs `init` with a node's binary, and returns its standard output. Every node but the first is invited for that.
func (s *Site) Init(n *Node, flags ...string) string {
	s.t.Helper()
	cmd := s.CommandOf(n.Binary, append([]string{
		"init", "--advertise", "127.0.0.1", "--dir", filepath.Dir(n.Config),
		"--set", "grpc-addr=" + n.GRPC, "--set", "http-addr=" + n.HTTP, "--set", "peer-addr=" + n.Peer,
	}, flags...)...)
	if n != s.Nodes[0] {
		cmd.Args = append(cmd.Args, "--token-file", "-")
		cmd.Stdin = strings.NewReader(s.CLI("cluster", "invite", n.ID))
	}
	return Run(s.t, cmd)
}

// Command prepares a command of the administrator.
func (s *Site) Command(args ...string) *exec.Cmd { return s.CommandOf(s.Binary, args...) }

// CommandOf is Command with another binary than the site's.
func (s *Site) CommandOf(binary string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), binary, args...)
	cmd.Dir = s.Home
	cmd.Env = append(Environment(), "HOME="+s.Home, "XDG_CONFIG_HOME="+filepath.Join(s.Home, ".config"))
	return cmd
}

// CLI runs a command of the administrator, which must succeed, and returns its standard output.
func (s *Site) CLI(args ...string) string {
	s.t.Helper()
	return Run(s.t, s.Command(args...))
}
