package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// writeDestination prints a destination as a file that can be applied again, with what the node added as a comment.
func writeDestination(w io.Writer, d *sealanev1.Destination) error {
	by := ""
	if d.GetCreatedBy() != "" {
		by = " by " + printable(d.GetCreatedBy())
	}
	fmt.Fprintf(w, "# version %d, applied %s%s, namespace %s\n", d.GetVersion(), at(d.GetCreatedAt()), by, d.GetNamespace())
	if reason := d.GetRotationReason(); reason != "" {
		fmt.Fprintf(w, "# the signing secret was rotated: %s\n", printable(reason))
	}
	if span := d.GetRetrySpan(); span != nil {
		fmt.Fprintf(w, "# retries last about %s\n", spanText(span))
	}
	return writeDefinition(w, d, nil)
}

// shortRetries is the span below which retries are unlikely to outlast an ordinary outage. Apply warns at the same one.
const shortRetries = 10 * time.Minute

// noteShortRetries names the destinations that an ordinary outage would cost messages, and says what to do.
func noteShortRetries(w io.Writer, rows []*sealanev1.Destination) {
	var short []string
	for _, d := range rows {
		if span := d.GetRetrySpan(); span != nil && span.AsDuration() < shortRetries {
			short = append(short, fmt.Sprintf("%s (%s)", d.GetName(), spanText(span)))
		}
	}
	if len(short) > 0 {
		fmt.Fprintf(w, "retries last less than %s: %s\n", fileDuration(shortRetries), strings.Join(short, ", "))
		fmt.Fprintln(w, "to retry for two days, apply each again without `retry` and `circuit.open_for`; "+
			"remove both from what `sealane destination get` prints")
	}
}

func spanText(span *durationpb.Duration) string {
	d := span.AsDuration()
	if d >= time.Hour {
		d = d.Round(time.Minute)
	}
	return fileDuration(d)
}

// yamlMessage is a message as a mapping of its set fields, in the order of the contract.
func yamlMessage(m protoreflect.Message) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		fd := fields.Get(i)
		if !m.Has(fd) {
			continue
		}
		n.Content = append(n.Content, yamlText(string(fd.Name())), yamlField(m.Get(fd), fd))
	}
	return n
}

func yamlField(v protoreflect.Value, fd protoreflect.FieldDescriptor) *yaml.Node {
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
			n.Content = append(n.Content, yamlText(name), yamlValue(v.Map().Get(protoreflect.ValueOfString(name).MapKey()), fd.MapValue()))
		}
		return n
	case fd.IsList():
		n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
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
			return &yaml.Node{Kind: yaml.ScalarNode, Value: fileDuration(d.AsDuration())}
		}
		if t, ok := v.Message().Interface().(*timestamppb.Timestamp); ok {
			return yamlText(t.AsTime().Format(time.RFC3339Nano))
		}
		return yamlMessage(v.Message())
	case protoreflect.EnumKind:
		return yamlText(string(fd.Enum().Values().ByNumber(v.Enum()).Name()))
	case protoreflect.StringKind:
		return yamlText(v.String())
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(v.Interface())}
}

// yamlText is a text; the encoder quotes it where YAML would read something else.
func yamlText(s string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s} }

// fileDuration writes a duration as files have it: 1h30m, not 1h30m0s.
func fileDuration(d time.Duration) string {
	s := d.String()
	if d != 0 && d%time.Minute == 0 {
		s = strings.TrimSuffix(s, "0s")
	}
	if d != 0 && d%time.Hour == 0 {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
