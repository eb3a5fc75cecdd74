package operationapi

import (
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/internal/stream"
)

// newParameters gives out empty parameters of a kind, and returns them.
func newParameters(out *sealanev1.Operation, kind controlops.Kind) proto.Message {
	r := out.ProtoReflect()
	field := r.Descriptor().Fields().ByName(protoreflect.Name(kind.String()))
	r.Clear(field)
	return r.Mutable(field).Message().Interface()
}

// setWorkParameters converts the stored work of an operation on lanes or messages back to the parameters of its
// request.
func setWorkParameters(out *sealanev1.Operation, w *controlops.Work) {
	ids := make([]string, len(w.Messages))
	for i, id := range w.Messages {
		ids[i] = id.String()
	}
	var slot *uint32
	if !w.AllSlots {
		slot = &w.Slot
	}
	// Only the work of a sweep has no destination. Its parts have one each.
	allNamespaces := w.Destination == "" && w.Namespace == onCluster
	allDestinations := w.Destination == "" && !allNamespaces
	switch p := load(newParameters(out, w.Kind), w).(type) {
	case *sealanev1.Replay:
		p.Filter = filterOf(w)
		p.MessageIds = ids
		p.Version = versionText(w.Version)
	case *sealanev1.Purge:
		p.Filter = filterOf(w)
		p.MessageIds = ids
	case *sealanev1.AbandonExport:
		p.Filter = filterOf(w)
		p.MessageIds = ids
	case *sealanev1.Resolve:
		switch {
		case w.Named == 0 && w.Attempt == 0:
			p.Filter = load(&sealanev1.UncertainFilter{}, &w.Filter)
		case len(ids) == 1:
			p.MessageId = ids[0]
		default:
			p.MessageIds = ids
		}
	case *sealanev1.PauseLane:
		p.Slot = slot
	case *sealanev1.ResumeLane:
		p.Slot = slot
	case *sealanev1.ResetCircuit:
		p.Slot = slot
	case *sealanev1.CloseLane:
		p.Slot = slot
		p.DeleteDestination = w.RemovesDestination()
	case *sealanev1.RepinMessages:
		p.Version = versionText(w.Version)
	case *sealanev1.CancelMessages:
		p.AllDestinations = allDestinations
		p.AllNamespaces = allNamespaces
		if stream.IsSubscription(w.Destination) {
			p.Destination = ""
			p.Subscription = stream.Name(w.Destination)
		} else if stream.IsStream(w.Destination) {
			p.Destination = ""
			p.Stream = stream.Name(w.Destination)
		}
	case *sealanev1.Recover:
		p.AllDestinations = allDestinations
		p.AllNamespaces = allNamespaces
		p.EventTypes = strings.Fields(w.Filter.EventType)
		p.MessageId = strings.Join(ids, "") // one at most
	case *sealanev1.Seek:
		p.Subscription = stream.Name(w.Destination)
		p.To = w.SeekTo
	case *sealanev1.DeleteSubscription:
		p.Subscription = stream.Name(w.Destination)
	case *sealanev1.DeleteStream:
		p.Stream = stream.Name(w.Destination)
	case *sealanev1.Erase:
		p.EventIds = w.EventIDs()
		p.MessageIds = ids
		if !w.ErasesMany() {
			p.Stream = stream.Name(w.Destination)
			p.EntryId = stream.EntryID{Partition: w.Slot, Offset: w.Offset}.String()
		}
	case *sealanev1.DeleteNamespace:
		out.Namespace = "" // it is an operation on the cluster
		p.Namespace = w.Destination
	}
}

// setClusterParameters is setWorkParameters for a cluster operation.
func setClusterParameters(out *sealanev1.Operation, kind controlops.Kind, stored *catalog.OperationParams) {
	var shard uint32
	var oneShard *uint32
	if stored.Group != catalog.ControlGroup {
		shard = stored.Group - 1
		oneShard = &shard
	}
	switch p := load(newParameters(out, kind), stored).(type) {
	case *sealanev1.MoveReplica:
		p.Shard = shard
	case *sealanev1.TransferLeadership:
		p.Shard = shard
	case *sealanev1.Snapshot:
		p.Shard = oneShard
	case *sealanev1.VerifyDigests:
		p.Shard = oneShard
	case *sealanev1.RepairReplicas:
		p.Shard = oneShard
		p.ControlGroup = oneShard == nil && !stored.AllShards
	case *sealanev1.CancelOperation:
		p.OperationId = convert.PublicOperationID(stored.Operation)
	case *sealanev1.ApplyEndpointDefaults:
		p.AllNamespaces = stored.Namespace == ""
	case *sealanev1.DeleteNamespace:
		p.Grace = durationpb.New(stored.Grace)
	}
}

// filterOf returns an operation's dead-letter filter, or nil if the operation names messages. It tests Work.Named
// because a listing does not load the message IDs.
func filterOf(w *controlops.Work) *sealanev1.DeadLetterFilter {
	f := &w.Filter
	if w.Named > 0 {
		return nil
	}
	out := load(&sealanev1.DeadLetterFilter{}, f)
	if stream.IsStream(f.Destination) {
		out.Destination = ""
		out.Stream = stream.Name(f.Destination)
	} else if stream.IsKey(f.Destination) {
		out.Destination = ""
		out.Subscription = stream.Name(f.Destination)
	}
	if f.ErrorHash|f.CauseHash != 0 {
		out.Selector = request.Selector{Filter: out, ErrorHash: f.ErrorHash, CauseHash: f.CauseHash}.Text(w.Namespace)
	}
	return out
}

func versionText(v uint64) string {
	switch v {
	case 0:
		return "pinned"
	case controlops.VersionLatest:
		return latest
	}
	return strconv.FormatUint(v, 10)
}
