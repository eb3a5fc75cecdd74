package idempotent

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// A new call fails this test until its author has either marked it or listed it here.
func TestUnmarkedCalls(t *testing.T) {
	want := strings.Fields(`ApplyDestination ApplyPlatform ApplyStream ApplySubscription Cancel CreateApiKey CreateInvitation
		DeleteDestination DeleteNamespace DeletePlatform DeleteStream DeleteSubscription FinishSignIn Publish PublishBatch Read Reschedule
		RotateSecret Submit SubmitBatch UpdateDestination`)
	var got []string
	protoregistry.GlobalFiles.RangeFilesByPackage("sealane.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				streams := m.IsStreamingClient() || m.IsStreamingServer()
				if !streams && !Call(fmt.Sprintf("/%s/%s", service.FullName(), m.Name())) {
					got = append(got, string(m.Name()))
				}
			}
		}
		return true
	})
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the calls that are not marked idempotent are\n%v, want\n%v", got, want)
	}
	for _, name := range []string{"", "/sealane.v1.QueryService/Unknown", "/sealane.v1.Message/id"} {
		if Call(name) {
			t.Errorf("%q counts as idempotent", name)
		}
	}
}
