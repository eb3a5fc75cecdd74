package compat

import (
	"cmp"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// TestOperationsAreRepeatedAfterTheUpgrade registers every kind of operation with the release, and repeats the
// requests with this build, before and after the version is raised.
func TestOperationsAreRepeatedAfterTheUpgrade(t *testing.T) {
	forEach(t, lastRelease, func(t *testing.T, r release) {
		released, current := r.binary(t), currentBinary(t)
		key, err := secret.EnsureKeyFile(t.TempDir())
		must(t, err)
		nodes := newCluster(t, released, 3)
		nodes.Use(string(released), "--cluster-key", key)
		must(t, nodes.Start(step(t)))
		removed, err := nodes.Join(step(t), "n4")
		must(t, err)
		removed.MayEnd.Store(true)
		conn, err := grpc.NewClient(nodes.Member("n1").Site.GRPC,
			grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
		must(t, err)
		defer conn.Close()
		var receiver countingReceiver
		hook := httptest.NewServer(&receiver)
		defer hook.Close()
		c := prepareOperations(t, conn, hook.URL)
		c.registerSamples(r.version)
		removed.Gone.Store(true)
		must(t, nodes.Kill(removed))

		nodes.Use(string(current), "--cluster-key", key, "--hold-upgrade")
		for _, m := range nodes.Members()[:3] {
			must(t, nodes.Terminate(step(t), m))
			must(t, nodes.Launch(m))
		}
		must(t, nodes.AwaitReady(step(t)))
		must(t, nodes.AwaitLeaders(step(t)))
		awaitAllShards := func(want rules.Version) { // a sample has added a shard
			at := nodes.Member("n1").Site.HTTP
			testwait.NoError(t, "the apply version", func() error { return checkVersionAt(at, shards+1, want) })
		}
		awaitAllShards(r.version)
		c.checkRepeats()
		c.Operate(`"upgrade_cluster": {}`)
		awaitAllShards(rules.Newest)
		c.checkRepeats()
		c.checkChangesAreRefused()

		// Two messages were sent, and one of them was replayed once. A second pause would hold the third back.
		c.AwaitState(c.Send("hook", "last"), sealanev1.GenerationState_DELIVERED)
		if n := receiver.requests.Load(); n != 4 {
			t.Errorf("the receiver got %d requests, want 4", n)
		}
	})
}

// TestEveryParameterOfAnOperationCounts requires the hashes of release 0.14, and needs no binary for that.
func TestEveryParameterOfAnOperationCounts(t *testing.T) {
	t.Parallel()
	testnode.Simulate(t, func(t *testnode.T) {
		withKey := t.WithClusterKey()
		nodes := t.StartCluster(3, withKey, func(cfg *server.Config) { cfg.Shards = shards })
		fourth := nodes.Add("n4")
		withKey(&fourth.Config)
		fourth.Config.Join = nodes.Machines["n1"].Config.PeerAddr
		fourth.Start()
		c := prepareOperations(t, nodes.Conn("n1"), t.NewServer(&countingReceiver{}).URL)
		c.registerSamples(rules.Newest)
		c.checkRepeats()
		c.checkEveryFieldIn(c.checkChangesAreRefused())
	})
}

// checkRepeats requires that each sample finds its first operation, which shows the sample's parameters.
func (c *operatedCluster) checkRepeats() {
	for _, s := range c.samples {
		first, again := c.receipts[s.id], c.Begin(s.id, c.fill(s.parameters))
		if again.GetRegisteredPosition() != first.GetRegisteredPosition() {
			c.t.Errorf("%s was registered as %v, and again as %v", s.id, first, again)
		}
		want := parametersOf(testapi.Request(s.id, c.fill(cmp.Or(s.shown, s.parameters))))
		for _, o := range []*sealanev1.Operation{first, again} {
			if got := parametersOf(o); !proto.Equal(got.Interface(), want.Interface()) {
				c.t.Errorf("%s shows %v, want %v", s.id, got, want)
			}
		}
	}
}

// parametersOf returns the parameters of an operation or of its request.
func parametersOf(m proto.Message) protoreflect.Message {
	r := m.ProtoReflect()
	return r.Get(r.WhichOneof(r.Descriptor().Oneofs().ByName("parameters"))).Message()
}

// neverConflicts lists the fields whose change cannot be refused as a conflict, with the reason.
var neverConflicts = map[protoreflect.FullName]string{
	"sealane.v1.RepeatChanges.leave_out":         "it needs a restored cluster; see TestRepeatingSurvivesAKillAndASecondRestore",
	"sealane.v1.ResumeCluster.force":             "it only overrides a check",
	"sealane.v1.ResumeNamespace.force":           "it only overrides a check",
	"sealane.v1.RestoreNamespace.force":          "it only overrides a check",
	"sealane.v1.DeleteNamespace.grace":           "it is output only",
	"sealane.v1.RotateKeys.authority":            "it is invalid in a cluster without an authority",
	"sealane.v1.Recover.all_destinations":        "it changes only together with destination",
	"sealane.v1.CancelMessages.all_destinations": "it changes only together with destination",
	"sealane.v1.Erase.page_token":                "it is input only, and the IDs that are found count in its place",
}

// checkChangesAreRefused changes each field of each sample, and requires that the ID is refused for the result. It
// returns the fields for which a refusal was a conflict.
func (c *operatedCluster) checkChangesAreRefused() map[protoreflect.FullName]bool {
	conflicts := map[protoreflect.FullName]bool{}
	for _, s := range c.samples {
		m := c.request(s)
		try := func(field protoreflect.FieldDescriptor) {
			if slices.Contains(strings.Fields(s.ignored), string(field.Name())) {
				return
			}
			_, err := c.Control().CreateOperation(c.t.Context(), m)
			if err == nil {
				c.t.Errorf("with another %s, this counts as a repeat of %s: %v", field.Name(), s.id, m)
			}
			conflicts[field.FullName()] = conflicts[field.FullName()] || isConflict(err)
		}
		c.changeFields(parametersOf(m), try)
		m.Reason = "another"
		try(m.ProtoReflect().Descriptor().Fields().ByName("reason"))
	}
	return conflicts
}

// checkEveryFieldIn requires a conflict for every field of every kind, because a change that only makes a request
// invalid proves nothing about the hash.
func (c *operatedCluster) checkEveryFieldIn(conflicts map[protoreflect.FullName]bool) {
	var require func(protoreflect.MessageDescriptor)
	require = func(message protoreflect.MessageDescriptor) {
		for i := range message.Fields().Len() {
			if f := message.Fields().Get(i); isFilter(f) {
				require(f.Message())
			} else if !conflicts[f.FullName()] && neverConflicts[f.FullName()] == "" {
				c.t.Errorf("no change of %s is a conflict: it is not hashed, or lacks a sample or a value", f.FullName())
			}
		}
	}
	kinds := (&sealanev1.CreateOperationRequest{}).ProtoReflect().Descriptor().Oneofs().ByName("parameters").Fields()
	for i := range kinds.Len() {
		kind := kinds.Get(i)
		require(kind.Message())
		isSample := func(s operationSample) bool { return request.KindOf(c.request(s)) == string(kind.Name()) }
		if !slices.ContainsFunc(operationSamples, isSample) && kind.Name() != "repeat_changes" { // see neverConflicts
			c.t.Errorf("operationSamples lacks %s", kind.Name())
		}
	}
}

func isConflict(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, _ := detail.(*errdetails.ErrorInfo)
		return info.GetReason() == "OPERATION_CONFLICT"
	})
}

