package calls

import (
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// followPreviews confirms a dry run, or counts again by the selector of a row. Neither may yield more than was shown.
func (r *run) followPreviews(x *exchange) {
	by := caller{node: x.node, namespace: x.namespace}
	switch m := x.last().(type) {
	case *sealanev1.CreateOperationResponse:
		if m.GetOperation().GetConfirmable() {
			r.confirm(by, x.request.(*sealanev1.CreateOperationRequest), m.GetOperation())
		}
	case *sealanev1.CountDeadLettersResponse:
		if len(m.GetGroups()) == 0 {
			return
		}
		request := proto.CloneOf(x.request.(*sealanev1.CountDeadLettersRequest))
		request.Filter = &sealanev1.DeadLetterFilter{Selector: m.GetGroups()[0].GetSelector()}
		again, _ := r.send(by, x.method, request).last().(*sealanev1.CountDeadLettersResponse)
		if len(again.GetGroups()) > 1 {
			r.t.Errorf("%s: the selector of its first row selects %v", x, again.GetGroups())
		}
	}
}

func (r *run) confirm(by caller, dryRun *sealanev1.CreateOperationRequest, preview *sealanev1.Operation) {
	request := proto.CloneOf(dryRun)
	request.OperationId = r.unique()
	request.Confirms = preview.GetOperationId()
	m := request.ProtoReflect()
	parameters := m.Mutable(m.WhichOneof(m.Descriptor().Oneofs().ByName("parameters"))).Message()
	parameters.Clear(parameters.Descriptor().Fields().ByName("dry_run"))
	x := r.send(by, "CreateOperation", request)
	if x.err != nil {
		return // another caller may have deleted what it is about
	}
	done, err := r.awaitOperation(x, request.OperationId)
	shown := preview.GetProgress().GetApplied() + preview.GetProgress().GetHeldCancelled()
	if err == nil && done.GetProgress().GetApplied() > shown {
		r.t.Errorf("%s has taken %d, and its dry run showed %d", x, done.GetProgress().GetApplied(), shown)
	}
}
