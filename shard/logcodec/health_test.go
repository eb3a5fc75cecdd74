package logcodec_test

import (
	"reflect"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

func healthSamples() []command.Command {
	return []command.Command{
		&command.AdvanceHealth{Lane: 1, Audience: 2, Notification: 3, Refused: true},
		&record.ReportHealth{
			Namespace: "ns", Destination: "d", Slot: 1, At: 2, Condition: 3, Cause: 2, Since: 5, ErrorClass: "class", Detail: "detail", Silent: true,
		},
		&command.WakeRelay{Namespace: "ns", Key: "s:p", Partition: 1},
	}
}

func TestHealthRoundTrips(t *testing.T) {
	circuit := policy.Circuit{DisableAfter: 1, DisableAfterGone: 2, NotifyAfter: 3}
	missed := []command.Missed{{Subscription: "s:p", Partition: 1, Seeks: 2, Through: 3, Entries: 4}}
	install := &command.InstallDestination{Destination: sampleDestination()}
	install.Destination.Circuit, install.Destination.Limits.RatePerMinute = circuit, 4
	for _, c := range append(healthSamples(),
		install,
		&command.SaveRelay{Cursors: []command.RelayProgress{{Stopped: true}}},
		&command.LaneEvent{Event: command.LaneBlocked},
		&command.ControlStep{Missed: missed},
	) {
		if got, err := logcodec.Decode(mustAppend(t, c)); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v is read as %+v (%v)", c, got, err)
		}
	}
	for _, c := range []catalog.Command{
		&catalog.ApplyDestination{Spec: catalog.Destination{Circuit: circuit, Lane: catalog.LaneLimits{RatePerMinute: 4}}},
		&catalog.RegisterOperation{
			Kind: controlops.ResumeLane, Work: &controlops.Work{Kind: controlops.ResumeLane, SkipMissed: true, Missed: missed},
		},
	} {
		if got, err := logcodec.DecodeCatalog(mustAppendCatalog(t, c)); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v is read as %+v (%v)", c, got, err)
		}
	}
}