func isFilter(f protoreflect.FieldDescriptor) bool { return f.Name() == "filter" }

// changeFields gives each field of m other values, one at a time, and calls try after each change.
func (c *operatedCluster) changeFields(m protoreflect.Message, try func(protoreflect.FieldDescriptor)) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		had, old := m.Has(f), m.Get(f)
		if isFilter(f) {
			if had {
				c.changeFields(old.Message(), try)
			}
			continue
		}
		for _, value := range c.otherValues(m, f) {
			m.Set(f, value)
			try(f)
		}
		m.Clear(f)
		if had {
			m.Set(f, old)
		}
	}
}

// otherTexts has a valid value that no sample uses, for each text field for which "other" is none.
var otherTexts = map[protoreflect.Name]string{
	"message_id":   "$M2",
	"message_ids":  "$M2",
	"event_ids":    "$E2",
	"entry_id":     "0-2",
	"attribute":    "user=bob",
	"version":      "3",
	"to":           "end",
	"operation_id": "pause",
	"peer_address": "127.0.0.1:2",
	"selector":     request.Selector{ErrorHash: 1}.Text("default"),
}

func (c *operatedCluster) otherValues(m protoreflect.Message, f protoreflect.FieldDescriptor) []protoreflect.Value {
	old := m.Get(f)
	text := protoreflect.ValueOfString(c.fill(cmp.Or(otherTexts[f.Name()], "other")))
	switch {
	case f.IsList():
		list := m.NewField(f)
		list.List().Append(text)
		return []protoreflect.Value{list}
	case f.Kind() == protoreflect.BoolKind:
		return []protoreflect.Value{protoreflect.ValueOfBool(!old.Bool())}
	case f.Kind() == protoreflect.Uint32Kind:
		n := uint32(old.Uint())
		return []protoreflect.Value{protoreflect.ValueOfUint32(n + 1), protoreflect.ValueOfUint32(n + 2)}
	case f.Enum() != nil:
		var others []protoreflect.Value
		for n := range protoreflect.EnumNumber(f.Enum().Values().Len()) {
			if n != old.Enum() {
				others = append(others, protoreflect.ValueOfEnum(n))
			}
		}
		return others
	case f.Message() == nil:
		return []protoreflect.Value{text}
	case f.Message().Name() == "Timestamp":
		midJanuary := &timestamppb.Timestamp{Seconds: 1_768_435_200} // between the times of the samples
		return []protoreflect.Value{protoreflect.ValueOfMessage(midJanuary.ProtoReflect())}
	}
	return []protoreflect.Value{m.NewField(f)}
}
