package driver

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/test/model"
)

// methods has the calls of the public API by their names.
var methods = sync.OnceValue(func() map[string]protoreflect.MethodDescriptor {
	found := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage("sealane.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i).Methods()
			for j := range service.Len() {
				found[string(service.Get(j).Name())] = service.Get(j)
			}
		}
		return true
	})
	return found
})

// obj is a request, or a part of one. Its zero values and empty parts are left out, unless they are pointers.
type obj map[string]any

func (o obj) plain() map[string]any {
	kept := map[string]any{}
	for name, value := range o {
		switch v := value.(type) {
		case obj:
			if part := v.plain(); len(part) > 0 {
				kept[name] = part
			}
		case time.Duration:
			if v != 0 {
				kept[name] = fmt.Sprintf("%.3fs", v.Seconds())
			}
		default:
			if value != nil && !reflect.ValueOf(value).IsZero() {
				kept[name] = value
			}
		}
	}
	return kept
}

func (o obj) MarshalJSON() ([]byte, error) { return json.Marshal(o.plain()) }

// when returns a value if a condition holds, and otherwise leaves its field out.
func when(condition bool, value any) any {
	if condition {
		return value
	}
	return nil
}

// list returns a list of one text, or none.
func list(text string) any { return when(text != "", []string{text}) }

// caller makes calls through one node, with one credential.
type caller struct {
	*play
	node      int
	token     string // empty for the platform's key
	namespace string
}

func (p *play) platform(node int, namespace string) caller {
	return caller{play: p, node: node % 3, namespace: namespace}
}

// ask makes the call that the type of its response names, and repeats it while the node is unavailable.
func ask[R proto.Message](c caller, request any) (response R, err error) {
	method := methods()[strings.TrimSuffix(string(response.ProtoReflect().Descriptor().Name()), "Response")]
	message, isProto := request.(proto.Message)
	if !isProto {
		message = parse(method.Input(), request)
		c.noteUse(method, message) // not for a file, which only repeats what the nodes have said
	}
	conn, token := c.cluster.conn(c.node)
	if c.token != "" {
		token = c.token
	}
	ctx := metadata.AppendToOutgoingContext(c.t.Context(), "authorization", "Bearer "+token)
	if c.token == "" && c.namespace != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "sealane-namespace", c.namespace)
	}
	ctx, cancel := context.WithTimeout(ctx, c.patience)
	defer cancel()
	response = response.ProtoReflect().Type().New().Interface().(R)
	for {
		err = conn.Invoke(ctx, fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name()), message, response)
		if status.Code(err) != codes.Unavailable {
			return response, err
		}
		c.pause(100 * time.Millisecond)
	}
}

func parse(as protoreflect.MessageDescriptor, request any) proto.Message {
	messageType, err := protoregistry.GlobalTypes.FindMessageByName(as.FullName())
	if err != nil {
		panic(err)
	}
	text, err := json.Marshal(request)
	if err != nil {
		panic(err)
	}
	message := messageType.New().Interface()
	if err := protojson.Unmarshal(text, message); err != nil {
		panic(fmt.Sprintf("%s is no %s: %v", text, as.Name(), err))
	}
	return message
}

// must is ask for a call that must succeed.
func must[R proto.Message](c caller, request any) R {
	response, err := ask[R](c, request)
	if err != nil {
		c.fail("the call for a %T in %q fails: %v", response, c.namespace, err)
	}
	return response
}

// call is ask for a call of which only the answer matters.
func call[R proto.Message](c caller, request any) model.Answer {
	_, err := ask[R](c, request)
	return c.answer(err)
}

// sameAnswer has the reasons that the model does not tell apart.
var sameAnswer = map[string]model.Answer{
	"DESTINATION_NOT_FOUND": "NOT_FOUND", "SUBSCRIPTION_NOT_FOUND": "NOT_FOUND",
	"DESTINATION_IN_USE": "IN_USE", "SUBSCRIPTION_IN_USE": "IN_USE",
	"LANE_ALREADY_PAUSED": model.Accepted, "LANE_ALREADY_OPEN": model.Accepted,
}

func (c caller) answer(err error) model.Answer {
	if err == nil {
		return model.Accepted
	}
	c.note("step %d: %v", c.steps, err)
	return answerOf(apierr.ReasonOf(status.Convert(err)))
}

func answerOf(reason string) model.Answer {
	if same, found := sameAnswer[reason]; found {
		return same
	}
	return model.Answer(reason)
}

// operationPatience covers the two minutes for which a deletion waits after a backup.
const operationPatience = 150 * time.Second

// audited adds what every operation needs to its request.
func (c caller) audited(request obj) obj {
	request["operation_id"] = fmt.Sprint("op-", c.operations.Add(1))
	request["reason"] = "a story"
	return request
}

// operate creates an operation, and waits for its end.
func (c caller) operate(kind string, parameters obj) model.Answer {
	response, err := ask[*sealanev1.CreateOperationResponse](c, c.audited(obj{kind: &parameters}))
	return c.await(response.GetOperation(), err)
}

// await waits for the end of an operation, if there is one. One that names single messages has the answer that they got.
func (c caller) await(operation *sealanev1.Operation, err error) model.Answer {
	deadline := now().Add(operationPatience)
	for pause := 10 * time.Millisecond; err == nil && operation != nil && operation.CompletedAt == nil; pause += pause / 4 {
		if now().After(deadline) {
			c.fail("the operation has not ended: %v", operation)
		}
		c.pause(min(pause, time.Second))
		var response *sealanev1.GetOperationResponse
		response, err = ask[*sealanev1.GetOperationResponse](c, obj{"id": operation.OperationId})
		operation = response.GetOperation()
	}
	if err != nil {
		return c.answer(err)
	}
	for _, target := range operation.GetTargets() {
		if len(operation.GetReplay().GetMessageIds()) > 0 && len(target.Refusals) > 0 {
			return answerOf(target.Refusals[0].Reason)
		}
	}
	// An operation by filter is rejected if it has refused each message, which the lists will show.
	byFilter := cmp.Or(operation.GetReplay().GetFilter(), operation.GetPurge().GetFilter()) != nil ||
		operation.GetResolve() != nil || operation.GetCancelMessages() != nil || operation.GetRecover() != nil
	if operation.GetState() == sealanev1.OperationState_REJECTED && !byFilter {
		return c.answer(status.ErrorProto(operation.Error))
	}
	return model.Accepted
}
