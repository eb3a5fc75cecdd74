package compat

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/robustness"
)

var recording = flag.Bool("record", false, "let TestFreshData replace the archives in testdata")

// The forms in which a release leaves its data. Each is one archive in testdata.
const (
	stopped  = "stopped"
	killed   = "killed" // with a log tail
	backedUp = "backup"
	archived = "archive" // a backup of the empty cluster, and all else in the rounds of the log archive
)

func (r release) forms() []string {
	if r.version.Has(rules.LogArchive) {
		return []string{stopped, killed, backedUp, archived}
	}
	return []string{stopped, killed, backedUp}
}

func newFixture(t *testing.T, r release, form string) *fixture {
	return &fixture{
		IDs: map[string]string{}, WebhookIDs: map[string]string{},
		version: r.version, backup: form == backedUp || form == archived, archive: form == archived, dir: t.TempDir(),
	}
}

// nodeID names the one node of every fixture.
const nodeID = "n1"

// writeFixture has the released binary write a fixture, and then read a copy of it.
func writeFixture(t *testing.T, r release, form string) *fixture {
	f := newFixture(t, r, form)
	s := session{fixture: f, t: t, program: r.binary(t), receiver: newReceiver(t)}
	f.Receiver = s.receiver.Address()
	if r.version.Has(rules.Streams) {
		s.kafka, f.Kafka = startKafka(t, f.path("kafka"), "")
	}
	s.program.run(t, "secret", "new-key", f.path("cluster.keys"))
	s.writeData(form)
	f.Contents = s.readCopy()
	f.Written = time.Now().UTC()
	if s.kafka != nil {
		s.kafka.Close() // which saves its state
	}
	if *recording {
		pack(t, r.testdata(form+".zip"), f.dir, f)
	}
	return f
}

func (s session) newReleasedNode(flags ...string) (*robustness.Cluster, *robustness.Member) {
	flags = append(flags, "--cluster-key", s.path("cluster.keys"), "--drain-timeout", "100ms")
	return newSingleNode(s.t, s.program, flags...)
}

func (s session) writeData(form string) {
	var flags []string
	if s.archive {
		flags = []string{"--backup-to", s.path("data"), "--backup-continuous"}
	}
	c, node := s.newReleasedNode(flags...)
	must(s.t, c.Start(step(s.t)))
	s = s.at(node.Site.GRPC)
	if s.archive {
		s.await("the archive's base", true, func() (any, error) {
			r, err := s.client.Cluster().GetCluster(s.t.Context(), &sealanev1.GetClusterRequest{})
			point := r.GetCluster().GetRecoveryPoint()
			return point.GetContinuous() && point.GetAge() != nil, err
		})
	}
	s.write()
	switch form {
	case archived:
		must(s.t, c.Terminate(step(s.t), node)) // which writes a last round
		return
	case backedUp:
		s.cli("backup", "create", s.path("data"))
		must(s.t, c.Kill(node))
		return
	case stopped:
		must(s.t, c.Terminate(step(s.t), node))
	case killed:
		must(s.t, c.Kill(node))
		groups := s.program.verify(s.t, node.Dir).Groups
		if !slices.ContainsFunc(groups, func(g offline.VerifyGroup) bool { return g.LastIndex > g.DurableApplied }) {
			s.t.Fatalf("no group has a log tail: %+v", groups)
		}
	}
	must(s.t, os.CopyFS(s.path("data"), os.DirFS(node.Dir)))
}

// readCopy returns what the released binary finds in the data, once it has given up on the request that was in flight.
func (s session) readCopy() map[string]any {
	c, node := s.newReleasedNode()
	if s.backup {
		s.program.run(s.t, "backup", "restore", s.path("data"), "--data-dir", node.Dir, "--node-id", nodeID)
	} else {
		must(s.t, os.CopyFS(node.Dir, os.DirFS(s.path("data"))))
	}
	s.program.verify(s.t, node.Dir)
	must(s.t, c.Start(step(s.t)))
	s = s.at(node.Site.GRPC)
	s.awaitState("unanswered", "UNCERTAIN")
	contents := s.contents()
	must(s.t, c.Kill(node))
	return contents
}

// loadFixture unpacks what writeFixture has saved.
func loadFixture(t *testing.T, r release, form string) *fixture {
	f := newFixture(t, r, form)
	unpack(t, r.testdata(form+".zip"), f.dir, f)
	return f
}

// descriptionFile is the file of an archive that says what a test must know about the others.
const descriptionFile = "fixture.json"

// pack writes a directory and its description into an archive.
func pack(t *testing.T, file, dir string, description any) {
	text, err := json.MarshalIndent(description, "", "  ")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, descriptionFile), text, 0o600))
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	must(t, w.AddFS(os.DirFS(dir)))
	must(t, w.Close())
	must(t, os.WriteFile(file, archive.Bytes(), 0o644))
}

// unpack is the reverse of pack.
func unpack(t *testing.T, file, dir string, description any) {
	archive, err := zip.OpenReader(file)
	must(t, err)
	defer archive.Close()
	must(t, os.CopyFS(dir, archive))
	text, err := os.ReadFile(filepath.Join(dir, descriptionFile))
	must(t, err)
	must(t, json.Unmarshal(text, description))
}
