package controlops_test

import (
	"cmp"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
)

func message(shardNumber uint16, n byte) record.MessageID {
	return record.NewMessageID(7, shardNumber, 1, [10]byte{n})
}

// notRequested are the fields of a Work that a node or the control group fills in.
var notRequested = []string{
	"Named", "Latest", "Missed", "Confirms", "AsOf", "NextPage", "Unrelayed", "Dropped", "Party", "Withdraws",
	"OtherVersions", "Listed",
}

// TestHashCountsEveryParameter: each field of a request changes the hash, whatever the kind, and what is no part of the
// request does not.
func TestHashCountsEveryParameter(t *testing.T) {
	seen := map[[32]byte]string{}
	add := func(what string, w *controlops.Work, reason string) {
		t.Helper()
		h := w.Hash(reason)
		if have, ok := seen[h]; ok {
			t.Errorf("%s of %s hashes like %s", what, w.Kind, have)
		}
		seen[h] = what + " of " + w.Kind.String()
	}
	var set func(prefix string, w *controlops.Work, v reflect.Value)
	set = func(prefix string, w *controlops.Work, v reflect.Value) {
		for field, f := range v.Fields() {
			switch f.Kind() {
			case reflect.String:
				f.SetString("x")
			case reflect.Bool:
				f.SetBool(true)
			case reflect.Int64:
				f.SetInt(1)
			case reflect.Slice:
				f.Set(reflect.MakeSlice(f.Type(), 1, 1))
			case reflect.Struct:
				set(field.Name+".", w, f)
				continue
			default:
				if field.Name == "Kind" {
					continue
				}
				f.SetUint(1)
			}
			if !slices.Contains(notRequested, field.Name) {
				add(prefix+field.Name, w, "")
			} else if w.Hash("") != (&controlops.Work{Kind: w.Kind}).Hash("") {
				t.Errorf("%s is part of the hash, and not of the request", field.Name)
			}
			f.SetZero()
		}
	}
	for kind := controlops.Kind(1); kind.Known(); kind++ {
		if w := (&controlops.Work{Kind: kind}); kind.HasWork() {
			add("nothing", w, "")
			add("the reason", w, "x")
			set("", w, reflect.ValueOf(w).Elem())
		}
	}
}

// TestHashIgnoresTheOrderOfIDs: the same messages in another order, or twice, are the same request.
func TestHashIgnoresTheOrderOfIDs(t *testing.T) {
	a, b := message(1, 1), message(2, 2)
	one := controlops.Work{Kind: controlops.Purge, Messages: []record.MessageID{a, b}}
	two := controlops.Work{Kind: controlops.Purge, Messages: []record.MessageID{b, a, b}}
	if one.Hash("r") != two.Hash("r") {
		t.Error("the hashes differ")
	}
	if two.Messages[0] != b {
		t.Error("the request was changed")
	}
}

// TestPackedIDs: ids come back as they were, and what is no list of ids is refused.
func TestPackedIDs(t *testing.T) {
	ids := []record.MessageID{message(1, 1), message(2, 2)}
	b := controlops.PackIDs(ids)
	if got, err := controlops.UnpackIDs(b); err != nil || !slices.Equal(got, ids) {
		t.Errorf("%v %v", got, err)
	}
	if _, err := controlops.UnpackIDs(b[:40]); !errors.Is(err, record.ErrInvalidID) {
		t.Errorf("half an id: %v", err)
	}
	b[5]++
	if _, err := controlops.UnpackIDs(b); !errors.Is(err, record.ErrInvalidID) {
		t.Errorf("a damaged id: %v", err)
	}
}

// TestCheck: each bound is named by the field that breaks it.
func TestCheck(t *testing.T) {
	type work = controlops.Work
	type filter = controlops.Filter
	long := strings.Repeat("x", 100)
	one := []record.MessageID{message(1, 1)}
	for _, c := range []struct {
		field string
		w     work
	}{
		{"", work{Kind: controlops.Replay}},
		{"", work{Kind: controlops.Replay, Messages: one, Version: 3}},
		{"", work{Kind: controlops.Replay, Filter: filter{Destination: "d", State: record.StateExpired}, Version: 3, Rate: controlops.MaxRate}},
		{"", work{Kind: controlops.Replay, Version: controlops.VersionLatest}},
		{"", work{Kind: controlops.Resolve, Messages: one, Attempt: 1, Verdict: command.ResolveRetry}},
		{"", work{Kind: controlops.Resolve, Filter: filter{ErrorClass: "TIMEOUT"}, Verdict: command.ResolvePublished}},
		{"", work{Kind: controlops.PauseLane, Destination: "d", AllSlots: true}},
		{"", work{Kind: controlops.RepinMessages, Destination: "d", Version: controlops.VersionLatest}},
		{"kind", work{}},
		{"kind", work{Kind: 19}},
		{"rate_per_second", work{Kind: controlops.Replay, Rate: controlops.MaxRate + 1}},
		{"destination", work{Kind: controlops.CloseLane}},
		{"destination", work{Kind: controlops.RepinMessages, Destination: long, Version: 1}},
		{"version", work{Kind: controlops.RepinMessages, Destination: "d"}},
		{"from_version", work{Kind: controlops.RepinMessages, Destination: "d", Version: 2, FromVersion: 2}},
		{"message_ids", work{Kind: controlops.Purge, Messages: make([]record.MessageID, controlops.MaxMessages+1)}},
		{"filter", work{Kind: controlops.Purge, Messages: one, Filter: filter{Destination: "d"}}},
		{"filter.destination", work{Kind: controlops.Purge, Filter: filter{Destination: long}}},
		{"filter.error_class", work{Kind: controlops.Purge, Filter: filter{ErrorClass: long}}},
		{"filter.state", work{Kind: controlops.Purge, Filter: filter{State: record.StateDelivered}}},
		{"filter.failed_before", work{Kind: controlops.Purge, Filter: filter{FailedAfter: 2, FailedBefore: 2}}},
		{"version", work{Kind: controlops.Replay, Version: 3}},
		{"filter", work{Kind: controlops.Resolve, Verdict: command.ResolveRetry, Filter: filter{Reason: record.ReasonExhausted}}},
		{"generation", work{Kind: controlops.Resolve, Verdict: command.ResolveRetry, Messages: append(one, one...), Generation: 1}},
		{"", work{Kind: controlops.Resolve, Verdict: command.ResolveRetry, Messages: one}},
		{"attempt", work{Kind: controlops.Resolve, Verdict: command.ResolveRetry, Attempt: 1}},
		{"verdict", work{Kind: controlops.Resolve, Messages: one, Attempt: 1}},
		{"evidence", work{Kind: controlops.Resolve, Messages: one, Attempt: 1, Verdict: command.ResolveRetry, Evidence: "\xff"}},
	} {
		got := ""
		if v := c.w.Check(); v != nil {
			got = v.Field
		}
		if got != c.field {
			t.Errorf("%+v: %q, want %q", c.w, got, c.field)
		}
	}
}

