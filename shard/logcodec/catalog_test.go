package logcodec_test

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

// catalogSamples has one command of every kind, with every field set.
func catalogSamples() []catalog.Command {
	d := sampleDestination()
	return []catalog.Command{
		&catalog.FoundCluster{Incarnation: 0x0102030405060708, Shards: 16, ReplicationFactor: 3, Founders: []catalog.Node{sampleNode("n1"), sampleNode("n2")}},
		&catalog.ApplyDestination{Namespace: "ns", Actor: "alice", Spec: catalog.Destination{
			Name: "billing",
			HTTP: &catalog.HTTPTarget{
				URL: "https://billing.example.com/hooks", Timeout: time.Second, Headers: []catalog.Header{{Name: "X-Tenant", Value: "acme"}, {Name: "X-Z", Value: "1"}},
				StatusVerdicts: catalog.VerdictsStrict, TLSPin: "sha256/x", SigningSecrets: []catalog.SecretRef{{Env: "A"}, {File: "/b"}},
				SecretHeaders: []catalog.SecretHeader{{Name: "Authorization", Value: catalog.SecretRef{Encrypted: "sealed:x"}}},
			},
			Retry: d.Retry, Uncertainty: d.Uncertainty,
			Probe:   &catalog.Probe{URL: "https://p/{webhook_id}", Found: []uint32{200, 204}, Absent: []uint32{404}, AbsentIsAuthoritative: true, InFlightBound: time.Minute},
			Lane:    catalog.LaneLimits{MaxInFlight: 1, RatePerSecond: 2, Spread: 3, MaxPending: 4, MaxPendingBytes: 5, MaxBytesInFlight: 6},
			Circuit: d.Circuit, Retention: 6, IdempotencyWindow: 7, DeadLetter: catalog.DeadLetter{Retention: 8, Export: "archive", ExportAttempts: 9},
		}},
		&catalog.DeleteDestination{Namespace: "ns", Name: "billing", Actor: "alice"},
		&catalog.CreateNamespace{Name: "acme"},
		&catalog.RegisterNode{Node: sampleNode("n3")},
		&catalog.SetNodeState{Node: "n1", State: catalog.NodeRemoved, Replica: "n1@0123456789abcdef", Gone: true},
		&catalog.ChangePlacement{Group: 3, ExpectVersion: 9, Replica: "n1@0123456789abcdef", State: catalog.ReplicaTombstone},
		&catalog.PreferLeader{Group: 3, ExpectVersion: 9, Node: "n1"},
		&catalog.RegisterOperation{
			ID: "op-1", Hash: [32]byte{1, 31: 2}, Kind: controlops.CancelOperation, Actor: "ann", Reason: "why",
			Params: catalog.OperationParams{Node: "n1", PeerAddress: "a:1", Gone: true, Group: 3, AllShards: true, From: "n2", To: "n3", Operation: "op-0"},
			Work:   sampleWork(controlops.Kind(controlops.CancelOperation)),
		},
		&catalog.RecordTargets{ID: "op-1", ExpectVersion: 2, Targets: []catalog.OperationTarget{{Group: 3, State: catalog.TargetRejected, Reason: "TOO_LATE"}, {Group: 4}}},
		&catalog.AdvanceOperation{ID: "op-1", ExpectVersion: 2, Target: &catalog.OperationTarget{
			Group: 3, State: catalog.TargetCancelled, FirstIndex: 4, LastIndex: 5, Matched: 6, Applied: 1, Skipped: 2, Failed: 3, Node: "n1", Detail: "so",
			Replicas: []catalog.ReplicaResult{{Replica: "n1@0123456789abcdef", Result: catalog.ResultEqual, Digest: "00"}, {Replica: "n2@0123456789abcdef"}},
		}},
		&catalog.FinishOperation{ID: "op-1", ExpectVersion: 3, State: catalog.OperationCancelled, Detail: "so"},
	}
}

// sampleWork has every field of a request set, whether they go together or not.
func sampleWork(kind controlops.Kind) *controlops.Work {
	return &controlops.Work{
		Kind: kind, Namespace: "ns", Destination: "billing", Slot: 1, AllSlots: true,
		Filter: controlops.Filter{
			Destination: "billing", Reason: record.ReasonExhausted, ErrorClass: "TIMEOUT", FailedAfter: 1, FailedBefore: 2, State: record.StateExpired,
		},
		Messages:   []record.MessageID{record.NewMessageID(7, 1, 2, [10]byte{3}), record.NewMessageID(7, 2, 2, [10]byte{4})},
		Generation: 2, Attempt: 3, Verdict: command.ResolveRetry, Evidence: "seen", Version: controlops.VersionLatest, FromVersion: 4, Rate: 5,
		AllowDuplicate: true, DryRun: true,
	}
}

