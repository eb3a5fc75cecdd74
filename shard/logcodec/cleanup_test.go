package logcodec_test

import (
	"errors"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

func cleanupSamples() []command.Command {
	return []command.Command{
		&command.DropPayloads{Lane: 1, Before: 2, Max: 3},
		&command.RemoveVersions{Namespace: "ns", Name: "billing", Versions: []uint64{4, 5}, Epoch: 6},
		&command.EraseDefinitions{Epoch: 7, Definitions: []command.Erasure{
			{Namespace: "ns", Name: "orders:hooks", Version: 8, PushesTo: "billing", Operation: "op"},
		}},
	}
}

func catalogCleanupSamples() []catalog.Command {
	definitions := []catalog.Erasure{{Name: catalog.Name{Namespace: "ns", Name: "billing"}, Version: 3}}
	return []catalog.Command{
		&catalog.IndexDefinitions{},
		&catalog.ClearNamespace{Name: "acme"},
		&catalog.UpdateNamespace{Name: "acme", Mask: catalog.MaskQuota, Actor: "ann", Reason: "why", Settings: catalog.NamespaceSettings{
			Description: "Acme", Labels: "plan=pro\n", Quota: catalog.Quota{Streams: catalog.Limit{Set: true}},
		}},
		&catalog.BeginErasure{Definitions: definitions},
		&catalog.FinishErasure{Epoch: 4, Definitions: definitions},
		&catalog.RemoveVersions{Namespace: "ns", Name: "billing", Versions: []uint64{1, 2}},
	}
}

// endpointSample sets the fields that versions 9 to 14 add to a definition.
func endpointSample() catalog.Destination {
	return catalog.Destination{
		PayloadRetention: 6, Description: "d", Labels: "a=b\n", Profile: "customer", SetByProfile: []string{"f"}, FollowNewest: true,
		Written: []string{"g"}, RecordsWritten: true, Defaults: []byte("e"), Given: []byte("h"), SwitchedOff: true, OffByPlatform: true, DeadLetter: catalog.DeadLetter{ExportExpired: true},
		HTTP:      &catalog.HTTPTarget{HeadersAsTyped: true},
		Subscribe: &catalog.Subscribe{Stream: "s", EventTypes: []string{"t"}, OptIn: []string{"u"}, Attributes: []catalog.AttributeChoice{{Name: "n", Values: []string{"v"}}}},
	}
}

func TestVersion9RoundTrips(t *testing.T) {
	install := &command.InstallDestination{Destination: sampleDestination(), Epoch: 3}
	install.Destination.PayloadRetention, install.Destination.FollowNewest, install.Destination.SwitchedOff = 4, true, true
	install.Destination.ExportExpired = true
	for _, c := range append(cleanupSamples(), install, &command.ControlStep{Epoch: 5},
		&command.ControlStep{Party: record.PartyKey}, &command.Relay{SeekParty: record.PartyLink},
		&command.Relay{Offsets: []uint64{6, 7}}, &command.SaveRelay{Local: []string{"s:d"}},
		&command.ControlStep{Action: record.ActionRecover, IncludeDelivered: true, IgnoreExpireAt: true},
		&command.ControlStep{Action: record.ActionCancel, Selection: command.Selection{Error: "e", EventType: "t", DeliverAfter: 4}},
		&command.ControlStep{
			Action: record.ActionCancel, Confirms: "dry", IncludeHeld: true, IncludeRestored: true, Missed: []command.Missed{{After: 5}},
			Selection: command.Selection{ErrorHash: 6, CauseHash: 7},
		},
		&command.ControlStep{Action: record.ActionErase, Entries: []command.EntryToErase{{Stream: "s:", Partition: 1, Offset: 2, AsOf: 3}}},
		&command.ControlStep{Action: record.ActionErase, Erase: command.EntryToErase{Partition: 1, Offset: 2, AsOf: 3}}) {
		if got, err := logcodec.Decode(mustAppend(t, c)); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v is read as %+v (%v)", c, got, err)
		}
	}
	for _, c := range append(catalogCleanupSamples(), &catalog.ApplyDestination{Spec: endpointSample(), Subscription: &catalog.Destination{Name: "s:d"}},
		&catalog.DeleteDestination{Accepted: catalog.Exposure{Group: "s:g", Maxlen: 2}},
		&catalog.RegisterOperation{Kind: controlops.Erase, Work: &controlops.Work{Kind: controlops.Erase, Offset: 7, AsOf: 8}},
		&catalog.RegisterOperation{
			Kind: controlops.Erase,
			Work: &controlops.Work{Kind: controlops.Erase, Entries: []command.EntryToErase{{Stream: "s:", Offset: 2}}, NextPage: "p"},
		},
		&catalog.RegisterOperation{
			Kind: controlops.Recover, Work: &controlops.Work{Kind: controlops.Recover, IncludeDelivered: true, IgnoreExpireAt: true, Unrelayed: 7, Dropped: 8},
		},
		&catalog.ApplyDestination{Accepted: catalog.Exposure{Group: "s:g", Maxlen: 2, MaxAge: 3}},
		&catalog.RegisterOperation{
			Kind: controlops.CancelMessages,
			Work: &controlops.Work{Kind: controlops.CancelMessages, Filter: controlops.Filter{Error: "e", EventType: "t", DeliverAfter: 4}},
		},
		&catalog.RegisterOperation{
			Kind: controlops.Purge,
			Work: &controlops.Work{
				Kind: controlops.Purge, Confirms: "dry", IncludeHeld: true, IncludeRestored: true,
				Filter: controlops.Filter{ErrorHash: 6, CauseHash: 7},
			},
		},
		&catalog.ApplyDestination{Party: record.PartyKey}, &catalog.DeleteDestination{Party: record.PartyLink},
		&catalog.RegisterOperation{
			Kind: controlops.Seek, Work: &controlops.Work{Kind: controlops.Seek, Party: record.PartyPlatform},
		},
		&catalog.ApplyDestination{AdoptedKey: "k", Home: "s:", Avoid: []uint16{0, 255}},
		&catalog.RegisterOperation{Kind: controlops.RotateKeys, Params: catalog.OperationParams{Authority: true}},
		&catalog.RegisterOperation{Accepted: catalog.Exposure{Group: "s:g", Maxlen: 2}}) {
		if got, err := logcodec.DecodeCatalog(mustAppendCatalog(t, c)); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v is read as %+v (%v)", c, got, err)
		}
	}
}

func TestControlGroupRefusesFieldsOfShards(t *testing.T) {
	for _, m := range []*logv1.CatalogCommand{
		{Kind: &logv1.CatalogCommand_RemoveVersions{RemoveVersions: &logv1.RemoveVersions{Epoch: 1}}},
		{Kind: &logv1.CatalogCommand_BeginErasure{BeginErasure: &logv1.Erasures{Epoch: 1}}},
		{Kind: &logv1.CatalogCommand_FinishErasure{FinishErasure: &logv1.Erasures{Definitions: []*logv1.Erasure{{PushesTo: "d"}}}}},
	} {
		b, err := proto.Marshal(m)
		if err == nil {
			_, err = logcodec.DecodeCatalog(b)
		}
		if !errors.Is(err, logcodec.ErrUnknown) {
			t.Errorf("%v: %v", m, err)
		}
	}
}
