package nodes

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
	"github.com/sealane/sealane/internal/secrecy/conceal"
	"github.com/sealane/sealane/server"
)

const envPrefix = "SEALANE_"

// isNonSettingVar reports whether a SEALANE_ variable is known not to be a node setting. Such variables belong to the
// client commands, to secrets or to tests, or are set by Kubernetes in every container beside a Service named sealane.
func isNonSettingVar(name string) bool {
	switch name {
	case "SEALANE_ADDR", cli.EnvNamespace, cli.EnvAPIKey, cli.EnvAPIKeyFile, "SEALANE_OUTPUT", "SEALANE_PORT",
		"SEALANE_ENV":
		return true
	}
	return strings.HasPrefix(name, "SEALANE_CLIENT_") ||
		strings.HasPrefix(name, "SEALANE_SECRET_") ||
		strings.HasPrefix(name, "SEALANE_SERVICE_") ||
		strings.HasPrefix(name, "SEALANE_PORT_") ||
		strings.HasPrefix(name, "SEALANE_TEST_")
}

var (
	serviceLinkName  = regexp.MustCompile(`_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?$`)
	serviceLinkValue = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

// isServiceLink recognises the variables that Kubernetes sets for every Service, such as sealane-metrics. A variable
// NAME_PORT can be told from a misspelt setting only by its value.
func isServiceLink(name, value string) bool {
	return serviceLinkName.MatchString(name) || strings.HasSuffix(name, "_PORT") && serviceLinkValue.MatchString(value)
}

// setting is a value for a flag, with the file or variable that it comes from.
type setting struct {
	source string
	value  *yaml.Node
}

// settings gathers the values of a node's flags. A later source replaces an earlier one.
type settings struct {
	keys    []string
	values  map[string]setting
	badKeys []error
}

func newSettings(flags *pflag.FlagSet) *settings {
	s := &settings{values: map[string]setting{}}
	flags.VisitAll(func(f *pflag.Flag) {
		if isKey(f) {
			s.keys = append(s.keys, f.Name)
		}
	})
	return s
}

// fillFlags gives every flag that is not on the command line its value from the environment, or else from the file, or
// else leaves the default. It reports every unknown setting or, if there is none, every bad value, each with its name
// and its source.
func fillFlags(flags *pflag.FlagSet, path string, environ []string) error {
	s := newSettings(flags)
	if path != "" {
		if err := s.readFile(path); err != nil {
			return cli.Usagef("config: %s: %w", path, cli.Cause(err))
		}
	}
	s.readVariables(environ)
	if err := errors.Join(s.badKeys...); err != nil {
		return &cli.UsageError{Err: err, Try: "the keys are the flags: `sealane serve --help` shows them"}
	}
	var problems []error
	for _, key := range s.keys {
		if v, ok := s.values[key]; ok && !flags.Changed(key) {
			problems = append(problems, v.applyTo(flags.Lookup(key)))
		}
	}
	if err := errors.Join(problems...); err != nil {
		return &cli.UsageError{Err: err}
	}
	return nil
}

// ReadSettings returns the configuration with which `sealane serve --config path` runs, given no other flag.
func ReadSettings(path string, environ []string) (server.Config, error) {
	cfg := server.DefaultConfig()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	serveFlags(flags, &cfg)
	new(cli.App).WrapFlags(flags)
	err := fillFlags(flags, path, environ)
	return cfg, err
}

// settingsIn reads a settings file, and returns each value as it would be written in a flag.
func settingsIn(path string) (map[string]string, error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	serveFlags(flags, new(server.DefaultConfig()))
	s := newSettings(flags)
	if err := s.readFile(path); err != nil {
		return nil, cli.Usagef("%s: %w", path, cli.Cause(err))
	}
	if err := errors.Join(s.badKeys...); err != nil {
		return nil, &cli.UsageError{Err: err}
	}
	found := map[string]string{}
	for key, v := range s.values {
		texts, err := v.texts(flags.Lookup(key))
		if err != nil {
			return nil, &cli.UsageError{Err: err}
		}
		found[key] = strings.Join(texts, ",")
	}
	return found, nil
}

// guardSettings may not be empty in a file, where a template's missing variable would quietly lift their restriction.
var guardSettings = []string{"auth-config", "client-ca", "egress-proxy", "outbox-namespace"}

func (s *settings) readFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	doc, err := input.Document(file, cli.MaxFileItems)
	if err != nil || input.IsNull(doc) {
		return err
	}
	if doc.Kind != yaml.MappingNode || len(doc.Content) > 2*input.MaxEntries {
		return fmt.Errorf("must be a mapping of at most %d settings, like log-level: info", input.MaxEntries)
	}
	spelled := map[string]string{}
	for name, value := range input.Pairs(doc) {
		key := input.Word(name.Value, s.keys...)
		if input.IsBareKey(doc, value) {
			return fmt.Errorf("line %d: the document %s", name.Line, input.BareKey)
		}
		if !slices.Contains(s.keys, key) {
			s.badKeys = append(s.badKeys,
				fmt.Errorf("%s: line %d: unknown key %.64q%s", path, name.Line, conceal.Key(key), s.nearest(key)))
		} else if earlier, ok := spelled[key]; ok {
			return fmt.Errorf("line %d: %s and %s are the same setting: keep one", name.Line, earlier, name.Value)
		}
		if value.Tag == "!!str" && value.Value == "" && slices.Contains(guardSettings, key) {
			return fmt.Errorf("line %d: %s %s", name.Line, key, input.EmptyValue)
		}
		spelled[key] = name.Value
		s.values[key] = setting{source: path, value: value}
	}
	return nil
}

