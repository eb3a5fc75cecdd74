// Package idempotent tells which calls of the public API a client may repeat after it got no response.
//
// The protos are the only source: such a call has the option idempotency_level. The Go client and the generator of the
// other clients both use this package. A call without the option is repeated only if its request carries an ID, or
// after a refusal that proves that it had no effect.
package idempotent

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	_ "github.com/sealane/sealane/api/gen/sealane/v1" // registers the calls
)

// Call reports whether the protos mark a method as idempotent. fullMethod has gRPC's form, such as
// /sealane.v1.QueryService/GetMessage.
func Call(fullMethod string) bool {
	name := strings.Replace(strings.TrimPrefix(fullMethod, "/"), "/", ".", 1)
	descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if err != nil {
		return false
	}
	options, _ := descriptor.Options().(*descriptorpb.MethodOptions)
	return options.GetIdempotencyLevel() != descriptorpb.MethodOptions_IDEMPOTENCY_UNKNOWN
}
