package calls

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// portalCalls are sometimes made with the token of a portal link, for which the server has separate code.
var portalCalls = []string{
	"ApplyDestination", "UpdateDestination", "GetDestination", "ListDestinations", "DeleteDestination", "RotateSecret",
	"RevealSecret", "GetMessage", "ListMessages", "ListDestinationSummaries", "TraceEvent", "replay",
	"recover", "pause_lane", "resume_lane", "ListHistories",
}

// try draws a request and makes the call. If it returns nil, the goal is reached.
func (r *run) try(d *draw) error {
	by := caller{node: founder, namespace: d.namespace}
	if !d.minimal {
		by.node = pick(d, nodeIDs)
	}
	byCustomer := !d.minimal && slices.Contains(portalCalls, d.goal.call()) && d.random.IntN(8) == 0
	if byCustomer || d.goal.method == "GetPortal" || d.goal.method == "SignTestEvent" {
		by.link = d.lookup("link")
	}
	x := r.call(by, d.goal.method, d.expand(d.request()))
	r.t.Note("driver", "%s: %v", x, x.err)
	if err := r.outcome(x); err != nil {
		return fmt.Errorf("%s: %w", x, err)
	}
	r.reached.add(d.goal)
	r.readNextPages(x)
	r.followPreviews(x)
	return nil
}

// outcome returns nil if a call has succeeded with all its items. It waits for an operation that the call has begun.
func (r *run) outcome(x *exchange) error {
	if x.err != nil {
		return x.err
	}
	if m, ok := x.last().(interface{ GetOperation() *sealanev1.Operation }); ok {
		if x.method == "GetOperation" || x.method == "WatchOperation" || m.GetOperation() == nil {
			return nil
		}
		_, err := r.awaitOperation(x, m.GetOperation().GetOperationId())
		return err
	}
	if x.method == "ListOperations" {
		return nil // the errors in it are those of other calls
	}
	if failures := statusesIn(x.responses); len(failures) > 0 {
		return status.ErrorProto(failures[0])
	}
	return nil
}

// awaitOperation watches the operation that a call has begun, and returns an error unless it completes.
func (r *run) awaitOperation(x *exchange, id string) (*sealanev1.Operation, error) {
	follow := r.watchOperation
	if x.link != "" {
		follow = r.pollOperation
	}
	operation, err := follow(x, id)
	if err != nil {
		return nil, err
	}
	switch operation.GetState() {
	case sealanev1.OperationState_COMPLETED, sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING:
		return operation, nil
	case sealanev1.OperationState_REJECTED:
		if err := status.ErrorProto(operation.GetError()); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("the operation is %s", operation.GetState())
}

func (r *run) watchOperation(x *exchange, id string) (*sealanev1.Operation, error) {
	by := x.caller
	if x.concernsCluster() {
		by.namespace = "default"
	}
	watch := r.send(by, "WatchOperation", &sealanev1.WatchOperationRequest{Id: id})
	response, _ := watch.last().(*sealanev1.WatchOperationResponse)
	return response.GetOperation(), watch.err
}

// pollOperation is for a portal link, which may not watch, and whose operation IDs no other caller shares.
func (r *run) pollOperation(x *exchange, id string) (*sealanev1.Operation, error) {
	for {
		get := r.send(x.caller, "GetOperation", &sealanev1.GetOperationRequest{Id: id})
		response, _ := get.last().(*sealanev1.GetOperationResponse)
		ended := response.GetOperation().GetState() >= sealanev1.OperationState_COMPLETED
		if get.err != nil || ended || time.Since(x.began) > r.patience {
			return response.GetOperation(), get.err
		}
		r.t.Pause(500 * time.Millisecond)
	}
}

// operate runs a fixed operation to its end.
func (r *run) operate(namespace, kind, format string, args ...any) (*sealanev1.Operation, error) {
	id := r.unique()
	text := fmt.Sprintf(`{"operation_id": %q, "reason": "a check", %q: %s}`, id, kind, fmt.Sprintf(format, args...))
	x := r.call(caller{node: founder, namespace: namespace}, "CreateOperation", text)
	if x.err != nil {
		return nil, x.err
	}
	return r.awaitOperation(x, id)
}

func (r *run) readNextPages(x *exchange) {
	token := methods[x.method].Input().Fields().ByName("page_token")
	next := methods[x.method].Output().Fields().ByName("next_page_token")
	for range 2 {
		if next == nil || x.err != nil || !x.last().ProtoReflect().Has(next) {
			return
		}
		request := proto.Clone(x.request)
		request.ProtoReflect().Set(token, x.last().ProtoReflect().Get(next))
		x = r.send(x.caller, x.method, request)
	}
}
