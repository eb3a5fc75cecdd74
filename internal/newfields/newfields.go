// Package newfields finds the fields of a request that the first release does not know. Over gRPC its nodes ignore
// them, and would carry out a different request than the one that was made.
package newfields

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// lastReleased is the highest field number of the first release, for each request message that has grown since.
var lastReleased = map[protoreflect.Name]protoreflect.FieldNumber{
	"HttpTarget": 7, "HttpTls": 1, "RetryPolicy": 7, "CircuitPolicy": 5, "CloseLane": 2, "CreateOperationRequest": 39,
	"SecretReference": 3, "StandardWebhooks": 2,
	"DeadLetterFilter": 6, "DeadLetterExportPolicy": 2, "ListDeadLettersRequest": 11,
}

// In returns the paths of the new fields that a request sets. A tracestate is not among them: it may be dropped.
func In(request any) []string {
	switch r := request.(type) {
	case *sealanev1.ApplyDestinationRequest:
		return walk(r.GetDestination(), "")
	case *sealanev1.CreateOperationRequest:
		return walk(r, "")
	case *sealanev1.ListDeadLettersRequest:
		return walk(r, "")
	case *sealanev1.SubmitRequest: // without reflection, since every message comes this way
		if len(r.GetHeaders()) > 0 {
			return []string{"headers"}
		}
	case *sealanev1.SubmitBatchRequest:
		for _, m := range r.GetMessages() {
			if paths := In(m); paths != nil {
				return paths
			}
		}
	}
	return nil
}

func walk(message proto.Message, prefix string) (paths []string) {
	m := message.ProtoReflect()
	last, grown := lastReleased[m.Descriptor().Name()]
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch path := prefix + string(f.Name()); {
		case grown && f.Number() > last:
			paths = append(paths, path)
		case f.Message() != nil && f.Cardinality() != protoreflect.Repeated:
			paths = append(paths, walk(v.Message().Interface(), path+".")...)
		}
		return true
	})
	slices.Sort(paths)
	return paths
}
