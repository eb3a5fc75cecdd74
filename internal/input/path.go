package input

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Path names a field of a message, or one entry of a map: `http.url`, `labels.team`.
type Path struct {
	fields []protoreflect.FieldDescriptor
	key    string // the key of a map entry, which may contain dots
}

// ParsePath reads a path in any spelling of its fields.
func ParsePath(d protoreflect.MessageDescriptor, text string) (Path, error) {
	var p Path
	for rest, more := text, true; more; {
		var name string
		name, rest, more = strings.Cut(rest, ".")
		fd := findField(d, name)
		if fd == nil {
			return Path{}, unknownField(name, fieldNames(d, nil)).under(p.String())
		}
		p.fields = append(p.fields, fd)
		d = fd.Message()
		switch {
		case more && fd.IsMap() && rest != "":
			p.key = rest
			return p, nil
		case more && !hasFields(fd):
			return Path{}, problem("has no field %q", clipKey(rest)).under(p.String())
		}
	}
	return p, nil
}

// hasFields reports whether a path can go on below a field, other than by the key of a map.
func hasFields(fd protoreflect.FieldDescriptor) bool {
	return isNested(fd) && fd.Cardinality() != protoreflect.Repeated
}

// Parts returns the names of the fields, and the key if there is one.
func (p Path) Parts() (parts []string) {
	for _, fd := range p.fields {
		parts = append(parts, string(fd.Name()))
	}
	if p.key != "" {
		parts = append(parts, p.key)
	}
	return parts
}

func (p Path) String() string { return strings.Join(p.Parts(), ".") }

// Field describes the value at the path.
func (p Path) Field() protoreflect.FieldDescriptor {
	if p.key != "" {
		return p.last().MapValue()
	}
	return p.last()
}

func (p Path) last() protoreflect.FieldDescriptor { return p.fields[len(p.fields)-1] }

func (p Path) mapKey() protoreflect.MapKey { return protoreflect.ValueOfString(p.key).MapKey() }

// Get returns the value at the path, if it is set.
func (p Path) Get(m protoreflect.Message) (v protoreflect.Value, set bool) {
	for _, fd := range p.fields[:len(p.fields)-1] {
		m = m.Get(fd).Message()
	}
	v = m.Get(p.last())
	set = m.Has(p.last())
	if set && p.key != "" {
		v = v.Map().Get(p.mapKey())
		set = v.IsValid()
	}
	return v, set
}

func (p Path) parent(m protoreflect.Message) protoreflect.Message {
	for _, fd := range p.fields[:len(p.fields)-1] {
		m = m.Mutable(fd).Message()
	}
	return m
}

// Set sets the value at the path, and creates any missing parent messages.
func (p Path) Set(m protoreflect.Message, v protoreflect.Value) {
	if p.key != "" {
		p.parent(m).Mutable(p.last()).Map().Set(p.mapKey(), v)
	} else {
		p.parent(m).Set(p.last(), v)
	}
}

// Clear removes the value at the path, and keeps its parent messages.
func (p Path) Clear(m protoreflect.Message) {
	switch _, set := p.Get(m); {
	case !set:
	case p.key != "":
		p.parent(m).Mutable(p.last()).Map().Clear(p.mapKey())
	default:
		p.parent(m).Clear(p.last())
	}
}

// Prune removes the value at the path, and any parent messages that are left empty.
func (p Path) Prune(m protoreflect.Message) {
	p.Clear(m)
	for n := len(p.fields) - 1; n > 0; n-- {
		above := Path{fields: p.fields[:n]}
		if v, _ := above.Get(m); isEmpty(v.Message()) {
			above.Clear(m)
		}
	}
}

func isEmpty(m protoreflect.Message) bool {
	for range m.Range {
		return false
	}
	return true
}

// Copy sets the path in dst to its value in src, or clears it if src has none. The value is shared, not cloned.
func (p Path) Copy(dst, src protoreflect.Message) {
	if v, set := p.Get(src); set {
		p.Set(dst, v)
	} else {
		p.Clear(dst)
	}
}

// SetPaths returns the sorted paths of the single values, lists and map entries that a message sets.
func SetPaths(m protoreflect.Message) (paths []string) {
	for fd, v := range m.Range {
		switch name := string(fd.Name()); {
		case fd.IsMap():
			for key := range v.Map().Range {
				paths = append(paths, name+"."+key.String())
			}
		case hasFields(fd) && !(isSwitch(fd) && isEmpty(v.Message())):
			for _, below := range SetPaths(v.Message()) {
				paths = append(paths, name+"."+below)
			}
		default:
			paths = append(paths, name)
		}
	}
	slices.Sort(paths)
	return paths
}