// normalWork keeps only what a request can have: valid IDs, and nothing that the control group adds.
func normalWork(kind catalog.OperationKind, w *controlops.Work) {
	if w == nil {
		return
	}
	w.Kind, w.Latest, w.Named = controlops.Kind(kind), 0, 0
	for i := range w.Messages {
		w.Messages[i] = record.NewMessageID(7, uint16(i), 2, [10]byte{1})
	}
	if len(w.Missed) == 0 {
		w.Missed = nil
	}
	if len(w.Messages) == 0 {
		w.Messages = nil
	}
	if len(w.Entries) == 0 {
		w.Entries = nil
	}
}

// sampleNode sets every field that a node reports about itself.
func sampleNode(id string) catalog.Node {
	return catalog.Node{
		ID: id, Replica: id + "@0123456789abcdef", PeerAddress: "p:1", GRPCAddress: "g:2", HTTPAddress: "h:3", Version: "v1", Boot: 1 << 60, LogVersion: 4,
	}
}

func mustAppendCatalog(t testing.TB, c catalog.Command) []byte {
	t.Helper()
	b, err := logcodec.AppendCatalog(nil, c)
	if err != nil {
		t.Fatalf("%T: %v", c, err)
	}
	return b
}

// catalogUpgradeSamples are the control group's commands since version 8, by their bytes in the log.
var catalogUpgradeSamples = map[string]catalog.Command{
	"\x6a\x06\x08\x08\x12\x02n1": &catalog.RaiseVersion{To: 8, Confirmed: []string{"n1"}},
	"\x72\x02\x08\x08":           &catalog.OpenFeatures{Version: 8},

	"\x82\x02\x04\x08\x01\x10\x02":            &catalog.SetClockBack{Order: 1, To: 2},
	"\x9a\x02\x06\x0a\x01n\x12\x01t":          &catalog.Invite{Node: "n", Token: "t"},
	"\xa2\x02\x06\x0a\x01t\x12\x01m":          &catalog.Redeem{Token: "t", Member: "m"},
	"\xc2\x02\x03\x0a\x01n":                   &catalog.WithdrawInvitation{Node: "n"},
	"\xca\x02\x07\x08\x02\x12\x03\x0a\x01n":   &catalog.FoundShards{From: 2, Voters: [][]string{{"n"}}},
	"\xba\x02\x09\x0a\x01i\x12\x01a\x1a\x01r": &catalog.RevokeFileKey{ID: "i", Actor: "a", Reason: "r"},

	"\xaa\x02\x0a\x08\x01\x12\x01s\x1a\x01a\x20\x01": &catalog.SetPlatform{Replaces: 1, Spec: []byte("s"), Actor: "a", Delete: true},
	"\xb2\x02\x02\x08\x03":                           &catalog.ForgetChanges{Through: 3},

	"\xd2\x02\x0a\x08\x01\x10\x02\x1a\x01w\x22\x01\x01": &catalog.ReachPauses{Version: 1, Shards: 2, Waiting: "w", Behind: []uint32{1}},
	"\xda\x02\x02\x08\x03":                              &catalog.AgeGraces{Elapsed: 3},

	"\xe2\x02\x09\x08\x01\x10\x02\x18\x03\x22\x01d":    &catalog.SettleChanges{From: 1, Through: 2, State: 3, Detail: "d"},
	"\xea\x02\x09\x08\x01\x12\x05\xda\x02\x02\x08\x03": &catalog.RepeatChange{Number: 1, Command: &catalog.AgeGraces{Elapsed: 3}},
	"\xf2\x02\x00": &catalog.ForgetUndone{},

	"\x8a\x02\x0b\x0a\x01o\x12\x01b\x18\x01\x22\x01a": &catalog.ChooseKey{Operation: "o", Key: "b", Adopt: true, Retired: []string{"a"}},
	"\x92\x02\x10\x0a\x0e\x0a\x01n\x12\x01d\x18\x02\x22\x01a\x2a\x01b": &catalog.Reencrypt{
		Replacements: []catalog.Replacement{{Namespace: "n", Name: "d", Version: 2, Old: "a", New: "b"}},
	},

	"\x7a\x09\x0a\x01n\x12\x01a\x1a\x01r":     &catalog.RevokeNamespace{Name: "n", Actor: "a", Reason: "r"},
	"\x8a\x01\x09\x0a\x01i\x12\x01a\x1a\x01r": &catalog.RevokeAPIKey{ID: "i", Actor: "a", Reason: "r"},
	"\x82\x01\x17\x0a\x01i\x12\x01s\x1a\x01k\x22\x01n\x2a\x01o\x30\x07\x3a\x01a\x42\x01r": &catalog.CreateAPIKey{
		Grant: catalog.Grant{ID: "i", SHA256: "s", Name: "k", Namespace: "n", Roles: []string{"o"}, ExpiresAt: 7},
		Actor: "a", Reason: "r",
	},
}

