// Package changes names the fields in which two versions of a definition differ, for the audit log, dry runs and
// apply_endpoint_defaults.
//
// A service passes what it has stored to Note, and whoever called the service reads that from a Change. The comparison
// follows the proto descriptors, so a new field needs no code here, unless it may hold a secret: see show.go.
package changes

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/input"
)

// Change is a definition before and after a call, as the API shows it. Before is a nil pointer for a new definition.
// The zero value is a call that has changed nothing.
type Change struct{ Before, After proto.Message }

type contextKey struct{}

// Watch returns a context for one call, and the Change that the call's service fills in.
func Watch(ctx context.Context) (context.Context, *Change) {
	c := &Change{}
	return context.WithValue(ctx, contextKey{}, c), c
}

// Watched reports whether Note has any effect, so that a service can skip the reads for it.
func Watched(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }

// Note records a definition before and after one step of a call. The Change keeps the first before and the last after.
// A later step on another kind of definition, such as a stream of a new namespace, is ignored.
func Note[M proto.Message](ctx context.Context, before, after M) {
	c, watched := ctx.Value(contextKey{}).(*Change)
	if !watched {
		return
	}
	c.Before = cmp.Or[proto.Message](c.Before, before)
	if _, sameKind := c.Before.(M); sameKind {
		c.After = after
	}
}

// Created reports whether the definition is new.
func (c Change) Created() bool { return c.Before != nil && !c.Before.ProtoReflect().IsValid() }

// Settings returns the sorted paths of the settings whose values differ.
func (c Change) Settings() []string { return differing(settingsOf(c.Before), settingsOf(c.After)) }

// Fields is like Settings, but if no setting differs, it returns the bookkeeping fields that differ; see bookkeepingOf.
func (c Change) Fields() []string {
	paths, _, _ := c.compare()
	return paths
}

func (c Change) compare() (paths []string, before, after values) {
	before, after = settingsOf(c.Before), settingsOf(c.After)
	if paths = differing(before, after); len(paths) > 0 || c.Created() {
		return paths, before, after
	}
	before, after = bookkeepingOf(c.Before), bookkeepingOf(c.After)
	return differing(before, after), before, after
}

func differing(before, after values) (paths []string) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if !before[path].Equal(after[path].Value) {
			paths = append(paths, path)
		}
	}
	return paths
}

// value is a single value, a list, a secret or an entry of a map. Its zero value is a field that is not set.
type value struct {
	protoreflect.Value
	field protoreflect.FieldDescriptor
}

// values is a flattened definition, by path.
type values map[string]value

func settingsOf(definition proto.Message) values {
	all := values{}
	if definition != nil {
		all.addMessage("", definition.ProtoReflect())
	}
	delete(all, "name")
	return all
}

// bookkeepingOf returns what a version stores beside its settings: where their values came from, and the order of the
// event types.
func bookkeepingOf(definition proto.Message) values {
	all := values{}
	if definition == nil {
		return all
	}
	for field, v := range definition.ProtoReflect().Range {
		switch name := string(field.Name()); name {
		case "sources":
			all.addField(name, field, v)
		case "set_by_profile", "set_by_default", "event_types":
			all[name] = value{v, field}
		}
	}
	return all
}

func (all values) addMessage(prefix string, m protoreflect.Message) {
	for field, v := range m.Range {
		if !input.IsOutputOnly(field) {
			all.addField(prefix+string(field.Name()), field, v)
		}
	}
}

// eventType is an item of a list that is compared by name, because it can have a thousand items.
type eventType interface{ GetName() string }

func (all values) addField(path string, field protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch {
	case field.IsMap():
		for key, entry := range v.Map().Range {
			all[path+"."+key.String()] = value{entry, field}
		}
	case field.Message() == nil || field.Message().ParentFile().Package() != field.ParentFile().Package():
		all[path] = value{v, field}
	case field.IsList():
		for i := range v.List().Len() {
			item := v.List().Get(i).Message()
			all.addMessage(path+"["+item.Interface().(eventType).GetName()+"].", item)
		}
	default:
		switch v.Message().Interface().(type) {
		case *sealanev1.SecretReference:
			all[path] = value{v, field}
			return
		case *sealanev1.TargetTls: // turns TLS on even if it is empty
			all[path] = value{protoreflect.ValueOfBool(true), field}
		}
		all.addMessage(path+".", v.Message())
	}
}
