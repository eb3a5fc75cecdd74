package compat

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/testwait"
	"github.com/sealane/sealane/test/internal/realnode"
)

// withInit returns the releases that have `sealane init`.
func withInit(list []release) []release {
	return slices.DeleteFunc(slices.Clone(list), func(r release) bool { return !r.version.Has(rules.MemberKeys) })
}

// TestClusterFromInit takes a cluster that the release has set up to the current binary, back and forward again. Each
// build also sets up a node with the other's invitation.
func TestClusterFromInit(t *testing.T) {
	forEach(t, withInit(builtReleases()), func(t *testing.T, r release) {
		released, current := r.binary(t), currentBinary(t)
		c := startInitCluster(t, released, 2)
		c.add(current, "--hold-upgrade")
		roll := func(p program, flags ...string) {
			for _, id := range c.ids {
				c.awaitHealthy(r.version)
				must(t, c.processes[id].Terminate(step(t)))
				c.start(id, p, flags...)
			}
		}
		roll(current, "--hold-upgrade")
		c.add(released)
		roll(released)
		roll(current)
		c.awaitHealthy(rules.Newest)
	})
}

// initCluster is real nodes that were set up with `init` and `invite`, as the README says.
type initCluster struct {
	t         *testing.T
	cli       program
	dir       string // has a directory for each node, and the context of the CLI
	apiKey    string // of the administrator
	ids       []string
	processes map[string]*realnode.Process
}

func startInitCluster(t *testing.T, p program, size int) *initCluster {
	c := &initCluster{t: t, cli: p, dir: t.TempDir(), processes: map[string]*realnode.Process{}}
	var result struct {
		APIKey string `json:"api_key"`
	}
	out := c.setUp("n1", p, "", "--set", fmt.Sprint("shards=", shards), "--output", "json")
	must(t, json.Unmarshal([]byte(out), &result))
	c.apiKey = result.APIKey
	c.start("n1", p)
	for len(c.ids) < size {
		c.add(p)
	}
	return c
}

func (c *initCluster) command(p program, args ...string) *exec.Cmd {
	cmd := exec.Command(string(p), args...)
	cmd.Env = append(realnode.Environment(), "HOME="+c.dir, "XDG_CONFIG_HOME="+filepath.Join(c.dir, ".config"))
	return cmd
}

// call runs the CLI as the administrator, against n1.
func (c *initCluster) call(args ...string) string {
	c.t.Helper()
	return realnode.Run(c.t, c.command(c.cli, args...))
}

// setUp runs `init`. The token is empty for the first node.
func (c *initCluster) setUp(id string, p program, token string, flags ...string) string {
	args := []string{"init", "--advertise", "127.0.0.1", "--dir", filepath.Join(c.dir, id)}
	for _, setting := range []string{"grpc-addr", "http-addr", "peer-addr"} {
		args = append(args, "--set", setting+"="+realnode.FreeAddress(c.t))
	}
	if token != "" {
		args = append(args, "--token-file", "-")
	}
	cmd := c.command(p, append(args, flags...)...)
	cmd.Stdin = strings.NewReader(token)
	c.ids = append(c.ids, id)
	return realnode.Run(c.t, cmd)
}

// add invites the next node, sets it up and starts it.
func (c *initCluster) add(p program, flags ...string) {
	id := fmt.Sprint("n", len(c.ids)+1)
	c.setUp(id, p, c.call("cluster", "invite", id))
	c.start(id, p, flags...)
}

func (c *initCluster) start(id string, p program, flags ...string) {
	c.t.Helper()
	args := []string{"serve", "--config", filepath.Join(c.dir, id, settingsFile)}
	c.processes[id] = realnode.Background(c.t, c.command(p, append(args, flags...)...))
	c.processes[id].Await(c.t, realnode.ReadyLine)
}

const settingsFile = "sealane.yaml"

func (c *initCluster) awaitHealthy(version rules.Version) {
	c.t.Helper()
	testwait.NoError(c.t, "a healthy cluster", func() error {
		out, err := c.command(c.cli, "cluster", "status", "--output", "json").Output()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		var status sealanev1.Cluster
		if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(out, &status); err != nil {
			return err
		}
		return checkHealthy(&status, len(c.ids), 3, version)
	})
}

// checkHealthy requires a healthy cluster in which every group has its voters.
func checkHealthy(c *sealanev1.Cluster, nodes, replicas int, version rules.Version) error {
	ok := c.GetHealth() == sealanev1.ClusterHealth_HEALTHY && len(c.GetNodes()) == nodes
	for _, g := range append(c.GetShards(), c.GetControlGroup()) {
		voters := 0
		for _, r := range g.GetReplicas() {
			if r.GetPlacement() == "VOTER" {
				voters++
			}
		}
		ok = ok && g.GetApplyVersion() == uint32(version) && voters >= replicas
	}
	if !ok || c.GetApplyVersion() != uint32(version) {
		return fmt.Errorf("want %d healthy nodes at version %d: %v", nodes, version, c)
	}
	return nil
}
