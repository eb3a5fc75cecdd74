package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/input"
)

// definition is a destination, a stream or a subscription.
type definition interface {
	proto.Message
	GetName() string
}

// nounOf is what people call a definition.
func nounOf(d definition) string {
	return strings.ToLower(string(d.ProtoReflect().Descriptor().Name()))
}

// outputOnly are the fields of a destination that only responses have.
var outputOnly = map[string]bool{
	"version": true, "created_at": true, "namespace": true, "created_by": true, "target_description": true,
	"retry_span": true, "rotation_reason": true,
}

// isOutputOnly tells whether requests ignore a field, so that a printed definition can be applied again.
func isOutputOnly(fd protoreflect.FieldDescriptor) bool {
	switch m := fd.ContainingMessage(); m.Name() {
	case "Destination":
		return outputOnly[string(fd.Name())]
	case "Stream", "Subscription": // their output begins with the version
		return fd.Number() >= m.Fields().ByName("version").Number()
	}
	return false
}

// applied is the response to an apply.
type applied interface {
	definition
	GetVersion() uint32
	GetUnchanged() bool
	GetWarnings() []string
}

// fieldFlag is a flag that sets the field of the same name. Its value is read as it would be in a file.
type fieldFlag struct{ field, usage string }

func (f fieldFlag) name() string {
	if f.field == "attributes" {
		return "attribute" // as when publishing
	}
	return strings.ReplaceAll(f.field, "_", "-")
}

func (f fieldFlag) in(m protoreflect.Message) protoreflect.FieldDescriptor {
	return m.Descriptor().Fields().ByName(protoreflect.Name(f.field))
}

func (f fieldFlag) register(flags *pflag.FlagSet, m protoreflect.Message) {
	switch fd := f.in(m); {
	case fd.IsMap():
		flags.StringArray(f.name(), nil, f.usage)
	case fd.IsList():
		flags.StringSlice(f.name(), nil, f.usage)
	case fd.Kind() == protoreflect.BoolKind:
		flags.Bool(f.name(), false, f.usage)
	default:
		flags.String(f.name(), "", f.usage)
	}
}

func (f fieldFlag) set(m protoreflect.Message, value pflag.Value) error {
	switch fd := f.in(m); {
	case fd.IsMap():
		pairs, err := pairsFlag(f.name(), value.(pflag.SliceValue).GetSlice())
		for k, v := range pairs {
			m.Mutable(fd).Map().Set(protoreflect.ValueOfString(k).MapKey(), protoreflect.ValueOfString(v))
		}
		return err
	case fd.IsList():
		for _, v := range value.(pflag.SliceValue).GetSlice() {
			m.Mutable(fd).List().Append(protoreflect.ValueOfString(strings.TrimSpace(v)))
		}
	default:
		v, err := input.Scalar(fd, value.String())
		if err != nil {
			return usagef("%s %w", f.name(), err)
		}
		m.Set(fd, v)
	}
	return nil
}

// applyCommand makes an apply command that takes a name and flags, or a file.
func applyCommand[D definition](
	a *app, empty D, help string, fields []fieldFlag, apply func(context.Context, *client.Client, D) (applied, error),
) *cobra.Command {
	noun := nounOf(empty)
	c := &cobra.Command{
		Use: "apply (NAME [flags] | -f FILE)", Short: "Create or change " + noun + "s", Long: help,
		RunE: func(cmd *cobra.Command, names []string) error {
			all, err := givenDefinitions(a, cmd, names, empty, fields)
			if err != nil {
				return err
			}
			return applyEach(a, cmd, all, func(ctx context.Context, c *client.Client, d D) error {
				resp, err := apply(ctx, c, d)
				if err != nil {
					return err
				}
				return a.printApplied(noun, resp)
			})
		},
	}
	c.Flags().StringArrayP("file", "f", nil, definitionFileUsage)
	for _, f := range fields {
		f.register(c.Flags(), empty.ProtoReflect())
	}
	return c
}

func givenDefinitions[D definition](a *app, cmd *cobra.Command, names []string, d D, fields []fieldFlag) ([]D, error) {
	file, m := cmd.Flags().Lookup("file"), d.ProtoReflect()
	for _, f := range fields {
		if flag := cmd.Flags().Lookup(f.name()); flag.Changed && file.Changed {
			return nil, usagef("file and %s exclude each other: set %s in the file", f.name(), f.field)
		} else if flag.Changed {
			if err := f.set(m, flag.Value); err != nil {
				return nil, err
			}
		}
	}
	if file.Changed {
		if err := noFileArguments(cmd, names); err != nil {
			return nil, err
		}
		if len(names) > 0 {
			return nil, usagef("file and NAME exclude each other: the file has the names")
		}
		return openDefinitions(a, file.Value.(pflag.SliceValue).GetSlice(), d)
	}
	if err := args("NAME")(cmd, names); err != nil {
		return nil, err
	}
	m.Set(m.Descriptor().Fields().ByName("name"), protoreflect.ValueOfString(names[0]))
	return []D{d}, nil
}

// applyEach applies definitions in order, each with a timeout of its own, and stops at the first refusal.
func applyEach[D definition](a *app, cmd *cobra.Command, all []D, apply func(context.Context, *client.Client, D) error) error {
	return a.call(cmd, func(_ context.Context, c *client.Client) error {
		for _, d := range all {
			ctx, cancel := context.WithTimeout(cmd.Context(), a.timeout)
			err := apply(ctx, c, d)
			cancel()
			if err != nil {
				return &aboutError{nounOf(d) + " " + d.GetName(), err}
			}
		}
		return nil
	})
}

func (a *app) printApplied(noun string, resp applied, notes ...string) error {
	if a.output == outputJSON {
		return a.printJSON(resp)
	}
	what := "applied"
	if resp.GetUnchanged() {
		what = "unchanged"
	}
	_, err := fmt.Fprintf(a.out, "%s %s: version %d %s\n", noun, resp.GetName(), resp.GetVersion(), what)
	if err == nil {
		err = a.printGeneratedSecret(resp.GetName(), resp)
	}
	for _, w := range resp.GetWarnings() {
		notes = append(notes, "warning: "+printable(w))
	}
	for _, note := range notes {
		fmt.Fprintf(a.err, "%s %s: %s\n", noun, resp.GetName(), note)
	}
	return err
}

// writeDefinition prints a file that can be applied again, with a comment beside each field that has one.
func writeDefinition(w io.Writer, d definition, comments map[string]string) error {
	m := proto.Clone(d).ProtoReflect()
	for fd := range m.Range {
		if isOutputOnly(fd) {
			m.Clear(fd)
		}
	}
	doc := yamlMessage(m)
	for i := 0; i < len(doc.Content); i += 2 {
		key, value := doc.Content[i], doc.Content[i+1]
		if value.Kind == yaml.MappingNode && len(value.Content) > 0 {
			value = key // the value begins on the next line
		}
		value.LineComment = comments[key.Value]
	}
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	if err := enc.Encode(doc); err != nil {
		return err
	}
	return enc.Close()
}

// printComment prints a table as YAML comments.
func printComment(w io.Writer, t *table) {
	var text strings.Builder
	t.print(&text)
	for line := range strings.Lines(text.String()) {
		fmt.Fprint(w, "# ", line)
	}
}
