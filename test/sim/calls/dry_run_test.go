package calls

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// applyCall is a drawn request of an apply call, as JSON.
type applyCall struct{ method, request string }

// This test has one caller, because with others the cluster could change between a dry run and its apply.
func TestDryRunsAgreeWithApplies(t *testing.T) {
	goals := map[string][]goal{}
	for _, g := range allGoals() {
		goals[g.method] = append(goals[g.method], g)
	}
	for _, seed := range testscale.Seeds(t, 1, 30) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			testnode.SimulateSeeded(t, seed, func(t *testnode.T) {
				r := newRun(t, seed, &goalSet{})
				verdicts := map[string]int{}
				for range 6 {
					namespace := r.unique()
					_, err := ask[*sealanev1.CreateNamespaceResponse](r, "default", `{"name": %q, "reason": "r"}`, namespace)
					r.must(err)
					for range 20 {
						by := caller{node: nodeIDs[r.random.IntN(len(nodeIDs))], namespace: namespace}
						r.previewAndApply(by, r.drawApplies(namespace, goals), verdicts)
					}
				}
				t.Logf("verdicts: %v", verdicts)
				if verdicts["created"] == 0 || verdicts["changed"] == 0 || verdicts["INVALID_REQUEST"] == 0 {
					t.Error("the requests are too uniform")
				}
			})
		})
	}
}

// drawApplies draws the calls of one dry run. goals has the goals by method.
func (r *run) drawApplies(namespace string, goals map[string][]goal) (calls []applyCall) {
	kinds := []string{"ApplyStream", "ApplyDestination", "ApplyDestination", "ApplySubscription", "ApplyPlatform"}
	for count := 1 + r.random.IntN(4); len(calls) < count; {
		d := r.newDraw(r.random, goal{}, namespace)
		d.goal = pick(d, goals[pick(d, kinds)])
		// A stream with notifications fills by itself, which changes its status and the warnings that count entries.
		if request := d.expand(d.request()); !strings.Contains(request, `"notifications"`) {
			calls = append(calls, applyCall{d.goal.method, request})
		}
	}
	return calls
}

func (r *run) preview(by caller, calls ...applyCall) ([]*sealanev1.DefinitionPreview, error) {
	var items []string
	for _, c := range calls {
		kind := strings.ToLower(strings.TrimPrefix(c.method, "Apply"))
		items = append(items, fmt.Sprintf(`{"apply_%s": %s}`, kind, c.request))
	}
	x := r.call(by, "PreviewApply", `{"definitions": [`+strings.Join(items, ", ")+`]}`)
	response, _ := x.last().(*sealanev1.PreviewApplyResponse)
	if text := response.String(); strings.Contains(text, "whsec_M") || strings.Contains(text, "sealed:") {
		r.t.Errorf("%s shows a secret: %s", x, text)
	}
	return response.GetDefinitions(), x.err
}

func (r *run) previewAndApply(by caller, calls []applyCall, verdicts map[string]int) {
	before := r.definitionsOf(by)
	previews, refusal := r.preview(by, calls...)
	if after := r.definitionsOf(by); !maps.EqualFunc(before, after, proto.Equal) {
		r.t.Fatalf("the dry run of %v has changed %v into %v", calls, before, after)
	}
	for i, c := range calls {
		x := r.call(by, c.method, c.request)
		if e, ok := client.AsError(refusal); ok && e.Metadata["definition"] == fmt.Sprint(i) {
			if got := status.Convert(x.err); got.Message() != e.Message || reasonOf(got) != e.Reason {
				r.t.Errorf("%s: %v, and in the dry run: %v", x, x.err, refusal)
			}
			verdicts[e.Reason]++
			return
		}
		if x.err != nil {
			r.t.Fatalf("%s: %v, and in the dry run: %v", x, x.err, refusal)
		}
		if refusal == nil {
			verdicts[r.compareWithPreview(x, previews[i])]++
		}
		if strings.Contains(c.request, `"if_version"`) {
			continue
		}
		if again, err := r.preview(by, c); err != nil || !again[0].GetUnchanged() {
			r.t.Errorf("the dry run after %s: %v, %v", x, again, err)
		}
	}
	r.must(refusal)
}

func (r *run) compareWithPreview(x *exchange, preview *sealanev1.DefinitionPreview) (verdict string) {
	applied := x.last().(interface {
		GetUnchanged() bool
		GetWarnings() []string
	})
	if applied.GetUnchanged() != preview.GetUnchanged() || !slices.Equal(applied.GetWarnings(), preview.GetWarnings()) {
		r.t.Errorf("%s answers %v, and its dry run %v", x, applied, preview)
	}
	if preview.GetUnchanged() != (len(preview.GetChanges()) == 0) {
		r.t.Errorf("the fields in the dry run of %s contradict its verdict: %v", x, preview)
	}
	switch {
	case preview.GetUnchanged():
		return "unchanged"
	case preview.GetCurrentVersion() == 0:
		return "created"
	}
	return "changed"
}

// definitionsOf reads all that an apply call can change, by method.
func (r *run) definitionsOf(by caller) map[string]proto.Message {
	all := map[string]proto.Message{}
	for _, method := range []string{"ListDestinations", "ListStreams", "ListSubscriptions", "ListOperations", "GetPlatform"} {
		r.await("the list has its figures", func() error {
			x := r.call(by, method, `{}`)
			r.must(x.err)
			all[method] = x.last()
			return checkFigures(x.last())
		})
	}
	return all
}

// checkFigures fails if a list lacks the figures of a stream or subscription, as it does while their shard moves.
func checkFigures(list proto.Message) error {
	streams, _ := list.(*sealanev1.ListStreamsResponse)
	for _, s := range streams.GetStreams() {
		if s.Length == nil {
			return fmt.Errorf("%s has no length", s.Name)
		}
	}
	subscriptions, _ := list.(*sealanev1.ListSubscriptionsResponse)
	for _, s := range subscriptions.GetSubscriptions() {
		if s.Lag == nil {
			return fmt.Errorf("%s has no lag", s.Name)
		}
	}
	return nil
}
