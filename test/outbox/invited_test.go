//go:build linux

package outbox

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testfile"
	"github.com/sealane/sealane/test/support/testwait"
)

// site is a cluster from init whose nodes relay the tables of fixtures.
type site struct {
	*realnode.Site
	t *testing.T
}

// newSite starts a first node that relays all namespaces of a table, and has the customer acme.
func newSite(t *testing.T, f *fixture) site {
	s := site{realnode.NewSite(t), t}
	s.grow(s.Binary, f, "--set", "outbox-namespace=*", "--set", "shards=1")
	s.CLI("namespace", "create", "acme", "--reason", "signed up")
	s.CLI("stream", "apply", "orders", "--namespace", "acme")
	return s
}

// grow sets up and starts one more node. It gets the database of f, unless that is nil, as the manual advises.
func (s site) grow(binary string, f *fixture, flags ...string) (n *realnode.Node, printed string) {
	n = s.Add(binary)
	printed = s.Init(n, flags...)
	if f != nil {
		f.attach(n)
	}
	n.Start()
	return n, printed
}

func (f *fixture) attach(n *realnode.Node) {
	n.Env = []string{"SEALANE_OUTBOX_DATABASE=" + f.url}
	n.Tee = &f.log
}

// ask sends the administrator's commands to a node. The context is named after the first node's host.
func (s site) ask(n *realnode.Node) { s.CLI("context", "add", "127.0.0.1", "--addr", n.GRPC) }

// findings returns a line for each finding.
func (s site) findings() (lines []string, err error) {
	out, _ := s.Command("cluster", "status", "--output", "json").Output() // an unhealthy cluster is no failure
	var status struct {
		Findings []struct {
			Kind, Cause string
			NextStep    string `json:"next_step"`
		}
	}
	err = json.Unmarshal(out, &status)
	for _, f := range status.Findings {
		lines = append(lines, fmt.Sprintf("%s: %s: %s", f.Kind, f.Cause, f.NextStep))
	}
	return lines, err
}

// await waits until there are findings that contain each text of present, and none that contains one of absent.
func (s site) await(present []string, absent ...string) {
	s.t.Helper()
	testwait.NoError(s.t, fmt.Sprintf("findings with %q and without %q", present, absent), func() error {
		lines, err := s.findings()
		all := strings.Join(lines, "\n")
		has := func(text string) bool { return strings.Contains(all, text) }
		lacks := func(text string) bool { return !has(text) }
		if slices.ContainsFunc(present, lacks) || slices.ContainsFunc(absent, has) {
			return fmt.Errorf("the findings are:\n%s", all)
		}
		return err
	})
}

func (s site) awaitNoFinding() {
	s.t.Helper()
	s.await(nil, ":")
}

// wantRelayed commits a row of the customer, and requires that it is published.
func (s site) wantRelayed(f *fixture, payload string) {
	s.t.Helper()
	f.commit(orderOf("acme", "k", payload))
	f.awaitPublished()
	if n := f.count("published_id IS NULL"); n != 0 {
		s.t.Errorf("%d rows were not published", n)
	}
}

func (f *fixture) databaseName() string { return f.text("SELECT current_database()::text") }

func TestInvitedNodesRelayWhenTheFirstHasStopped(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := newSite(t, f)
	second, printed := s.grow(s.Binary, f)
	contains(t, printed, fmt.Sprintf(`namespace "*", if you give it the database %q`, f.databaseName()))
	s.ask(second) // so the third node copies a copy
	third, _ := s.grow(s.Binary, f)
	s.awaitNoFinding()
	for _, n := range []*realnode.Node{second, third} {
		for _, name := range []string{realnode.SettingsFile, "credentials/outbox.json"} {
			if text := testfile.Read(t, filepath.Join(filepath.Dir(n.Config), name)); strings.Contains(string(text), password) {
				t.Errorf("%s of %s has the database password", name, n.ID)
			}
		}
	}

	// Only the third node is left to relay.
	second.Stop()
	second.Env = nil
	second.Start()
	s.awaitNoFinding()
	s.Nodes[0].Stop()
	s.wantRelayed(f, "paid")
	s.await([]string{"n1"}, "outbox_", "setting")
}

func TestOutboxOfOneNodeIsAFinding(t *testing.T) {
	t.Parallel()
	f, other := newFixture(t), newFixture(t)
	s := newSite(t, f)
	second, _ := s.grow(s.Binary, nil)
	third, _ := s.grow(s.Binary, nil)
	onlyFirst := fmt.Sprintf(`outbox_single_relay: only node n1 relays the namespace "*" of the database %q`, f.databaseName())
	s.await([]string{onlyFirst, "give another node that database"}, "setting", "copies", "voters")

	// The finding lasts while that node is down, when the rows do wait.
	s.ask(second)
	s.Nodes[0].Stop()
	s.await([]string{onlyFirst, "n1 cannot be reached"})
	s.Nodes[0].Start()
	s.await([]string{onlyFirst}, "n1 cannot be reached")

	// The copy does not hold for another database.
	third.Stop()
	other.attach(third)
	other.commit(orderOf("acme", "k", "not the shop's"))
	third.Start()
	s.await([]string{
		onlyFirst, `only node n3 relays the namespace "default"`, noRelay,
		fmt.Sprintf(`setting_ignored: on node n3, outbox-namespace "*" is ignored: it was copied for the database %q`, f.databaseName()),
	})
	if n := other.count("tries = 0 AND published_at IS NULL"); n != 1 {
		t.Error("the copied namespace was applied to another database")
	}

	// The same value holds for any database if it is the operator's.
	third.Stop()
	testfile.Write(t, third.Config, append(testfile.Read(t, third.Config), "outbox-namespace: '*'\n"...))
	third.Start()
	other.awaitPublished()
	s.await([]string{`only node n3 relays the namespace "*"`}, "setting_ignored")

	third.Stop()
	f.attach(third)
	third.Start()
	s.awaitNoFinding()
}

func TestRestoredNodeInheritsTheCopiedNamespace(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := newSite(t, f)
	invited := s.Add(s.Binary)
	s.Init(invited)
	s.Nodes[0].Stop()
	keys := t.TempDir()
	for _, name := range []string{realnode.SettingsFile, "credentials/cluster.keys", "credentials/outbox.json"} {
		check(t, os.Rename(filepath.Join(filepath.Dir(invited.Config), name), filepath.Join(keys, filepath.Base(name))))
	}
	restored := site{realnode.NewSite(t), t}
	n, _ := restored.grow(s.Binary, f, "--keys", keys, "--set", "shards=1")
	n.Await(t, "namespace=*")
}

// The last release knows nothing of the copy, and reports no outbox.
func TestInvitedNodeOfTheLastRelease(t *testing.T) {
	t.Parallel()
	released := releasedBinary(t)
	f := newFixture(t)
	s := site{realnode.NewSite(t), t}
	first, _ := s.grow(released, f, "--set", "outbox-namespace=*", "--set", "shards=1", "--set", "hold-upgrade=true")
	first.Stop()
	first.Binary = s.Binary
	first.Start()
	second, _ := s.grow(s.Binary, nil)
	s.await([]string{"outbox_single_relay"})

	third, _ := s.grow(released, nil)
	s.await(nil, "outbox_single_relay", "setting", "copies", "voters")
	second.Stop()
	second.Binary = released
	second.Start()
	s.ask(third)
	s.awaitNoFinding()
}
