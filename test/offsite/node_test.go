package offsite

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testcheck"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestMain(m *testing.M) {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "RCLONE_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	programs.PrepareForCheck(programs.Node)
	m.Run()
}

var must = testcheck.NoError

func (s *store) command(env []string, args ...string) *exec.Cmd {
	cmd := realnode.Command(s.t, args...)
	cmd.Env = slices.Concat(cmd.Env, s.env, env)
	return cmd
}

// run runs a command that must succeed.
func (s *store) run(args ...string) string {
	s.t.Helper()
	out, err := s.command(nil, args...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

// refused runs a command that must fail, with an output that matches want and shows no secret.
func (s *store) refused(want string, env []string, args ...string) {
	s.t.Helper()
	out, err := s.command(env, args...).CombinedOutput()
	if err == nil || !regexp.MustCompile(want).Match(out) || bytes.Contains(out, []byte(secretKey)) {
		s.t.Errorf("%v with %v: %v, want %q:\n%s", args, env, err, want, out)
	}
}

// list returns the backups of one status, oldest first.
func (s *store) list(location string, status backup.Status) []backup.Listed {
	s.t.Helper()
	var out struct{ Backups []backup.Listed }
	must(s.t, json.Unmarshal([]byte(s.run("backup", "list", location, "--output", "json")), &out))
	return slices.DeleteFunc(out.Backups, func(b backup.Listed) bool { return b.Status != status })
}

// attach gives a node access to the store, and requires that it never logs the secret key.
func (s *store) attach(n *realnode.Node) *realnode.Node {
	n.Env = slices.Clone(s.env)
	s.t.Cleanup(func() {
		if strings.Contains(n.AllOutput(), secretKey) {
			s.t.Errorf("%s has logged the secret key", n.ID)
		}
	})
	return n
}

// newNode returns a single node with a cluster key outside its data directory, as scheduled backups require.
func (s *store) newNode() *realnode.Node {
	keys, err := secret.EnsureKeyFile(s.t.TempDir())
	must(s.t, err)
	return s.attach(realnode.New(s.t, "--cluster-key", keys))
}

func (s *store) startNode(flags ...string) *realnode.Node {
	n := s.newNode()
	n.Start(flags...)
	return n
}

// filledEntries of half a MiB that does not compress make a shard that is uploaded in two parts.
const filledEntries = 20

func fill(t *testing.T, n *realnode.Node) {
	streams := n.Dial(client.Options{RetryFor: testwait.Limit, Static: true}).Streams()
	_, err := streams.ApplyStream(t.Context(), &sealanev1.ApplyStreamRequest{Name: "events", Stream: &sealanev1.Stream{}})
	must(t, err)
	random, payload := rand.NewChaCha8([32]byte{}), make([]byte, 512<<10)
	for range filledEntries {
		_, _ = random.Read(payload) // never fails
		_, err := streams.Publish(t.Context(), &sealanev1.PublishRequest{Stream: "events", Payload: payload})
		must(t, err)
	}
}

// checkRestore restores a filled node's backup, and starts a node on it.
func (s *store) checkRestore(location string, flags ...string) *realnode.Node {
	s.t.Helper()
	n := s.attach(realnode.New(s.t))
	n.ID = "restored"
	s.run("backup", "restore", location, "--data-dir", n.Dir, "--node-id", n.ID)
	n.Start(flags...)
	if length := n.Metrics()["sealane_stream_length"]; length != filledEntries {
		s.t.Errorf("the restored stream has %v entries, want %d", length, filledEntries)
	}
	return n
}
