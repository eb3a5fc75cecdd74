package controlops_test

import (
	"fmt"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/shard/record"
)

// The texts are stored by the control group, so they are pinned. Earlier versions have stored nothing but the texts.
func TestRemaindersAddUp(t *testing.T) {
	refusals := []record.Refusal{
		{Reason: "NOT_REPLAYABLE", Detail: "is pending", Count: 1},
		{Reason: "MESSAGE_HELD", Detail: "is held", Count: 2},
	}
	var (
		clean    = record.OperationRecord{Done: true, Applied: 1}
		open     = record.OperationRecord{Done: true, Applied: 1, Outstanding: 4}
		partly   = record.OperationRecord{Done: true, Applied: 1, Failed: 3, Refusals: refusals}
		rejected = record.OperationRecord{Done: true, Failed: 3, Refusals: refusals}
		waiting  = record.OperationRecord{Waiting: "LANE_FULL"}
	)
	for _, c := range []struct {
		records []record.OperationRecord
		want    string
	}{
		{[]record.OperationRecord{clean}, ""},
		{[]record.OperationRecord{open, clean, open}, "8 still in flight or uncertain"},
		{[]record.OperationRecord{open, partly, rejected}, "6 refused, for example: MESSAGE_HELD is held"},
		{[]record.OperationRecord{rejected, partly}, "6 refused, for example: NOT_REPLAYABLE is pending"},
		{[]record.OperationRecord{clean, waiting}, "waits: LANE_FULL"},
	} {
		var targets, old []controlops.TargetResult
		for _, r := range c.records {
			result := controlops.ResultOf(&r)
			targets = append(targets, result)
			result.Remainder = controlops.Remainder{}
			old = append(old, result)
		}
		if got := controlops.DescribeRemainder(targets); got != c.want {
			t.Errorf("DescribeRemainder(%+v) = %q, want %q", targets, got, c.want)
		}
		if got := controlops.DescribeRemainder(old); got != c.want {
			t.Errorf("DescribeRemainder(%+v) = %q, want %q", old, got, c.want)
		}
	}
}

func TestRemainderDoesNotDependOnTheWording(t *testing.T) {
	refusals := []record.Refusal{{Reason: "MESSAGE_HELD", Detail: "is held", Count: 1}}
	for _, c := range []struct {
		record record.OperationRecord
		want   controlops.Remainder
	}{
		{record.OperationRecord{Action: record.ActionCancel, Outstanding: 4}, controlops.Remainder{Open: 4}},
		{record.OperationRecord{Action: record.ActionErase, Outstanding: 1}, controlops.Remainder{MoreToErase: true}},
		{
			record.OperationRecord{Action: record.ActionErase, Outstanding: 1, Failed: 1, Refusals: refusals},
			controlops.Remainder{Example: "MESSAGE_HELD is held", MoreToErase: true},
		},
	} {
		c.record.Done = true
		c.record.Applied = 1
		result := controlops.ResultOf(&c.record)
		result.Detail = "in other words"
		if got := result.Left(); got != c.want {
			t.Errorf("%+v has left %+v, want %+v", c.record, got, c.want)
		}
	}
}

func TestErasureOfAnEarlierVersionGoesOn(t *testing.T) {
	stored := controlops.TargetResult{Detail: "more may have the attribute; repeat the erasure with its next_page_token"}
	if !stored.Left().MoreToErase {
		t.Error("the erasure counts as complete")
	}
}

// An old detail has at most one meaning, and an example comes back whatever it quotes.
func FuzzOldDetail(f *testing.F) {
	f.Add("3 still in flight or uncertain", uint64(3))
	f.Add("2 refused, for example: x", uint64(2))
	f.Fuzz(func(t *testing.T, text string, failed uint64) {
		if left := (controlops.TargetResult{Detail: text, Failed: failed}).Left(); left.Example != "" && left.Open > 0 {
			t.Errorf("%q is read as %+v", text, left)
		}
		stored := controlops.TargetResult{Detail: fmt.Sprint(failed, " refused, for example: ", text), Failed: failed}
		if left := stored.Left(); left != (controlops.Remainder{Example: text}) {
			t.Errorf("%q is read as %+v", stored.Detail, left)
		}
	})
}
