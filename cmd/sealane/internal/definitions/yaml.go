package definitions

import (
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/input"
)

// yamlMessage converts a message to a YAML mapping of its set fields, in the order of the proto definition.
func yamlMessage(m protoreflect.Message) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		fd := fields.Get(i)
		if !m.Has(fd) {
			continue
		}
		at := len(n.Content)
		if fd.Name() == "namespace" {
			at = min(at, 2) // right after the name, where a reader sees it
		}
		n.Content = slices.Insert(n.Content, at, yamlText(string(fd.Name())), YAMLField(m.Get(fd), fd))
	}
	return n
}

// YAMLField converts the value of a field to YAML, in the form that definition files use.
func YAMLField(v protoreflect.Value, fd protoreflect.FieldDescriptor) *yaml.Node {
	switch {
	case fd.IsMap():
		n := &yaml.Node{Kind: yaml.MappingNode}
		var names []string
		v.Map().Range(func(k protoreflect.MapKey, _ protoreflect.Value) bool {
			names = append(names, k.String())
			return true
		})
		slices.Sort(names)
		for _, name := range names {
			n.Content = append(n.Content, yamlText(name),
				yamlValue(v.Map().Get(protoreflect.ValueOfString(name).MapKey()), fd.MapValue()))
		}
		return n
	case fd.IsList():
		n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		if fd.FullName() == "sealane.v1.Platform.event_types" { // too long for flow style on one line
			n.Style = 0
		}
		for i := range v.List().Len() {
			n.Content = append(n.Content, yamlValue(v.List().Get(i), fd))
		}
		return n
	}
	return yamlValue(v, fd)
}

func yamlValue(v protoreflect.Value, fd protoreflect.FieldDescriptor) *yaml.Node {
	switch fd.Kind() {
	case protoreflect.MessageKind:
		if d, ok := v.Message().Interface().(*durationpb.Duration); ok {
			return &yaml.Node{Kind: yaml.ScalarNode, Value: input.FormatDuration(d.AsDuration())}
		}
		if t, ok := v.Message().Interface().(*timestamppb.Timestamp); ok {
			return yamlText(t.AsTime().Format(time.RFC3339Nano))
		}
		if list, ok := v.Message().Interface().(*structpb.ListValue); ok {
			n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
			for _, one := range list.GetValues() {
				n.Content = append(n.Content, yamlText(one.GetStringValue()))
			}
			return n
		}
		return yamlMessage(v.Message())
	case protoreflect.EnumKind:
		if known := fd.Enum().Values().ByNumber(v.Enum()); known != nil {
			return yamlText(string(known.Name()))
		}
		// The value of a later release is printed as its number, which apply refuses.
	case protoreflect.StringKind:
		return yamlText(v.String())
	case protoreflect.BytesKind:
		return yamlText(base64.StdEncoding.EncodeToString(v.Bytes()))
	}
	if input.TakesUnlimited(fd) && v.Uint() == client.UnlimitedRetries {
		return yamlText(input.Unlimited)
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(v.Interface())}
}

// yamlText returns a string node. The encoder quotes it where YAML would otherwise read another type.
func yamlText(s string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s} }