func TestCatalogUpgradeCommands(t *testing.T) {
	for want, c := range catalogUpgradeSamples {
		b := mustAppendCatalog(t, c)
		if got, err := logcodec.DecodeCatalog(b); string(b) != want || err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v is written as %x and read as %+v (%v)", c, b, got, err)
		}
	}
}

func TestCatalogSamplesAreFull(t *testing.T) {
	kinds := (&logv1.CatalogCommand{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields().Len()
	if n := len(catalogSamples()) + len(catalogUpgradeSamples) + len(catalogCleanupSamples()); n != kinds {
		t.Errorf("%d samples of %d kinds", n, kinds)
	}
	for _, c := range catalogSamples() {
		v := reflect.ValueOf(c).Elem()
		for i := range v.NumField() {
			_, namespace := c.(*catalog.CreateNamespace)
			ofVersion8 := namespace && i > 0 || v.Type().Field(i).Name == "Edit"                                                           // TestCatalogRoundTrip has these
			later := slices.Contains([]string{"Accepted", "Subscription", "AdoptedKey", "Home", "Avoid", "Party"}, v.Type().Field(i).Name) // cleanup_test.go has these
			ofVersion11 := v.Type().Field(i).Name == "NeedsInvitation"                                                                     // TestCatalogRoundTrip has it
			if v.Field(i).IsZero() && !ofVersion8 && !later && !ofVersion11 {
				t.Errorf("the sample of %T leaves out %s", c, v.Type().Field(i).Name)
			}
		}
		if a, ok := c.(*catalog.ApplyDestination); ok {
			spec := reflect.ValueOf(a.Spec)
			later := reflect.ValueOf(endpointSample())
			for i := range spec.NumField() {
				if spec.Field(i).IsZero() && later.Field(i).IsZero() && spec.Type().Field(i).Name != "Target" { // the sample is of version 7
					t.Errorf("the sample leaves out %s", spec.Type().Field(i).Name)
				}
			}
		}
	}
}

// TestCatalogRoundTrip: any command of the control group comes back as it was.
func TestCatalogRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		found := rapid.Make[catalog.FoundCluster]().Draw(t, "found")
		deleted := rapid.Make[catalog.DeleteDestination]().Draw(t, "delete")
		applied := rapid.Make[catalog.ApplyDestination]().Draw(t, "apply")
		namespace := rapid.Make[catalog.CreateNamespace]().Draw(t, "namespace")
		node := rapid.Make[catalog.RegisterNode]().Draw(t, "node")
		state := rapid.Make[catalog.SetNodeState]().Draw(t, "node state")
		placement := rapid.Make[catalog.ChangePlacement]().Draw(t, "placement")
		prefer := rapid.Make[catalog.PreferLeader]().Draw(t, "prefer")
		register := rapid.Make[catalog.RegisterOperation]().Draw(t, "register")
		advance := rapid.Make[catalog.AdvanceOperation]().Draw(t, "advance")
		finish := rapid.Make[catalog.FinishOperation]().Draw(t, "finish")
		if normal(&applied.Spec); applied.Subscription != nil {
			normal(applied.Subscription)
		}
		if len(applied.Avoid) == 0 {
			applied.Avoid = nil
		}
		for r := range catalog.NumResources {
			if limit := namespace.Settings.Quota.Of(r); !limit.Set {
				limit.Max = 0
			}
		}
		normalNodes(append([]*catalog.Node{&node.Node}, pointers(found.Founders)...))
		if len(found.Founders) == 0 {
			found.Founders = nil
		}
		state.State %= catalog.NodeRemoved + 1
		placement.State %= catalog.ReplicaTombstone + 1
		register.Kind %= controlops.ActivateNode + 1
		normalWork(register.Kind, register.Work)
		normalWork(catalog.OperationKind(register.Kind.Swept()), register.Params.Each)
		record := rapid.Make[catalog.RecordTargets]().Draw(t, "record")
		for i := range record.Targets {
			record.Targets[i].State %= catalog.TargetCancelled + 1
			if len(record.Targets[i].Replicas) == 0 {
				record.Targets[i].Replicas = nil
			}
		}
		if len(record.Targets) == 0 {
			record.Targets = nil
		}
		if target := advance.Target; target != nil {
			if target.State %= catalog.TargetCancelled + 1; len(target.Replicas) == 0 {
				target.Replicas = nil
			}
		}
		if finish.State %= catalog.OperationCancelled + 1; finish.State < catalog.OperationCompleted {
			finish.State = 0 // non-final stages have no number in this command
		}
		for _, c := range []catalog.Command{
			&found, &deleted, &applied, &namespace, &node, &state, &placement, &prefer, &register, &advance, &finish, &record,
		} {
			b, err := logcodec.AppendCatalog(nil, c)
			must(t, err)
			got, err := logcodec.DecodeCatalog(b)
			if err != nil || !reflect.DeepEqual(got, c) {
				t.Fatalf("%v\ngot  %+v\nwant %+v", err, got, c)
			}
		}
	})
}

