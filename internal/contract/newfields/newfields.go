// Package newfields finds the parts of a request that the previous release does not know. Over gRPC a node ignores an
// unknown field, and would carry out a different request than the one that was made.
package newfields

import (
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// In returns the sorted paths of the new fields that a request sets. A field with a new enum value is given as
// path=VALUE.
func In(request any) []string {
	if r, ok := request.(*sealanev1.ApplyDestinationRequest); ok {
		return trimPrefix(find(r.ProtoReflect()), "destination.") // name the fields as a definition file does
	}
	m, ok := request.(proto.Message)
	if !ok {
		return nil
	}
	return find(m.ProtoReflect())
}

func trimPrefix(paths []string, prefix string) []string {
	for i, path := range paths {
		paths[i] = strings.TrimPrefix(path, prefix)
	}
	return paths
}

func find(m protoreflect.Message) []string {
	var paths []string
	for _, f := range watchedFields(m.Descriptor()) {
		if !m.Has(f) {
			continue
		}
		if isNew(f) {
			paths = append(paths, string(f.Name()))
			continue
		}
		for _, suffix := range findInField(f, m.Get(f)) {
			paths = append(paths, string(f.Name())+suffix)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func findInField(f protoreflect.FieldDescriptor, v protoreflect.Value) []string {
	switch {
	case f.IsMap():
		var suffixes []string
		v.Map().Range(func(_ protoreflect.MapKey, element protoreflect.Value) bool {
			suffixes = append(suffixes, findInValue(f.MapValue(), element)...)
			return true
		})
		return suffixes
	case f.IsList():
		var suffixes []string
		for i := range v.List().Len() {
			suffixes = append(suffixes, findInValue(f, v.List().Get(i))...)
		}
		return suffixes
	}
	return findInValue(f, v)
}

func findInValue(f protoreflect.FieldDescriptor, v protoreflect.Value) []string {
	switch {
	case f.Message() != nil:
		paths := find(v.Message())
		for i := range paths {
			paths[i] = "." + paths[i]
		}
		return paths
	case f.Enum() != nil:
		if value := f.Enum().Values().ByNumber(v.Enum()); value != nil && isNew(value) {
			return []string{"=" + string(value.Name())}
		}
	}
	return nil
}

// isNew reports whether a field or enum value is listed.
func isNew(d protoreflect.Descriptor) bool {
	return added[strings.TrimPrefix(string(d.FullName()), "sealane.v1.")]
}

// watched caches watchedFields by message descriptor.
var watched sync.Map

// watchedFields returns the fields of a message that are in the table added, or can contain a field or enum value that
// is. Every submit is checked, so for speed the other fields are never visited.
func watchedFields(m protoreflect.MessageDescriptor) []protoreflect.FieldDescriptor {
	if fields, ok := watched.Load(m); ok {
		return fields.([]protoreflect.FieldDescriptor)
	}
	var fields []protoreflect.FieldDescriptor
	for i := range m.Fields().Len() {
		if f := m.Fields().Get(i); leadsToListed(f, map[protoreflect.FullName]bool{}) {
			fields = append(fields, f)
		}
	}
	watched.Store(m, fields)
	return fields
}

func leadsToListed(f protoreflect.FieldDescriptor, seen map[protoreflect.FullName]bool) bool {
	if isNew(f) {
		return true
	}
	if e := f.Enum(); e != nil {
		for i := range e.Values().Len() {
			if isNew(e.Values().Get(i)) {
				return true
			}
		}
	}
	m := f.Message()
	if m == nil || seen[m.FullName()] {
		return false
	}
	seen[m.FullName()] = true
	for i := range m.Fields().Len() {
		if leadsToListed(m.Fields().Get(i), seen) {
			return true
		}
	}
	return false
}
