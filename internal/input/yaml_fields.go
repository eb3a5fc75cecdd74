package input

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// SecretAsVariable is the problem of a secret reference whose env holds a secret.
const SecretAsVariable = "holds a secret, want the name of a variable; give the secret itself as value"

// EmptyValue is the problem of a key without a value. A template's missing variable leaves such a key, and taking it as
// absent could lift a filter or a limit.
const EmptyValue = "is empty: give a value, or leave the key out"

// maxProblems bounds how many problems of one document are reported.
const maxProblems = 20

// Message reads a document into m, and reports each problem with its line and path. The values of ignored fields are
// not read.
func Message(doc *yaml.Node, m proto.Message, ignored func(protoreflect.FieldDescriptor) bool) error {
	f := fileReader{ignored: ignored}
	f.message(doc, "", m.ProtoReflect())
	return errors.Join(f.problems...)
}

// Struct reads a document into a Go struct of strings, booleans, times, maps of strings, slices and structs with yaml
// tags, and reports problems as Message does. Its errors never quote a value, which could be a credential.
func Struct(doc *yaml.Node, pointer any) error {
	var f fileReader
	f.goValue(doc, "", reflect.ValueOf(pointer).Elem())
	return errors.Join(f.problems...)
}

type fileReader struct {
	ignored  func(protoreflect.FieldDescriptor) bool
	problems []error
}

func (f *fileReader) problem(n *yaml.Node, path, format string, args ...any) {
	if len(f.problems) < maxProblems {
		bad := &FieldError{Path: cmp.Or(path, "the document"), Problem: fmt.Sprintf(format, args...)}
		f.problems = append(f.problems, fmt.Errorf("line %d: %w", n.Line, bad))
	}
}

// isMapping also accepts an empty list, which is how PHP writes an empty mapping.
func isMapping(n *yaml.Node) bool {
	return n.Kind == yaml.MappingNode || n.Kind == yaml.SequenceNode && len(n.Content) == 0
}

// BareKey is the problem of a key for which IsBareKey is true. Such a key is often a mistyped value, as in
// {password:hunter2} or {password: hun,ter2}, so the error must not quote it.
const BareKey = "has a name without a value; inside { } a colon needs a space after it, " +
	"and a value with commas must be in quotes"

// IsBareKey reports whether a key in braces has no value at all.
func IsBareKey(mapping, value *yaml.Node) bool {
	return mapping.Style&yaml.FlowStyle != 0 && IsNull(value) && value.Value == ""
}

// fields yields the values of a mapping, each with the index of its key in names. It reports unknown and repeated keys.
// shown is the list of valid names that the errors offer to the user.
func (f *fileReader) fields(n *yaml.Node, path string, names, shown []string) iter.Seq2[int, *yaml.Node] {
	return func(yield func(int, *yaml.Node) bool) {
		if !isMapping(n) {
			f.problem(n, path, "must be a mapping with the fields %s", strings.Join(shown, ", "))
			return
		}
		seen := make([]bool, len(names))
		for key, value := range Pairs(n) {
			switch i := slices.Index(names, Word(key.Value, names...)); {
			case len(f.problems) == maxProblems:
				return
			case i < 0 && IsBareKey(n, value):
				f.problem(key, path, "%s; known here: %s", BareKey, strings.Join(shown, ", "))
			case i < 0:
				bad := unknownField(key.Value, shown)
				f.problem(key, join(path, bad.Path), "%s", bad.Problem)
			case seen[i]:
				f.problem(key, join(path, names[i]), "stands twice")
			default:
				seen[i] = true
				if !yield(i, value) {
					return
				}
			}
		}
	}
}

func (f *fileReader) message(n *yaml.Node, path string, m protoreflect.Message) {
	d := m.Descriptor()
	for i, value := range f.fields(n, path, fieldNames(d, nil), fieldNames(d, IsOutputOnly)) {
		if fd := d.Fields().Get(i); !f.ignored(fd) {
			f.field(value, join(path, string(fd.Name())), m, fd)
		}
	}
}

func (f *fileReader) field(n *yaml.Node, path string, m protoreflect.Message, fd protoreflect.FieldDescriptor) {
	switch {
	case isSwitch(fd) && n.Kind == yaml.ScalarNode:
		if on, err := Bool(n.Value); on || IsNull(n) { // a bare `tls:` must not silently mean no TLS
			m.Mutable(fd)
		} else if err != nil {
			f.problem(n, path, "must be true, false or a mapping")
		}
	case IsNull(n) && n.Value == "" && fd.Name() == "signing":
		// A bare `signing:` becomes an empty message, of which the node warns. An explicit null leaves the field unset,
		// as in JSON.
		m.Mutable(fd)
	case IsNull(n) && n.Value == "" && fd.Name() == "accent_color":
		f.problem(n, path, "is empty; a # begins a comment, so put the colour in quotes")
	case IsNull(n) && n.Value == "" && !mayBeEmpty(fd):
		f.problem(n, path, EmptyValue)
	case IsNull(n):
	case oneofConflict(m, fd) != nil:
		f.problem(n, path, "excludes %s: only one of them", oneofConflict(m, fd).Name())
	case fd.IsMap():
		f.mapping(n, path, fd.MapValue(), m.Mutable(fd).Map())
	case fd.IsList():
		f.list(n, path, fd, m.Mutable(fd).List())
	default:
		if v, ok := f.value(n, path, fd, func() protoreflect.Value { return m.NewField(fd) }); ok {
			m.Set(fd, v)
		}
	}
}