// TestFoundClusterOfOldLogs: the first command of a log from before there were clusters reads as it was written, and is written as it was.
func TestFoundClusterOfOldLogs(t *testing.T) {
	old := []byte{0x0a, 0x0b, 0x09, 8, 7, 6, 5, 4, 3, 2, 1, 0x10, 0x10}
	want := &catalog.FoundCluster{Incarnation: 0x0102030405060708, Shards: 16}
	got, err := logcodec.DecodeCatalog(old)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v %v", got, err)
	}
	if b := mustAppendCatalog(t, want); !bytes.Equal(b, old) {
		t.Errorf("%x", b)
	}
}

// TestCatalogKeepsOutWhatIsNotTheNodes: the control group determines a node's state, its times and its ended processes,
// so no command carries them.
func TestCatalogKeepsOutWhatIsNotTheNodes(t *testing.T) {
	n := sampleNode("n1")
	n.State, n.RegisteredAt, n.RemovedAt, n.PastBoots[0] = catalog.NodeRemoved, 1, 2, 3
	got, err := logcodec.DecodeCatalog(mustAppendCatalog(t, &catalog.RegisterNode{Node: n}))
	if err != nil || !reflect.DeepEqual(got, &catalog.RegisterNode{Node: sampleNode("n1")}) {
		t.Errorf("%+v %v", got, err)
	}
}

func pointers(nodes []catalog.Node) (out []*catalog.Node) {
	for i := range nodes {
		out = append(out, &nodes[i])
	}
	return out
}

// normalNodes keeps only what a node reports about itself.
func normalNodes(nodes []*catalog.Node) {
	for _, n := range nodes {
		n.State, n.RegisteredAt, n.RemovedAt, n.PastBoots = 0, 0, 0, [catalog.MaxPastBoots]uint64{}
	}
}

// normal makes empty lists nil and keeps enumerations to what this build knows.
func normal(d *catalog.Destination) {
	if t := d.Target; t != nil && len(t.Spec) == 0 {
		t.Spec = nil
	}
	if len(d.Defaults) == 0 {
		d.Defaults = nil
	}
	d.Given = append([]byte(nil), d.Given...)
	d.Retry.Jitter %= 3
	d.Retry.Preset %= 2
	d.Uncertainty.OnUncertain %= 2
	d.Uncertainty.WhenExhausted %= 2
	if len(d.Retry.Schedule) == 0 {
		d.Retry.Schedule = nil
	}
	d.SetByProfile = append([]string(nil), d.SetByProfile...)
	d.Written = append([]string(nil), d.Written...)
	if to := d.Subscribe; to != nil {
		to.EventTypes, to.Attributes = append([]string(nil), to.EventTypes...), append([]catalog.AttributeChoice(nil), to.Attributes...)
		to.OptIn = append([]string(nil), to.OptIn...)
		for i := range to.Attributes {
			to.Attributes[i].Values = append([]string(nil), to.Attributes[i].Values...)
		}
	}
	if h := d.HTTP; h != nil {
		if len(h.Headers) == 0 {
			h.Headers = nil
		}
		if len(h.SigningSecrets) == 0 {
			h.SigningSecrets = nil
		}
		if len(h.SecretHeaders) == 0 {
			h.SecretHeaders = nil
		}
	}
	if p := d.Probe; p != nil {
		if len(p.Found) == 0 {
			p.Found = nil
		}
		if len(p.Absent) == 0 {
			p.Absent = nil
		}
	}
}