func (s *settings) readVariables(environ []string) {
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		key, ours := strings.CutPrefix(name, envPrefix)
		key = strings.ReplaceAll(strings.ToLower(key), "_", "-")
		switch {
		case !ours || key == "" || isNonSettingVar(name):
		case slices.Contains(s.keys, key):
			s.values[key] = setting{name, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}}
		case strings.Contains(key, "secret") && !isServiceLink(name, value):
			s.badKeys = append(s.badKeys,
				fmt.Errorf("environment: unknown variable %s; a secret's name begins with SEALANE_SECRET_", name))
		case !isServiceLink(name, value):
			s.badKeys = append(s.badKeys, fmt.Errorf("environment: unknown variable %s%s", name, s.nearest(key)))
		}
	}
}

// nearest returns a "did you mean" hint if a setting differs from key only in its separators, and otherwise "".
func (s *settings) nearest(key string) string {
	key = input.Word(strings.ReplaceAll(key, ".", ""), s.keys...)
	if slices.Contains(s.keys, key) {
		return fmt.Sprintf(", did you mean %s?", key)
	}
	return ""
}

func (s setting) applyTo(f *pflag.Flag) error {
	texts, err := s.texts(f)
	for _, text := range texts {
		if err := f.Value.Set(text); err != nil {
			return fmt.Errorf("%s: %s is %.64q, %w", s.source, f.Name, conceal.Text(text), err)
		}
	}
	return err
}

// texts returns the values to pass to a flag's Set method: one, or one for each item of a list.
func (s setting) texts(f *pflag.Flag) (texts []string, err error) {
	items := []*yaml.Node{s.value}
	want := "one value, not a list, a map or nothing"
	if cli.IsList(f) {
		items = input.Items(s.value)
		want = "one value or a list of values, written as for the flag, not a map or nothing"
	}
	for _, item := range items {
		if item.Kind != yaml.ScalarNode || input.IsNull(item) {
			return nil, fmt.Errorf("%s: %s wants %s", s.source, f.Name, want)
		}
		// Let YAML interpret a scalar first, even for a string flag. `node-id: 01` means node 1, and must keep doing so
		// because a node's ID is permanent. A number is the exception, since YAML would read 010 as octal.
		var value any
		asWritten := item.Tag == "!!str" || item.Tag == "!!timestamp" || item.Tag == "!!int" && isNumber(f)
		if asWritten || item.Decode(&value) != nil {
			value = item.Value
		}
		texts = append(texts, fmt.Sprint(value))
	}
	return texts, nil
}

func isNumber(f *pflag.Flag) bool {
	_, whole := input.Ranges[f.Value.Type()]
	return whole || f.Value.Type() == "size"
}

// isKey reports whether a flag can be set by file and environment; --config, --help and --output cannot.
func isKey(f *pflag.Flag) bool {
	return f != nil && f.Name != "config" && f.Name != "help" && f.Name != "output"
}
