package main

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/gen/openapi"
	"github.com/sealane/sealane/test/support/doctest"
	"github.com/sealane/sealane/test/support/testfile"
)

const referenceDir = "../../docs/reference/"

// flagTable lists the flags, except those that a page has described already.
func flagTable(p *doctest.Page, flags *pflag.FlagSet, described ...*pflag.FlagSet) {
	begun := false
	flags.VisitAll(func(f *pflag.Flag) {
		same := func(s *pflag.FlagSet) bool { o := s.Lookup(f.Name); return o != nil && o.Usage == f.Usage }
		if f.Hidden || slices.ContainsFunc(described, same) {
			return
		}
		if !begun {
			p.Table("Flag", "Default", "Meaning")
			begun = true
		}
		name, value := "`--"+f.Name+"`", "`"+f.DefValue+"`"
		if f.Shorthand != "" {
			name += ", `-" + f.Shorthand + "`"
		}
		if slices.Contains([]string{"", "[]", "false", "0", "0s"}, f.DefValue) {
			value = ""
		}
		p.Row(name, value, f.Usage)
	})
}

// sharedFlags are the sets of flags that the page describes once. Each is taken from one command that has it.
var sharedFlags = []struct{ title, command, names string }{
	{"Operation flags", "deadletter replay", "reason operation-id wait no-wait"},
	{"Short operation flags", "lane pause", "reason operation-id wait no-wait"},
	{"Definition flags", "apply", "dry-run exit-code reason yes"},
	{"Page flags", "stream list", "limit page-token"},
	{"Read flags", "message get", "consistency position wait"},
	{"Restore point flags", "backup restore", "before-operation cluster until"},
	{"Dead letter filter", "deadletter count",
		"destination error error-class event-type failed-after failed-before failed-for selector since stream subscription"},
}

// allFlags returns a command's own flags and those that it inherits.
func allFlags(c *cobra.Command) *pflag.FlagSet {
	flags := c.LocalFlags()
	flags.AddFlagSet(c.InheritedFlags())
	return flags
}

// includes reports whether a set has each flag of another, with the same meaning and default.
func includes(flags, part *pflag.FlagSet) bool {
	all := true
	part.VisitAll(func(f *pflag.Flag) {
		own := flags.Lookup(f.Name)
		all = all && own != nil && !own.Hidden && own.Usage == f.Usage && own.DefValue == f.DefValue
	})
	return all
}

func TestReferenceOfCommandsAndSettings(t *testing.T) {
	a := &cli.App{Now: time.Now}
	root, client := rootCommand(a), &cobra.Command{}
	serve, _, err := rootCommand(a).Find([]string{"serve"})
	must(t, err)
	settings := serve.LocalNonPersistentFlags()
	a.ClientFlags(client)
	client.Flags().AddFlagSet(root.PersistentFlags())

	var p doctest.Page
	p.Text("# Settings of a node")
	p.Text("`sealane serve` takes each setting from its flag, else from a variable (`--data-dir` is `SEALANE_DATA_DIR`), else from\n" +
		"the YAML file of `--config` (`data-dir: DIR`). An unknown name is an error. Values may have [units](applying.md#spellings-of-values).")
	flagTable(&p, settings)
	p.Check(t, referenceDir+"configuration.md")

	p.Reset()
	p.Text("# Commands")
	p.Text("`sealane completion bash` prints a script with which Tab completes commands, flags, their values, and the names\n" +
		"of your destinations, streams and subscriptions. Load it with `source <(sealane completion bash)`. There are scripts\n" +
		"for `zsh`, `fish` and `powershell` too.")
	p.Text("`--help` explains each command, and `sealane help exit-codes` the exit codes. The flags of `serve`, which `dev` partly\n" +
		"shares, are the [settings](configuration.md). Every command that calls a node takes these, but those\n" +
		"that concern the whole cluster have no `--namespace`:")
	flagTable(&p, client.LocalFlags())
	p.Text("## Flags that several commands share")
	shared := make([]*pflag.FlagSet, len(sharedFlags))
	for i, set := range sharedFlags {
		c, _, err := root.Find(strings.Fields(set.command))
		must(t, err)
		shared[i] = &pflag.FlagSet{}
		for name := range strings.FieldsSeq(set.names) {
			shared[i].AddFlag(allFlags(c).Lookup(name))
		}
		p.Text("### %s", set.title)
		flagTable(&p, shared[i])
	}
	p.Text("## The commands")
	var describe func(*cobra.Command)
	describe = func(c *cobra.Command) {
		if c.Runnable() && !c.HasSubCommands() && !c.Hidden {
			flags, described := allFlags(c), []*pflag.FlagSet{client.LocalFlags(), settings}
			var links []string
			for i, set := range shared {
				if title := strings.ToLower(sharedFlags[i].title); includes(flags, set) {
					described = append(described, set)
					links = append(links, "the ["+title+"](#"+strings.ReplaceAll(title, " ", "-")+")")
				}
			}
			text := c.Short + "."
			if len(links) > 0 {
				text += " It takes " + strings.Replace(strings.Join(links, " and "), " and ", ", ", max(len(links)-2, 0)) + "."
			}
			p.Text("### `%s`\n\n%s", strings.TrimSuffix(c.UseLine(), " [flags]"), text)
			flagTable(&p, flags, described...)
		}
		for _, child := range c.Commands() {
			describe(child)
		}
	}
	describe(root)
	p.Check(t, referenceDir+"cli.md")
}

