package operationapi

import (
	"iter"
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/policy"
)

// A parameter of a request is stored in the field of the same name in a controlops.Work, its Filter, or a
// catalog.OperationParams, and is shown from there. Only a parameter whose stored form differs needs code: in work.go
// or cluster.go to read it, and in show_parameters.go to show it. A parameter without a stored field, such as the
// attribute of an erasure, is neither stored nor logged.

// renamed returns the fields of stored that have another name than their parameters.
func renamed(stored any) map[string]any {
	switch s := stored.(type) {
	case *controlops.Work:
		return map[string]any{
			"rate_per_second": &s.Rate,
			"event_type":      &s.Filter.EventType,
			"since":           &s.Filter.FailedAfter,
			"until":           &s.Filter.FailedBefore,
			"accepted_after":  &s.Filter.FailedAfter,
			"accepted_before": &s.Filter.FailedBefore,
			"deliver_after":   &s.Filter.DeliverAfter,
		}
	case *controlops.Filter:
		return map[string]any{"since_after": &s.FailedAfter, "since_before": &s.FailedBefore}
	case *catalog.OperationParams:
		return map[string]any{
			"node_id":      &s.Node,
			"from_node_id": &s.From,
			"to_node_id":   &s.To,
			"operation_id": &s.Operation,
			"to":           &s.Count,
			"replicas":     &s.Count,
		}
	}
	return nil
}

// parameter is a field of a message of the public API, with the field that stores it.
type parameter struct {
	name          string
	given, stored reflect.Value
}

// plain reports whether the parameter is stored as it is given.
func (p parameter) plain() bool {
	return p.given.Type() == p.stored.Type() || p.given.CanUint() && p.stored.CanUint()
}

// parameters lists the fields of m that have a field in the struct that stored points to.
func parameters(m proto.Message, stored any) iter.Seq[parameter] {
	others := renamed(stored)
	return func(yield func(parameter) bool) {
		for field, given := range reflect.ValueOf(m).Elem().Fields() {
			p := parameter{given: given, stored: reflect.ValueOf(stored).Elem().FieldByName(field.Name)}
			p.name, _, _ = strings.Cut(field.Tag.Get("json"), ",")
			if other, ok := others[p.name]; ok {
				p.stored = reflect.ValueOf(other).Elem()
			}
			if p.stored.IsValid() && !yield(p) {
				return
			}
		}
	}
}

// store copies the plain parameters, times and enums of m into stored. prefix is put before their names in errors.
func store(c *request.Checker, prefix string, m proto.Message, stored any) {
	for p := range parameters(m, stored) {
		switch given := p.given.Interface().(type) {
		case *timestamppb.Timestamp:
			upperBound := p.name == "until" || strings.HasSuffix(p.name, "_before")
			p.stored.SetInt(int64(c.Time(prefix+p.name, given, upperBound)))
		case protoreflect.Enum:
			p.stored.SetUint(uint64(c.Enum(prefix+p.name, given)))
		default:
			if p.plain() {
				p.stored.Set(p.given.Convert(p.stored.Type()))
			}
		}
	}
}

// load is the reverse of store. It returns m.
func load[M proto.Message](m M, stored any) M {
	for p := range parameters(m, stored) {
		_, enum := p.given.Interface().(protoreflect.Enum)
		if at, ok := p.stored.Interface().(policy.Time); ok {
			p.given.Set(reflect.ValueOf(convert.Timestamp(at)))
		} else if enum || p.plain() {
			p.given.Set(p.stored.Convert(p.given.Type()))
		}
	}
	return m
}

// parametersOf returns the kind of operation that a request asks for, and its parameters. The request must have some.
func parametersOf(m *sealanev1.CreateOperationRequest) (controlops.Kind, proto.Message) {
	name := request.KindOf(m)
	r := m.ProtoReflect()
	field := r.Descriptor().Fields().ByName(protoreflect.Name(name))
	return controlops.KindNamed(name), r.Mutable(field).Message().Interface()
}
