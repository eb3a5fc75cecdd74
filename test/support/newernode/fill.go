package newernode

import (
	"maps"
	"regexp"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/rules"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// leftOut matches the fields that would make a client dial an address, ask for another page, report a failure, or skip
// the rest of the response.
var leftOut = regexp.MustCompile(`_address$|^(next_page_token|next_after|tombstone|error|failed|set_by_profile)$`)

// ordinary gives the value that an enum has in responses when it is not to be unknown. It lists only the enums whose
// first value, the default, would make a client wait, such as the state of an unfinished operation.
var ordinary = map[protoreflect.FullName]protoreflect.EnumNumber{
	"sealane.v1.OperationState.Value": sealanev1.OperationState_COMPLETED.Number(),
}

// fill sets the fields of a message, except those that leftOut matches, and gives each list and map one element. outer
// lists the enclosing message types, so that a recursive type is not filled for ever.
func fill(m protoreflect.Message, unknown func(protoreflect.FullName) bool, outer []protoreflect.MessageDescriptor) {
	outer = append(outer, m.Descriptor())
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if leftOut.MatchString(string(f.Name())) || slices.Contains(outer, f.Message()) {
			continue
		}
		// In a oneof, keep the first field unless a later field can hold an unknown enum value.
		if o := f.ContainingOneof(); o != nil && m.WhichOneof(o) != nil && !holds(f, unknown) {
			continue
		}
		value := m.NewField(f)
		switch {
		case f.IsMap():
			key := sample(f.MapKey(), f.MapKey().Default(), unknown, outer).MapKey()
			value.Map().Set(key, sample(f.MapValue(), value.Map().NewValue(), unknown, outer))
		case f.FullName() == "sealane.v1.GetCallerResponse.calls": // the console offers only these
			for _, r := range routes() {
				value.List().Append(protoreflect.ValueOfString(string(r.method.Name())))
			}
		case f.IsList():
			value.List().Append(sample(f, value.List().NewElement(), unknown, outer))
		default:
			value = sample(f, value, unknown, outer)
		}
		m.Set(f, value)
	}
}

func sample(
	f protoreflect.FieldDescriptor, zero protoreflect.Value, unknown func(protoreflect.FullName) bool,
	outer []protoreflect.MessageDescriptor,
) protoreflect.Value {
	switch value := zero.Interface().(type) {
	case protoreflect.Message:
		if isOurs(value.Descriptor()) {
			fill(value, unknown, outer)
		}
	case protoreflect.EnumNumber:
		if unknown(f.Enum().FullName()) {
			return protoreflect.ValueOfEnum(Number)
		}
		return protoreflect.ValueOfEnum(max(ordinary[f.Enum().FullName()], 1))
	case string:
		return protoreflect.ValueOfString("x")
	case uint32:
		if f.Name() == "apply_version" {
			return protoreflect.ValueOfUint32(uint32(rules.Newest) + 1)
		}
		return protoreflect.ValueOfUint32(1)
	case uint64:
		return protoreflect.ValueOfUint64(1)
	}
	return zero
}

// holds reports whether a message field contains, at any depth, an enum to which the fake node gives an unknown value.
func holds(f protoreflect.FieldDescriptor, unknown func(protoreflect.FullName) bool) bool {
	found := map[protoreflect.FullName]bool{}
	addEnums(found, f.Message(), nil)
	return slices.ContainsFunc(slices.Collect(maps.Keys(found)), unknown)
}

func isOurs(m protoreflect.MessageDescriptor) bool { return m.ParentFile().Package() == "sealane.v1" }

func addEnums(
	found map[protoreflect.FullName]bool, m protoreflect.MessageDescriptor, outer []protoreflect.MessageDescriptor,
) {
	if m == nil || !isOurs(m) || slices.Contains(outer, m) {
		return
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if f.Enum() != nil {
			found[f.Enum().FullName()] = true
		}
		addEnums(found, f.Message(), append(outer, m))
	}
}