// mayBeEmpty reports whether a field may be written without a value: a description, or a section whose entries may all
// be commented out. The map attributes is a filter.
func mayBeEmpty(fd protoreflect.FieldDescriptor) bool {
	if fd.IsList() || !isNested(fd) {
		return fd.Name() == "description"
	}
	return fd.Name() != "attributes" && fd.Message().Name() != "SecretReference"
}

// list reads a YAML list, or a scalar with comma-separated values as in a flag.
func (f *fileReader) list(n *yaml.Node, path string, fd protoreflect.FieldDescriptor, list protoreflect.List) {
	if n.Kind == yaml.MappingNode || max(len(n.Content), strings.Count(n.Value, ",")+1) > MaxEntries {
		f.problem(n, path, "must be a list of at most %d entries", MaxEntries)
		return
	}
	items := n.Content
	if n.Kind == yaml.ScalarNode {
		for text := range strings.SplitSeq(n.Value, ",") {
			items = append(items, &yaml.Node{Kind: yaml.ScalarNode, Line: n.Line, Value: strings.TrimSpace(text)})
		}
	}
	for i, item := range items {
		if v, ok := f.value(item, fmt.Sprintf("%s[%d]", path, i), fd, list.NewElement); ok {
			list.Append(v)
		}
	}
}

func (f *fileReader) mapping(n *yaml.Node, path string, fd protoreflect.FieldDescriptor, m protoreflect.Map) {
	if !isMapping(n) {
		f.problem(n, path, "must be a mapping from names to texts")
		return
	}
	for key, value := range Pairs(n) {
		at, k := join(path, clipKey(key.Value)), protoreflect.ValueOfString(key.Value).MapKey()
		switch {
		case IsBareKey(n, value):
			f.problem(key, path, BareKey)
		case key.Kind != yaml.ScalarNode || !isNested(fd) && (value.Kind != yaml.ScalarNode || IsNull(value)):
			f.problem(value, at, "must be a text")
		case m.Has(k):
			f.problem(key, at, "stands twice")
		default:
			if v, ok := f.value(value, at, fd, m.NewValue); ok {
				m.Set(k, v)
			}
		}
	}
}

func (f *fileReader) value(
	n *yaml.Node, path string, fd protoreflect.FieldDescriptor, empty func() protoreflect.Value,
) (protoreflect.Value, bool) {
	if isChoices(fd) {
		return f.choices(n, path), true
	}
	if n.Kind != yaml.ScalarNode && isDocument(fd) {
		var text bytes.Buffer
		f.document(&text, n, path)
		return protoreflect.ValueOfString(text.String()), true
	}
	if isNested(fd) {
		v := empty()
		f.message(n, path, v.Message())
		return v, true
	}
	if n.Kind != yaml.ScalarNode {
		f.problem(n, path, "must be a single value")
		return protoreflect.Value{}, false
	}
	v, err := Scalar(fd, n.Value)
	switch {
	case err != nil:
		f.problem(n, path, "%v", err)
	case n.Tag == "!!binary" && fd.Kind() != protoreflect.BytesKind:
		f.problem(n, path, "has the tag !!binary, want the text itself")
	case fd.FullName() == "sealane.v1.SecretReference.env" && conceal.IsSecret(n.Value):
		f.problem(n, path, SecretAsVariable)
	}
	return v, err == nil
}

func (f *fileReader) goValue(n *yaml.Node, path string, v reflect.Value) {
	target := v.Addr().Interface()
	t, isTime := target.(*time.Time)
	// A list or a section may be empty. Commenting out a principal's last key must revoke it, and not fail the reload.
	single := isTime || v.Kind() == reflect.String || v.Kind() == reflect.Bool
	switch {
	case single && n.Kind == yaml.ScalarNode && (IsNull(n) || strings.TrimSpace(n.Value) == ""):
		f.problem(n, path, EmptyValue)
	case IsNull(n), len(f.problems) == maxProblems:
	case v.Kind() == reflect.Slice:
		for i, item := range Items(n) {
			if !IsNull(item) {
				v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
				f.goValue(item, fmt.Sprintf("%s[%d]", path, i), v.Index(v.Len()-1))
			}
		}
	case v.Kind() == reflect.Struct && !isTime:
		names := make([]string, v.NumField())
		for i := range names {
			names[i] = v.Type().Field(i).Tag.Get("yaml")
		}
		for i, value := range f.fields(n, path, names, names) {
			f.goValue(value, join(path, names[i]), v.Field(i))
		}
	case v.Kind() == reflect.Map:
		v.Set(reflect.ValueOf(f.texts(n, path)))
	case v.Kind() == reflect.Bool:
		on, err := Bool(n.Value)
		if err != nil {
			f.problem(n, path, "must be true or false")
		}
		v.SetBool(on)
	case n.Kind == yaml.ScalarNode && n.Decode(target) == nil: // YAML defines a timestamp without a zone as UTC
	case isTime:
		var err error
		if *t, err = Time(n.Value); err != nil {
			f.problem(n, path, "is not valid, %v", err)
		}
	default:
		f.problem(n, path, "must be a single value")
	}
}

// texts reads a mapping from names to single values.
func (f *fileReader) texts(n *yaml.Node, path string) map[string]string {
	if !isMapping(n) {
		f.problem(n, path, "must be a mapping from names to texts")
		return nil
	}
	texts := map[string]string{}
	for key, value := range Pairs(n) {
		at := join(path, clipKey(key.Value))
		switch _, seen := texts[key.Value]; {
		case IsBareKey(n, value):
			f.problem(key, path, BareKey)
		case key.Kind != yaml.ScalarNode || value.Kind != yaml.ScalarNode || IsNull(value):
			f.problem(value, at, "must be a single value")
		case seen:
			f.problem(key, at, "stands twice")
		default:
			texts[key.Value] = value.Value
		}
	}
	return texts
}
