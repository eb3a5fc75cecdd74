package history

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func TestUnknownDaysAreNotZero(t *testing.T) {
	const upgraded = `namespace: "acme" counted_since {seconds: 90000} total {coverage: PARTIAL}
		periods {coverage: UNKNOWN}
		periods {start {seconds: 86400} coverage: PARTIAL open: true usage {accepted: 2 accepted_bytes: 9}}`
	h := &sealanev1.History{}
	if err := prototext.Unmarshal([]byte(upgraded), h); err != nil {
		t.Fatal(err)
	}
	for form, want := range map[string]string{
		cli.OutputCSV:   "acme,1970-01-01,,,,,,,UNKNOWN,no,,, acme,1970-01-02,2,9,0,0,0,0,PARTIAL,yes,,,",
		cli.OutputTable: "acme 1970-01-01 - - - - - - UNKNOWN no acme 1970-01-02 2 9 0 0 0 0 PARTIAL yes",
	} {
		var out, warnings strings.Builder
		r := newReport(&cli.App{Output: form, Out: &out, Err: &warnings}, usageColumns(true, false, nil))
		r.add(h)
		if err := r.print(); err != nil {
			t.Fatal(err)
		}
		_, rows, _ := strings.Cut(out.String(), "\n")
		if got := strings.Join(strings.Fields(rows), " "); got != want {
			t.Errorf("%s: %s, want %s", form, got, want)
		}
		if !strings.Contains(warnings.String(), "before 1970-01-02T01:00:00") {
			t.Errorf("%s: the warning is %q", form, warnings.String())
		}
	}
}

func TestOneFailureIsNotRoundedAway(t *testing.T) {
	if got := successRate(&sealanev1.OutcomeCounts{Succeeded: 99_999, Unknown: 1}); got != "99.9%" {
		t.Errorf("the success rate is %s", got)
	}
}

func TestPercentile95(t *testing.T) {
	for want, counts := range map[string][3]uint64{"": {}, "<=1s": {95, 0, 5}, "<=2s": {94, 1, 5}, ">2s": {94, 0, 6}} {
		got := percentile95([]*sealanev1.ResponseTimeBucket{
			{UpTo: durationpb.New(time.Second), Count: counts[0]},
			{UpTo: durationpb.New(2 * time.Second), Count: counts[1]},
			{Count: counts[2]},
		})
		if got != want {
			t.Errorf("%v: %q, want %q", counts, got, want)
		}
	}
}