// fieldSchema is the part of the OpenAPI document that carries the comments of the protos.
type fieldSchema struct {
	Ref                              string `json:"$ref"`
	Type, Format, Title, Description string
	Enum                             []string
	Items                            *fieldSchema
	AdditionalProperties             json.RawMessage // a schema in a map, else false
	Properties                       map[string]*fieldSchema
}

// The console adds --namespace to these commands where a text suggests them.
func TestReferenceOfNamespacedCommands(t *testing.T) {
	var names []string
	var collect func(*cobra.Command)
	collect = func(c *cobra.Command) {
		if cli.EntersNamespace(c) {
			names = append(names, c.CommandPath())
		}
		for _, sub := range c.Commands() {
			collect(sub)
		}
	}
	collect(rootCommand(&cli.App{}))
	text, err := json.MarshalIndent(names, "", "  ")
	must(t, err)
	if !testfile.IsGolden(t, "../../web/src/generated/commands.json", string(text)+"\n") {
		t.Error("the console's list of commands is out of date; run make docs console")
	}
}

func TestReferenceOfDefinitions(t *testing.T) {
	var document struct{ Definitions map[string]*fieldSchema }
	must(t, json.Unmarshal(openapi.Document(), &document))
	sections := []string{"Destination", "Stream", "Subscription", "Platform"}
	var typeOf func(*fieldSchema) string
	typeOf = func(s *fieldSchema) string {
		name, values := path.Base(s.Ref), fieldSchema{}
		switch named := document.Definitions[name]; {
		case s.Items != nil:
			return "list of " + typeOf(s.Items)
		case json.Unmarshal(s.AdditionalProperties, &values) == nil:
			return "map to " + typeOf(&values)
		case strings.Contains(s.Format, "int"):
			return "integer"
		case named == nil:
			return s.Type
		case named.Enum != nil:
			unset := func(v string) bool { return strings.HasSuffix(strings.ToLower(v), "unspecified") }
			return "`" + strings.Join(slices.DeleteFunc(slices.Clone(named.Enum), unset), "`, `") + "`"
		case !slices.Contains(sections, name):
			sections = append(sections, name)
		}
		return "[" + name + "](#" + strings.ToLower(name) + ")"
	}
	var p doctest.Page
	p.Text("# Fields of destinations, streams, subscriptions and the platform")
	p.Text("The same fields are used in YAML files, over REST and over gRPC. Durations and sizes have [units](applying.md#spellings-of-values).")
	for i := 0; i < len(sections); i++ {
		s := document.Definitions[sections[i]]
		p.Text("## %s\n\n%s", sections[i], cmp.Or(s.Description, s.Title))
		p.Table("Field", "Type", "Meaning")
		for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
			f := s.Properties[name]
			p.Row("`"+name+"`", typeOf(f), cmp.Or(f.Description, f.Title))
		}
	}
	p.Check(t, referenceDir+"definitions.md")
}
