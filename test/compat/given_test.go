package compat

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/mapping/changes"
	"github.com/sealane/sealane/internal/mapping/sealing"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/test/support/testdefinition"
	"github.com/sealane/sealane/test/support/testscale"
)

// Release 0.14 stores no given form. Its random definitions must behave as if they had one.
func TestGivenFormsAreInferred(t *testing.T) {
	t.Parallel()
	released, current := release{"0.14", 14}.binary(t), currentBinary(t)
	key, err := secret.EnsureKeyFile(t.TempDir())
	must(t, err)
	c, m := newSingleNode(t, released, "--cluster-key", key)
	must(t, c.Start(step(t)))
	api := definer{t, "http://" + m.Site.HTTP + "/v1/"}
	for _, name := range testdefinition.Streams {
		api.call("PUT", "streams/"+name, `{}`)
	}
	host := hangUp(t)

	type stored struct {
		name, defaults string
		a, b           testdefinition.Definition
		read           *sealanev1.Destination
	}
	var all []stored
	store := func(defaults string, a, b testdefinition.Definition) {
		d := stored{name: fmt.Sprint("d", len(all)), defaults: defaults, a: a, b: b}
		api.setDefaults(defaults)
		api.apply(d.name, a.String())
		d.read = api.get(d.name)
		all = append(all, d)
	}
	random := rand.New(rand.NewPCG(14, 0))
	for i, defaults := range testdefinition.Defaults {
		for range testscale.Pick(3, 40) {
			for _, shape := range testdefinition.Shapes {
				if i == 0 || shape.Endpoint {
					store(defaults, shape.Draw(random, host), shape.Draw(random, host))
				}
			}
		}
	}
	// The release records for nobody a backoff of zero that both the user and the platform have written.
	zeroBackoff := testdefinition.Definition{
		"profile": "customer",
		"http":    map[string]any{"url": "https://" + host + "/a"},
		"retry":   map[string]any{"initial_backoff": "0s", "max_attempts": 12},
	}
	store(`{"retry": {"initial_backoff": "0s"}}`, zeroBackoff, zeroBackoff)

	must(t, c.Terminate(step(t), m))
	c.Use(string(current), "--cluster-key", key)
	must(t, c.Start(step(t)))
	current.call(t, m.Site.GRPC, "cluster", "upgrade", "--reason", "the catalog has versions")
	awaitVersion(t, c, rules.Newest)
	for _, d := range all {
		got := api.get(d.name)
		if fields := differingValues(d.read, got); len(fields) > 0 || got.Version != 1 {
			t.Errorf("%s: the upgrade has changed %v, and the version to %d", d.a, fields, got.Version)
		}
		for _, again := range []string{d.a.String(), protojson.Format(d.read), protojson.Format(got)} {
			if !api.apply(d.name, again).Unchanged {
				t.Errorf("%s under %s: a new version by %s", d.a, d.defaults, again)
			}
		}
		// The release does not record who has chosen a version of an event type, so the update names the choice.
		if to, _ := d.a["subscribe"].(map[string]any); to != nil {
			to["opt_in"] = "unknown"
		}
		api.call("PATCH", "destinations/"+d.name, d.a.PatchTo(d.b).String())
		api.setDefaults(strings.Replace(d.defaults, `"opt_in": ["a.v2"]`, "", 1))
		api.apply(d.name+"-direct", d.b.String())
		if fields := differingValues(api.get(d.name+"-direct"), api.get(d.name)); len(fields) > 0 {
			t.Errorf("%s under %s, updated to %s: %v differ", d.a, d.defaults, d.b, fields)
		}
	}
}

// checkInferredForms applies the file of release 0.13 again, and updates one of its destinations to another.
func (s session) checkInferredForms() {
	destinations := s.client.Destinations()
	get := func(name string) *sealanev1.Destination {
		r, err := destinations.GetDestination(step(s.t), &sealanev1.GetDestinationRequest{Name: name})
		must(s.t, err)
		return r.GetDestination()
	}
	before := []*sealanev1.Destination{get("plain"), get("sqs"), get("weekly"), get("slow-retry")}
	s.applyWithSecret("testdata/destinations_v13.yaml", sealing.Signing(before[0]).GetSecret().GetEncrypted())
	for _, was := range before {
		if was.Retry.Preset != sealanev1.RetryPreset_standard {
			continue // such a policy of 0.13 gets today's defaults when it is applied
		}
		_, err := destinations.ApplyDestination(step(s.t), &sealanev1.ApplyDestinationRequest{Destination: was})
		must(s.t, err)
		if is := get(was.Name); is.Version != was.Version {
			s.t.Errorf("%s has a new version by its file or by what was read:\n%v\nwas\n%v", was.Name, is, was)
		}
	}

	s.cli("destination", "update", "plain", "http.url=http://"+s.Receiver+"/weekly", "retry.lifetime=7d")
	got, want := get("plain"), get("weekly")
	if fields := differingValues(got, want); len(fields) > 0 || !slices.Equal(got.SetByDefault, want.SetByDefault) {
		s.t.Errorf("the updated destination is\n%v\nwant\n%v", got, want)
	}
}

// differingValues names the settings that differ in their effect. Only a given form has the others.
func differingValues(a, b *sealanev1.Destination) []string {
	effect := func(d *sealanev1.Destination) proto.Message {
		d = testdefinition.Comparable(d)
		if r := d.Retry; r.InitialBackoff != nil && r.InitialBackoff.AsDuration() == 0 && r.Schedule == nil {
			r.Schedule = append(r.Schedule, r.InitialBackoff)
			r.InitialBackoff = nil
		}
		if h := d.GetHttp(); h.GetMethod() == "POST" {
			h.Method = ""
		}
		if d.Circuit.DisableAfter.AsDuration() == 0 {
			d.Circuit.DisableAfter = nil
		}
		return d
	}
	return changes.Change{Before: effect(a), After: effect(b)}.Settings()
}

// hangUp returns the address of a server that closes every connection.
func hangUp(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			c.Close()
		}
	}()
	return l.Addr().String()
}

// definer applies and reads definitions over REST.
type definer struct {
	t   *testing.T
	url string
}

func (d definer) call(method, path, body string) []byte {
	d.t.Helper()
	request, err := http.NewRequestWithContext(step(d.t), method, d.url+path, strings.NewReader(body))
	must(d.t, err)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	must(d.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		d.t.Fatalf("%s %s %s: %s %v", method, path, body, text, err)
	}
	return text
}

func (d definer) setDefaults(defaults string) {
	d.call("PUT", "platform", `{`+testdefinition.Catalog+`, "endpoint_defaults": `+defaults+`}`)
}

func (d definer) apply(name, definition string) *sealanev1.ApplyDestinationResponse {
	out := &sealanev1.ApplyDestinationResponse{}
	must(d.t, protojson.Unmarshal(d.call("PUT", "destinations/"+name, definition), out))
	return out
}

func (d definer) get(name string) *sealanev1.Destination {
	out := &sealanev1.Destination{}
	must(d.t, protojson.Unmarshal(d.call("GET", "destinations/"+name, ""), out))
	return out
}
