package changes

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Merge returns a copy of base that has the values of after wherever those differ from before. A list and a secret
// are each one value.
func Merge[M proto.Message](base, before, after M) M {
	merged := base.ProtoReflect().New()
	proto.Merge(merged.Interface(), base)
	merge(merged, before.ProtoReflect(), proto.CloneOf(after).ProtoReflect())
	return merged.Interface().(M)
}

func merge(base, before, after protoreflect.Message) {
	fields := base.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		was, is := before.Get(f), after.Get(f)
		switch {
		case before.Has(f) == after.Has(f) && was.Equal(is):
		case f.IsMap():
			mergeMap(base.Mutable(f).Map(), was.Map(), is.Map())
		case !after.Has(f):
			base.Clear(f)
		case hasSettings(f):
			merge(base.Mutable(f).Message(), was.Message(), is.Message())
		default:
			base.Set(f, is)
		}
	}
}

func mergeMap(base, before, after protoreflect.Map) {
	for key := range before.Range {
		if !after.Has(key) {
			base.Clear(key)
		}
	}
	for key, value := range after.Range {
		if !value.Equal(before.Get(key)) {
			base.Set(key, value)
		}
	}
}

// hasSettings reports whether a field is a group of settings, and not one value such as a duration or a secret.
func hasSettings(f protoreflect.FieldDescriptor) bool {
	secret := (*sealanev1.SecretReference)(nil).ProtoReflect().Descriptor()
	m := f.Message()
	return m != nil && !f.IsList() && m != secret && m.ParentFile().Package() == f.ParentFile().Package()
}
