package calls

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// goal is a class of requests of which one must succeed: those of a method, of a kind of operation, or with one enum
// value at one place.
type goal struct {
	method string
	path   string // the field that must be set, such as "purge.filter.reason"; empty for any request of the method
	value  string // that field's enum value, if it is an enum
}

func (g goal) String() string { return strings.TrimSpace(g.method + " " + g.path + " " + g.value) }

// call returns the kind of operation, or else the method.
func (g goal) call() string {
	if g.method != "CreateOperation" {
		return g.method
	}
	kind, _, _ := strings.Cut(g.path, ".")
	return kind
}

// impossible says why a goal cannot succeed, or returns "". Its requests are still made, and must be refused.
func (g goal) impossible() string {
	selectsDeadLettersBy := func(field string) bool {
		return strings.HasSuffix(g.path, "filter."+field) || g.method == "ListDeadLetters" && g.path == field
	}
	switch {
	case selectsDeadLettersBy("state") && g.value != "DEAD_LETTERED" && g.value != "EXPIRED":
		return "no dead letter has this state"
	case selectsDeadLettersBy("reason") && (g.value == "DISCARDED" || g.value == "ERASED"):
		return "no dead letter has this reason"
	}
	return ""
}

// goalSet is safe for concurrent use.
type goalSet struct{ members sync.Map }

func (s *goalSet) add(g goal) { s.members.Store(g, true) }

func (s *goalSet) has(g goal) bool {
	_, ok := s.members.Load(g)
	return ok
}

// methods has the methods of the public API by name.
var methods = func() map[string]protoreflect.MethodDescriptor {
	found := map[string]protoreflect.MethodDescriptor{}
	api := new(sealanev1.SubmitRequest).ProtoReflect().Descriptor().ParentFile().Package()
	protoregistry.GlobalFiles.RangeFilesByPackage(api, func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			if file.Services().Get(i).Name() == "SignInService" {
				continue // it changes no state, and needs an identity provider; test/console covers it
			}
			list := file.Services().Get(i).Methods()
			for j := range list.Len() {
				name := string(list.Get(j).Name())
				if found[name] != nil {
					panic("two services have a method " + name)
				}
				found[name] = list.Get(j)
			}
		}
		return true
	})
	return found
}()

// allGoals returns the goals in a fixed order. An enum's zero value has no goal, because it is the absent field.
func allGoals() (goals []goal) {
	for _, method := range slices.Sorted(maps.Keys(methods)) {
		if method != "CreateOperation" {
			goals = append(goals, goal{method: method})
		}
		if method == "PreviewApply" {
			continue // its enums are those of the apply calls, whose goals TestDryRunsAgreeWithApplies previews
		}
		walkFields(methods[method].Input(), nil, func(fields []protoreflect.FieldDescriptor) {
			var names []string
			for _, field := range fields {
				names = append(names, string(field.Name()))
			}
			g := goal{method: method, path: strings.Join(names, ".")}
			if g.path == "repeat_changes" {
				return // it needs a restored cluster, which the model's driver has
			}
			if method == "CreateOperation" && len(fields) == 1 && inOneof(fields[0]) {
				goals = append(goals, g)
			}
			if slices.Contains(names, "sqs") {
				return // the receiver is no queue; TestPortalOffers in test/node has one
			}
			for _, g.value = range enumOf(fields[len(fields)-1]) {
				goals = append(goals, g)
			}
		})
	}
	return goals
}

// walkFields visits each field that a request can have, with the fields that lead to it.
func walkFields(
	m protoreflect.MessageDescriptor, above []protoreflect.FieldDescriptor, visit func([]protoreflect.FieldDescriptor),
) {
	for _, field := range inputFields(m) {
		path := append(slices.Clone(above), field)
		visit(path)
		if isNested(field) {
			walkFields(field.Message(), path, visit)
		}
	}
}

// inputFields leaves out the output-only fields of a definition, which are numbered from its version upwards.
func inputFields(m protoreflect.MessageDescriptor) (fields []protoreflect.FieldDescriptor) {
	all := m.Fields()
	version := all.ByName("version")
	isDefinition := version != nil && all.ByName("created_at") != nil
	for i := range all.Len() {
		if !isDefinition || all.Get(i).Number() < version.Number() {
			fields = append(fields, all.Get(i))
		}
	}
	return fields
}

// isNested reports whether a field holds messages of the API, as opposed to a map or a well-known type.
func isNested(field protoreflect.FieldDescriptor) bool {
	m := field.Message()
	return m != nil && !field.IsMap() && m.ParentFile().Package() == field.ParentFile().Package()
}

func inOneof(field protoreflect.FieldDescriptor) bool {
	return field.ContainingOneof() != nil && !field.ContainingOneof().IsSynthetic()
}

// enumOf returns the names of a field's enum values except zero, or nil if the field holds no enum.
func enumOf(field protoreflect.FieldDescriptor) (names []string) {
	if field.IsMap() {
		field = field.MapValue()
	}
	if field.Enum() == nil {
		return nil
	}
	declared := field.Enum().Values()
	for i := 1; i < declared.Len(); i++ {
		names = append(names, string(declared.Get(i).Name()))
	}
	return names
}

// keyOf returns a field's name in the tables, such as "Purge.filter".
func keyOf(field protoreflect.FieldDescriptor) string {
	return string(field.ContainingMessage().Name()) + "." + string(field.Name())
}
