// Package hide keeps payloads from callers with hide_payloads. A receiver or a consumer may quote a payload in its
// error, so their texts are hidden too, and so are the filters by which such a text could be guessed.
package hide

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/server/access"
	"github.com/sealane/sealane/server/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const placeholder = "(hidden)"

// Response returns what a caller may see of a response. It does not change m, of which a service may share parts.
func Response(caller *access.Caller, m proto.Message) proto.Message {
	if !caller.HidesPayloads() {
		return m
	}
	m = proto.Clone(m)
	_ = each(m, func(part proto.Message) error { // it returns only the errors of this function
		hideIn(part)
		return nil
	})
	return m
}

func hideIn(part proto.Message) {
	switch m := part.(type) {
	case *sealanev1.Message:
		m.Payload = nil
		m.PayloadSha256 = "" // a short payload can be guessed from it
		m.Headers = nil
		m.PayloadHidden = true
	case *sealanev1.Entry:
		m.Payload = nil
		m.PayloadHidden = true
	case *sealanev1.Attempt:
		m.RequestHeaders = nil
		m.RequestSha256 = "" // everything else that it covers is visible
	case *sealanev1.Evidence:
		replace(&m.Detail, &m.ResponseBody)
		m.Details = nil // the receiver's headers
	case *sealanev1.UncertainAttempt:
		if detail := m.GetLedger().GetOutcome().GetEvidence().GetDetail(); detail != "" {
			m.Known = slices.DeleteFunc(m.Known, func(fact string) bool { return strings.Contains(fact, detail) })
		}
	case *sealanev1.ProbeReport:
		replace(&m.Detail)
	case *sealanev1.Circuit:
		m.LastErrorDetail = ""
	case *sealanev1.DeadLetter:
		m.Error = m.LastErrorClass
	case *sealanev1.DeadLetterFilter: // in an operation, which somebody else may have made
		replace(&m.Error, &m.Selector)
	}
}

func replace(texts ...*string) {
	for _, text := range texts {
		if *text != "" {
			*text = placeholder
		}
	}
}

// CheckRequest refuses a request that selects dead letters by a text which its caller may not see.
func CheckRequest(caller *access.Caller, m proto.Message) error {
	if !caller.HidesPayloads() {
		return nil
	}
	return each(m, func(part proto.Message) error {
		filter, _ := part.(*sealanev1.DeadLetterFilter)
		if list, ok := part.(*sealanev1.ListDeadLettersRequest); ok {
			filter = &sealanev1.DeadLetterFilter{Error: list.GetError(), Selector: list.GetSelector()}
		}
		s, err := request.ExpandSelector(caller.Namespace, "", filter)
		if err == nil && (s.Filter.GetError() != "" || s.ErrorHash != 0 || s.CauseHash != 0) {
			return fmt.Errorf("%w: with hide_payloads, select by error_class and not by the text of an error",
				access.ErrRole)
		}
		return err
	})
}

// each visits m and all messages within it, each before its parts.
func each(m proto.Message, visit func(proto.Message) error) error {
	return protorange.Range(m.ProtoReflect(), func(path protopath.Values) error {
		if part, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			return visit(part.Interface())
		}
		return nil
	})
}
