package client

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/test/support/testwait"
)

func TestEveryTextOfAWriteIsChecked(t *testing.T) {
	bad := protoreflect.ValueOfString("\xff")
	for _, req := range []writeRequest{&sealanev1.SubmitRequest{}, &sealanev1.PublishRequest{}} {
		m := req.ProtoReflect()
		for i := range m.Descriptor().Fields().Len() {
			fd := m.Descriptor().Fields().Get(i)
			switch {
			case fd.IsMap() && fd.MapValue().Kind() == protoreflect.BytesKind:
				m.Mutable(fd).Map().Set(bad.MapKey(), protoreflect.ValueOfBytes(nil))
			case fd.IsMap():
				m.Mutable(fd).Map().Set(bad.MapKey(), bad)
			case fd.Kind() == protoreflect.StringKind:
				m.Set(fd, bad)
			default:
				continue
			}
			if e := unsendable(req); e == nil || e.Field != string(fd.Name()) {
				t.Errorf("%s: %v", fd.FullName(), e)
			}
			m.Clear(fd)
		}
	}
}

func TestPublisherGivesUpOnANodeWithoutStreams(t *testing.T) {
	old := newFakeCluster(t, 1)
	ctx := testwait.Context(t, time.Minute)
	_, err := old.dial(old.addrs(), Options{RetryFor: time.Hour}).PublishBatch(ctx, []Entry{{Stream: "orders"}})
	if e, ok := AsError(err); !ok || e.Code != codes.Unimplemented || ctx.Err() != nil {
		t.Errorf("got %v; context: %v", err, ctx.Err())
	}
}