// TestCatalogUnknown: a field or number this build does not know stops the control group, wherever it is.
func TestCatalogUnknown(t *testing.T) {
	for _, c := range catalogSamples() {
		tryUnknown(t, kindName(c), mustAppendCatalog(t, c), &logv1.CatalogCommand{}, func(b []byte) error {
			_, err := logcodec.DecodeCatalog(b)
			return err
		})
	}
	if _, err := logcodec.DecodeCatalog(nil); !errors.Is(err, logcodec.ErrUnknown) {
		t.Errorf("an empty command: %v", err)
	}
	if _, err := logcodec.DecodeCatalog([]byte{0xff}); !errors.Is(err, logcodec.ErrMalformed) {
		t.Errorf("no protobuf at all: %v", err)
	}
	if _, err := logcodec.AppendCatalog(nil, nil); !errors.Is(err, logcodec.ErrUnknown) {
		t.Errorf("no command: %v", err)
	}
}

func FuzzDecodeCatalog(f *testing.F) {
	for _, c := range catalogSamples() {
		b := mustAppendCatalog(f, c)
		f.Add(b)
		f.Add(b[:len(b)/2])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := logcodec.DecodeCatalog(b)
		if err != nil {
			if !errors.Is(err, logcodec.ErrUnknown) && !errors.Is(err, logcodec.ErrMalformed) {
				t.Fatal(err)
			}
			return
		}
		again, err := logcodec.DecodeCatalog(mustAppendCatalog(t, c))
		if err != nil || !reflect.DeepEqual(again, c) {
			t.Fatalf("%v\n%+v\n%+v", err, c, again)
		}
	})
}

// TestBoundsAgree: what a definition may say and what a shard takes are the same bounds.
func TestBoundsAgree(t *testing.T) {
	for _, r := range []struct {
		ok  bool
		why string
	}{
		{catalog.MaxNameBytes == record.MaxDestinationName, "names of destinations"},
		{catalog.MaxOperationIDBytes == record.MaxOperationIDBytes, "operation ids"},
		{catalog.MaxOpenWork < catalog.MaxOpenOperations, "operations on the cluster have room beside those on messages"},
		{catalog.MaxOpenOnMessages+2*catalog.MaxOpenOfNamespace <= catalog.MaxOpenWork, "operations on lanes have room beside those on messages, also when one namespace has used its own"},
		{2*catalog.MaxOpenOfNamespace <= catalog.MaxOpenOnMessages, "one namespace leaves room for others"},
		{catalog.MaxOpenOperations < catalog.MaxOperations, "an open operation is never forgotten"},
		{2*catalog.MaxOperations <= catalog.MaxOperationsTogether, "one namespace leaves room for what is kept of others"},
		{catalog.DefaultMaxPending == record.DefaultLaneMessages, "default backlog in messages"},
		{catalog.DefaultMaxPendingBytes == record.DefaultLaneBytes, "default backlog in bytes"},
		{catalog.DefaultMaxPendingBytes >= record.MaxPayloadBytes, "a lane must hold its largest message"},
		{catalog.MaxRetention <= record.MaxExpiry, "history is not kept longer than a message may live"},
		{catalog.MaxTimeout < policy.MaxBackoffLimit, "an attempt ends before its longest wait"},
		{catalog.MinIdempotencyWindow > 0, "a key is remembered"},
		{catalog.MaxSpread <= 1<<16, "shards are numbered by 16 bits"},
		{catalog.DefaultTimeout < catalog.MaxTimeout, "the default timeout is legal"},
	} {
		if !r.ok {
			t.Error(r.why)
		}
	}
}
