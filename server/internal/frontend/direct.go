package frontend

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/internal/apierr"
)

// direct carries the calls of the HTTP door to the services: the same handlers behind the same rules as over gRPC, with no connection between.
// A path can be written in many ways; what counts is the call that it turned out to be.
type direct struct {
	guard   *guard
	methods map[string]directMethod
}

type directMethod struct {
	server any
	desc   grpc.MethodDesc
}

func newDirect(g *guard, s *Services) *direct {
	c := &direct{guard: g, methods: map[string]directMethod{}}
	for _, one := range s.all() {
		for _, m := range one.desc.Methods {
			c.methods["/"+one.desc.ServiceName+"/"+m.MethodName] = directMethod{one.server, m}
		}
	}
	return c
}

// allowed tells whether the caller in a context may make a call.
func (c *direct) allowed(ctx context.Context, method string) error {
	if err := access.From(ctx).May(access.OfCall(method)); err != nil {
		return refused(method, err)
	}
	return nil
}

// Invoke makes one call. Neither request nor answer is copied, only the answer's top.
func (c *direct) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	if err := c.allowed(ctx, method); err != nil {
		return err
	}
	m, ok := c.methods[method]
	if !ok {
		return apierr.Response(apierr.ErrUnimplemented)
	}
	if err := c.guard.decoded(ctx, args); err != nil {
		return apierr.Response(err)
	}
	if md, ok := metadata.FromOutgoingContext(ctx); ok {
		ctx = metadata.NewIncomingContext(ctx, md)
	}
	out, err := m.desc.Handler(m.server, ctx, func(any) error { return nil },
		func(ctx context.Context, _ any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			return c.guard.request(ctx, args, info, next)
		})
	if err != nil {
		return err
	}
	to := reply.(proto.Message).ProtoReflect()
	out.(proto.Message).ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		to.Set(f, v)
		return true
	})
	return nil
}

// NewStream refuses: the HTTP door has one call with a stream and serves it itself.
func (c *direct) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, apierr.Response(apierr.ErrUnimplemented)
}
