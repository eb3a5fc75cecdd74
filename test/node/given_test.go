package node

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testdefinition"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// A definition does not depend on how it was reached: by an apply, by an update, or from the output of get.
func TestDefinitionsHaveNoHistory(t *testing.T) {
	t.Parallel()
	key := withClusterKey(t)
	for seed, defaults := range testdefinition.Defaults {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testnode.Simulate(t, func(t *testnode.T) {
				s := startCluster(t, 1, key, func(cfg *server.Config) { cfg.Shards = 1 }).through("n1")
				for _, name := range testdefinition.Streams {
					s.put("streams/"+name, `{}`)
				}
				s.put("platform", `{`+testdefinition.Catalog+`, "endpoint_defaults": `+defaults+`}`)
				host := strings.TrimPrefix(newReceiver(t).URL, "http://")
				random := rand.New(rand.NewPCG(uint64(seed), 0))
				for round := range testscale.Pick(2, 50) {
					for i, shape := range testdefinition.Shapes {
						if seed == 0 || shape.Endpoint { // the platform's defaults reach only endpoints
							s.checkRoutes(fmt.Sprint(round, "-", i), shape.Draw(random, host), shape.Draw(random, host))
						}
					}
				}
			})
		})
	}
}

func (s *streamer) checkRoutes(name string, a, b testdefinition.Definition) {
	direct, updated, copied := "direct-"+name, "updated-"+name, "copied-"+name
	story := fmt.Sprintf("A = %s\nB = %s\n", a, b)
	s.putDestination(direct, b.String())
	want := s.getDestination(direct)
	wantB := func(name string) {
		if got := s.getDestination(name); !proto.Equal(testdefinition.Comparable(got), testdefinition.Comparable(want)) {
			s.t.Fatalf("%s%s is\n%v\nwant\n%v", story, name, got, want)
		}
	}

	s.putDestination(updated, a.String())
	before := s.getDestination(updated)
	patch := a.PatchTo(b)
	dry := rest(s, &sealanev1.PreviewApplyResponse{}, previewCall, previewBody(fmt.Sprintf(
		`{"update_destination": {"name": %q, "destination": %s, "update_mask": ["%s"]}}`,
		updated, b, strings.Join(maskOf(patch), `", "`)))).Definitions[0]
	s.patchDestination(updated, patch.String())
	wantB(updated)
	expect(s, story+"the stored given form", s.storedGiven(updated), s.storedGiven(direct))
	var lines []string
	for _, change := range dry.Changes {
		lines = append(lines, change.Field)
	}
	expect(s, story+"the lines of the dry run", lines, differingFields(before, s.getDestination(updated)))

	for _, name := range []string{direct, updated} {
		expect(s, story+"B again", s.putDestination(name, b.String()).Unchanged, true)
		read := protojson.Format(s.getDestination(name))
		expect(s, story+"what was read", s.putDestination(name, read).Unchanged, true)
	}
	read := proto.CloneOf(want)
	read.Name = copied
	s.putDestination(copied, protojson.Format(read))
	wantB(copied)
}

// maskOf returns the paths that a merge patch names.
func maskOf(patch testdefinition.Definition) (mask []string) {
	for name, value := range patch {
		below, isPatch := value.(testdefinition.Definition)
		if !isPatch {
			mask = append(mask, name)
		}
		for _, path := range maskOf(below) {
			mask = append(mask, name+"."+path)
		}
	}
	return mask
}

// differingFields returns the sorted paths of the settings that differ. A secret counts as one.
func differingFields(a, b *sealanev1.Destination) (fields []string) {
	descriptor := a.ProtoReflect().Descriptor()
	for _, field := range slices.Concat(input.SetPaths(a.ProtoReflect()), input.SetPaths(b.ProtoReflect())) {
		p, _ := input.ParsePath(descriptor, field) // SetPaths has made it
		top, _ := input.ParsePath(descriptor, p.Parts()[0])
		was, wasSet := p.Get(a.ProtoReflect())
		is, isSet := p.Get(b.ProtoReflect())
		if !input.IsOutputOnly(top.Field()) && (wasSet != isSet || !was.Equal(is)) {
			fields = append(fields, strings.TrimSuffix(strings.TrimSuffix(field, ".env"), ".encrypted"))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(fields)))
}

func (s *streamer) storedGiven(name string) []byte {
	v, _, err := catalog.Newest(partsOf(s.node().n).Groups.ControlState(), catalog.DefaultNamespace, name)
	s.t.Must(err)
	expect(s, name+" has a given form", len(v.Spec.Given) > 0, true)
	return v.Spec.Given
}

func TestGivenFormHasNoSecrets(t *testing.T) {
	t.Parallel()
	key := withClusterKey(t)
	testnode.Simulate(t, func(t *testnode.T) {
		s := startCluster(t, 1, key).through("n1")
		const file = `{"http": {"url": "https://example.com", "secret_headers": {"X-Token": {"value": "opensesame"}},
			"signing": {"standard_webhooks": {"secret": {"generate": true}}}}}`
		s.putDestination("hook", file)
		given := s.storedGiven("hook")
		for _, text := range []string{"opensesame", "whsec_", "sealed:"} {
			expect(s, "it has "+text, bytes.Contains(given, []byte(text)), false)
		}
		s.rotate(`"grace": "3600s"`)
		expect(s, "the file after a rotation", s.putDestination("hook", file).Unchanged, true)
		secrets := s.getDestination("hook").GetHttp()
		s.patchDestination("hook", `{"description": "edited"}`)
		expect(s, "the secrets are kept by an update", proto.Equal(s.getDestination("hook").GetHttp(), secrets), true)
	})
}
