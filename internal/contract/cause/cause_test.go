package cause

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestCodeDecidesAndTextStays(t *testing.T) {
	sentinel := errors.New("refused")
	local := fmt.Errorf("n1: %w", Mark(sentinel, Outdated, "n1@01"))
	sent := Status(codes.FailedPrecondition, local)
	for _, err := range []error{local, sent, fmt.Errorf("hello: %w", sent)} {
		if got := Of(err); got.Code != Outdated || !slices.Equal(got.IDs, []string{"n1@01"}) {
			t.Errorf("%v has the cause %v", err, got)
		}
	}
	if !errors.Is(local, sentinel) || status.Convert(sent).Message() != "n1: refused" {
		t.Errorf("the mark has changed the error: %v, %v", local, sent)
	}

	// A node or a directory may have any name.
	named := errors.New("node damaged-1 is stopping")
	for _, got := range []Cause{Of(nil), Of(named), Of(Status(codes.Unavailable, named))} {
		if got.Code != Other {
			t.Errorf("got %v, want no cause", got)
		}
	}
}
