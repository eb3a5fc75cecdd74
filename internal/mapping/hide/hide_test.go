package hide

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/phrase/frozen"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func callerWith(namespace string, roles access.Roles) *access.Caller {
	return &access.Caller{Name: "me", Namespace: namespace, Roles: roles}
}

func TestEveryTextOfAResponseIsMarked(t *testing.T) {
	seen := map[protoreflect.FullName]bool{}
	var check func(m protoreflect.MessageDescriptor)
	check = func(m protoreflect.MessageDescriptor) {
		if m == nil || seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			if ContentOf(f) == sealanev1.Content_CONTENT_UNSPECIFIED {
				t.Errorf("%s needs a mark such as [(content) = PLAIN]; content.proto lists them", f.FullName())
			}
			check(partOf(f))
		}
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("sealane.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				check(methods.Get(j).Output())
			}
		}
		return true
	})
	if !seen["sealane.v1.Evidence"] {
		t.Error("the walk has not reached the parts of the responses")
	}
}

// A request has no marks, so it stands for a response whose marks were forgotten.
func TestUnmarkedTextIsHidden(t *testing.T) {
	whole := &sealanev1.SubmitRequest{Destination: "d", Payload: []byte("p"), Attributes: map[string]string{"a": "b"}}
	for _, c := range []struct {
		name   string
		caller *access.Caller
		want   proto.Message
	}{
		{"no limit", callerWith("default", access.Admin), whole},
		{"a reader", callerWith("default", access.Reader), &sealanev1.SubmitRequest{}},
		{"a customer", callerWith("acme", access.Admin), &sealanev1.SubmitRequest{}},
	} {
		if got := new(Filter).Response(c.caller, whole); !proto.Equal(got, c.want) {
			t.Errorf("%s gets %v, want %v", c.name, got, c.want)
		}
	}
}

func TestHotCallsAreNotCopied(t *testing.T) {
	caller, filter := callerWith("acme", access.Submitter|access.Consumer), &Filter{}
	for _, m := range []proto.Message{
		&sealanev1.SubmitResponse{}, &sealanev1.SubmitBatchResponse{}, &sealanev1.SubmitStreamResponse{},
		&sealanev1.PublishResponse{}, &sealanev1.PublishBatchResponse{}, &sealanev1.PublishStreamResponse{},
		&sealanev1.ReadResponse{}, &sealanev1.ConsumeResponse{}, &sealanev1.AckResponse{}, &sealanev1.NackResponse{},
		&sealanev1.GetClusterResponse{},
	} {
		if n := testing.AllocsPerRun(10, func() { filter.Response(caller, m) }); n != 0 {
			t.Errorf("%T costs %v allocations", m, n)
		}
	}
}

func TestProse(t *testing.T) {
	s := new(Filter).scopeOf(callerWith("acme", access.Reader))
	for text, want := range map[string]string{
		"msg_1 was purged by staff: INC":                  "msg_1 was purged by (hidden)",
		"1 refused: msg_1 was purged by me: a test":       "1 refused: msg_1 was purged by me: a test",
		"msg_1 was purged by : INC":                       "msg_1 was purged by (hidden)",
		"cancelled by operation op-1: INC":                "cancelled by operation op-1",
		"the connection was closed by the peer":           "the connection was closed by the peer",
		"no connection to https://a.example/T0K: refused": "no connection to https://a.example/(hidden): refused",
		"no connection to kafka://a:9092/orders: refused": "no connection to kafka://a:9092/orders: refused",
	} {
		if got := s.prose(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

func TestSigned(t *testing.T) {
	customer, operator := callerWith("acme", access.Reader), callerWith("default", access.Reader)
	for _, c := range []struct {
		caller              *access.Caller
		actor, reason, want string
	}{
		{operator, "staff", "INC. 1: x", "staff: INC. 1: x"},
		{operator, "staff", "", "staff"},
		{customer, "staff", "INC. 1: x", "(hidden)"},
		{customer, "me", "for a day", "me: for a day"},
		{customer, "portal:staff:Ann Lee", "gone", "portal:(hidden):Ann Lee: gone"},
		{customer, "", "INC", "(hidden)"},
		{nil, "staff", "INC", "(hidden)"},
	} {
		if got := Signed(c.caller, c.actor, c.reason); got != c.want {
			t.Errorf("%q with the reason %q is shown as %q, want %q", c.actor, c.reason, got, c.want)
		}
	}
}

// FuzzStoredSentences checks the parsers of package frozen where it matters: no reason can make an operator's words
// show.
func FuzzStoredSentences(f *testing.F) {
	for _, reason := range []string{"", "INC", "a: b", "x was purged by me: y", "cancelled by operation z: \n"} {
		f.Add(reason)
	}
	s := new(Filter).scopeOf(callerWith("acme", access.Reader))
	f.Fuzz(func(t *testing.T, reason string) {
		for _, write := range []func(reason string) string{
			func(reason string) string { return frozen.Purged("msg_1", "staff", reason) },
			func(reason string) string { return frozen.Cancelled("op-1", reason) },
		} {
			if got := s.prose(write(reason)); got != s.prose(write("")) || strings.Contains(got, "staff") {
				t.Errorf("%q is shown as %q", write(reason), got)
			}
		}
		if actor, got := frozen.CutSignature(frozen.Signature("staff", reason)); actor != "staff" || got != reason {
			t.Errorf("the signature with %q is read as %q and %q", reason, actor, got)
		}
	})
}
