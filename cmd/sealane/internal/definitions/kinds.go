package definitions

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/input"
)

// kinds lists the kinds of definitions in dependency order. A definition refers only to earlier kinds, except that a
// destination can export its dead letters to another destination.
var kinds = []proto.Message{
	&sealanev1.Platform{}, &sealanev1.Stream{}, &sealanev1.Destination{}, &sealanev1.Subscription{},
}

// nounOf returns the word for a definition's kind, such as "destination". nil stands for any kind.
func nounOf(d proto.Message) string {
	if d == nil {
		return "definition"
	}
	return strings.ToLower(string(d.ProtoReflect().Descriptor().Name()))
}

// titleOf returns a definition's kind, with its name if it has one.
func titleOf(d proto.Message) string {
	if update, ok := d.(*sealanev1.UpdateDestinationRequest); ok {
		return "destination " + update.GetName()
	}
	if named, ok := d.(definition); ok {
		return nounOf(d) + " " + named.GetName()
	}
	return nounOf(d)
}

// takeKind returns an empty definition of a document's kind, and the document without the field kind. If only is not
// nil, the document must be of that kind, and need not say so.
func takeKind(doc *yaml.Node, only proto.Message) (empty proto.Message, rest *yaml.Node, err error) {
	const want = "platform, stream, destination or subscription"
	given := member(doc, "kind")
	if given == nil && only == nil {
		only = kindByFields(doc)
	}
	if given == nil && only == nil {
		return nil, nil, fmt.Errorf("line %d: kind is required here: %s", doc.Line, want)
	}
	if given == nil {
		return only.ProtoReflect().New().Interface(), doc, nil
	}
	for _, kind := range kinds {
		if input.Fold(given.Value) == nounOf(kind) {
			empty = kind.ProtoReflect().New().Interface()
		}
	}
	if empty == nil {
		return nil, nil, fmt.Errorf("line %d: kind is %.64q, want %s", given.Line, given.Value, want)
	}
	if only != nil && nounOf(only) != nounOf(empty) {
		return nil, nil, fmt.Errorf("line %d: kind is %s, want %s; `sealane apply` takes all kinds", given.Line,
			nounOf(empty), nounOf(only))
	}
	rest = new(*doc) // a YAML alias may share the node with another document
	rest.Content = nil
	for key, value := range input.Pairs(doc) {
		if input.Fold(key.Value) != "kind" {
			rest.Content = append(rest.Content, key, value)
		} else if value != given {
			return nil, nil, fmt.Errorf("line %d: kind stands twice; put --- between two definitions", key.Line)
		}
	}
	return empty, rest, nil
}

// kindByFields returns the kind of a document that names none, or nil if its fields leave a doubt. The kind that knows
// most of the fields is chosen, so that a misspelt field gets that kind's error. Among several, the values decide.
func kindByFields(doc *yaml.Node) proto.Message {
	var likely []proto.Message
	most := 0
	for _, kind := range kinds {
		known := 0
		fields := kind.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			if field := fields.Get(i); !input.IsOutputOnly(field) && member(doc, field.TextName()) != nil {
				known++
			}
		}
		if known > most {
			most = known
			likely = nil
		}
		if known == most && known > 0 {
			likely = append(likely, kind)
		}
	}
	if len(likely) > 1 {
		likely = slices.DeleteFunc(likely, func(kind proto.Message) bool {
			return input.Message(doc, kind.ProtoReflect().New().Interface(), isIgnored) != nil
		})
	}
	if len(likely) != 1 {
		return nil
	}
	return likely[0]
}

// inDependencyOrder puts each definition after those that it refers to. Of two definitions with the same kind and name
// it keeps only the later one, because applying both would create new versions in every run.
func inDependencyOrder(all []proto.Message) (ordered []proto.Message) {
	waiting := map[string]proto.Message{}
	for _, d := range all {
		waiting[keyOf(d)] = d
	}
	var place func(title string)
	place = func(title string) {
		d, ok := waiting[title]
		if !ok {
			return
		}
		delete(waiting, title) // ends a cycle, which the node then refuses
		if exporter, ok := d.(*sealanev1.Destination); ok {
			name := exporter.GetDeadLetter().GetExport().GetDestination()
			place(keyOf(&sealanev1.Destination{Namespace: exporter.GetNamespace(), Name: name}))
		}
		ordered = append(ordered, d)
	}
	for _, kind := range kinds {
		for _, d := range all {
			if nounOf(d) == nounOf(kind) {
				place(keyOf(d))
			}
		}
	}
	return ordered
}
