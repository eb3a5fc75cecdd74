package operations

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Request finds the field by its type, so two operations must not share a type of parameters.
func TestRequestHasTheKindOfItsParameters(t *testing.T) {
	empty := new(sealanev1.CreateOperationRequest).ProtoReflect()
	kinds := empty.Descriptor().Oneofs().ByName("parameters").Fields()
	for i := range kinds.Len() {
		want := kinds.Get(i)
		if got := parametersOf(Request(empty.NewField(want).Message().Interface())); got != want {
			t.Errorf("the parameters of %s make a request for %s", want.Name(), got.Name())
		}
	}
}