// TestTargets: an operation works on the shards of its messages, of its slots, or on all.
func TestTargets(t *testing.T) {
	slots := []uint16{5, 2, 7}
	for name, c := range map[string]struct {
		w    controlops.Work
		want []uint16
	}{
		"messages":        {controlops.Work{Kind: controlops.Replay, Messages: []record.MessageID{message(4, 1), message(1, 1), message(4, 2)}}, []uint16{1, 4}},
		"everything":      {controlops.Work{Kind: controlops.Replay}, []uint16{0, 1, 2}},
		"one destination": {controlops.Work{Kind: controlops.Replay, Filter: controlops.Filter{Destination: "d"}}, []uint16{2, 5, 7}},
		"all its lanes":   {controlops.Work{Kind: controlops.PauseLane, Destination: "d", AllSlots: true}, []uint16{2, 5, 7}},
		"one lane":        {controlops.Work{Kind: controlops.PauseLane, Destination: "d", Slot: 2}, []uint16{7}},
		"no such lane":    {controlops.Work{Kind: controlops.PauseLane, Destination: "d", Slot: 3}, nil},
		"pending":         {controlops.Work{Kind: controlops.RepinMessages, Destination: "d"}, []uint16{2, 5, 7}},
	} {
		if got := c.w.Targets(slots, 3); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// TestWhole: an operation is done exactly when its targets are.
func TestWhole(t *testing.T) {
	const (
		pending, applying, completed = controlops.TargetPending, controlops.TargetApplying, controlops.TargetCompleted
		rejected, cancelled          = controlops.TargetRejected, controlops.TargetCancelled
	)
	for _, c := range []struct {
		targets     []controlops.TargetState
		outstanding bool
		want        controlops.State
	}{
		{[]controlops.TargetState{pending, pending}, false, controlops.Registered},
		{[]controlops.TargetState{pending, applying}, false, controlops.Applying},
		{[]controlops.TargetState{pending, completed}, true, controlops.Applying},
		{[]controlops.TargetState{pending, rejected}, false, controlops.Applying},
		{[]controlops.TargetState{completed, completed}, false, controlops.Completed},
		{[]controlops.TargetState{completed, completed}, true, controlops.Outstanding},
		{[]controlops.TargetState{completed, rejected}, false, controlops.Outstanding},
		{[]controlops.TargetState{rejected, rejected}, true, controlops.Rejected},
		{[]controlops.TargetState{completed, cancelled}, false, controlops.Cancelled},
		{[]controlops.TargetState{rejected, cancelled}, false, controlops.Cancelled},
	} {
		if got := controlops.CombineStates(c.targets, c.outstanding); got != c.want {
			t.Errorf("%v, outstanding %v: %s, want %s", c.targets, c.outstanding, got, c.want)
		}
	}
}

// TestNames: a name leads back to its kind, or to the kind that a request for it begins as.
func TestNames(t *testing.T) {
	beginsAs := map[controlops.Kind]controlops.Kind{
		controlops.SuspendNamespace: controlops.DeleteNamespace,
		controlops.CancelSweep:      controlops.CancelMessages,
		controlops.RecoverSweep:     controlops.Recover,
	}
	for k := controlops.AddNode; k <= controlops.RecoverSweep; k++ {
		if got := controlops.KindNamed(k.String()); got != cmp.Or(beginsAs[k], k) {
			t.Errorf("kind %d is named %s, like kind %d", k, k, got)
		}
	}
	if got := controlops.KindNamed("backup"); got.Known() {
		t.Errorf("an unknown name gives %s", got)
	}
	if got := controlops.Kind(200).String(); got != "Kind(200)" {
		t.Error(got)
	}
	if (&controlops.Work{Kind: controlops.Replay}).PerSecond() != controlops.DefaultReplayRate || (&controlops.Work{Kind: controlops.Purge}).PerSecond() != controlops.DefaultRate ||
		(&controlops.Work{Rate: 3}).PerSecond() != 3 {
		t.Error("rates")
	}
}
