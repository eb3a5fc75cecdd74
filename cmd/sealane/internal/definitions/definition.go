package definitions

import (
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

// definition is a destination, a stream or a subscription.
type definition interface {
	proto.Message
	GetName() string
}

// Applied is the response to an apply.
type Applied interface {
	definition
	GetVersion() uint32
	GetUnchanged() bool
	GetWarnings() []string
}

// FieldFlag is a flag that sets the field of the same name. Its value is read as it would be in a file.
type FieldFlag struct{ Field, Usage string }

func (f FieldFlag) name() string {
	if f.Field == "attributes" {
		return "attribute" // the same flag name as in `stream publish`
	}
	return strings.ReplaceAll(f.Field, "_", "-")
}

func (f FieldFlag) Descriptor(m protoreflect.Message) protoreflect.FieldDescriptor {
	return m.Descriptor().Fields().ByName(protoreflect.Name(f.Field))
}

func (f FieldFlag) register(flags *pflag.FlagSet, m protoreflect.Message) {
	switch fd := f.Descriptor(m); {
	case fd.IsMap():
		flags.StringArray(f.name(), nil, f.Usage)
	case fd.IsList():
		flags.StringSlice(f.name(), nil, f.Usage)
	case fd.Kind() == protoreflect.BoolKind:
		flags.Bool(f.name(), false, f.Usage)
	case input.IsDuration(fd):
		cli.DurationVar(flags, new(time.Duration), f.name(), 0, f.Usage)
	case input.IsSize(fd):
		cli.SizeVar(flags, new(int64), f.name(), 0, f.Usage)
	default:
		flags.String(f.name(), "", f.Usage)
	}
}

func (f FieldFlag) set(m protoreflect.Message, value pflag.Value) error {
	switch fd := f.Descriptor(m); {
	case fd.IsMap():
		pairs, err := cli.PairsFlag(f.name(), value.(pflag.SliceValue).GetSlice())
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
			return cli.Usagef("%s %w", f.name(), err)
		}
		m.Set(fd, v)
	}
	return nil
}

const forceStreamUsage = "apply it even if retention then removes entries that a subscription has not read"

// ApplyCommand builds the apply command for one kind of definition, which is given as a name with flags or in a file.
func ApplyCommand(a *cli.App, empty definition, help string, fields []FieldFlag) *cobra.Command {
	var flags applyFlags
	c := &cobra.Command{
		Use: "apply (NAME [flags] | -f FILE)", Short: "Create or change " + nounOf(empty) + "s", Long: help,
		RunE: func(cmd *cobra.Command, names []string) error {
			all, err := givenDefinitions(a, cmd, names, empty, fields)
			if err != nil {
				return err
			}
			return flags.run(a, cmd, all)
		},
	}
	c.Flags().StringArrayP("file", "f", nil, definitionFileUsage)
	for _, f := range fields {
		f.register(c.Flags(), empty.ProtoReflect())
	}
	c.Flags().BoolVar(&flags.force, "force", false, forceStreamUsage)
	flags.registerDryRun(c)
	return a.ReasonFlag(c)
}

func givenDefinitions(
	a *cli.App, cmd *cobra.Command, names []string, d definition, fields []FieldFlag,
) ([]proto.Message, error) {
	file, m := cmd.Flags().Lookup("file"), d.ProtoReflect()
	for _, f := range fields {
		if flag := cmd.Flags().Lookup(f.name()); flag.Changed && file.Changed {
			return nil, cli.Usagef("file and %s exclude each other: set %s in the file", f.name(), f.Field)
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
			return nil, cli.Usagef("file and NAME exclude each other: the file has the names")
		}
		return openDefinitions(a, file.Value.(pflag.SliceValue).GetSlice(), d)
	}
	if err := cli.Args("NAME")(cmd, names); err != nil {
		return nil, err
	}
	m.Set(m.Descriptor().Fields().ByName("name"), protoreflect.ValueOfString(names[0]))
	return []proto.Message{d}, nil
}

// WriteDefinition prints a definition as YAML that can be applied again. comments has the line comments, by top-level
// field name.
func WriteDefinition(w io.Writer, d proto.Message, comments map[string]string) error {
	m := proto.Clone(d).ProtoReflect()
	for fd := range m.Range {
		if input.IsOutputOnly(fd) && !namesOwner(fd) {
			m.Clear(fd)
		}
	}
	doc := yamlMessage(m)
	for i := 0; i < len(doc.Content); i += 2 {
		key, value := doc.Content[i], doc.Content[i+1]
		if value.Kind == yaml.MappingNode && len(value.Content) > 0 {
			value = key // the mapping begins on the next line, so comment its key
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
