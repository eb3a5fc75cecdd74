package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/internal/input"
)

// AcceptSpellings makes the numbers, booleans and keywords in the flags of a command tree accept the spellings of
// package input, such as 10,000 or yes, so these flags are defined with pflag's own functions. Other kinds have
// DurationVar, SizeVar and TimeVar.
func (a *App) AcceptSpellings(c *cobra.Command) {
	a.WrapFlags(c.Flags())
	a.WrapFlags(c.PersistentFlags())
	for _, sub := range c.Commands() {
		a.AcceptSpellings(sub)
	}
}

// WrapFlags does the work of AcceptSpellings for one flag set.
func (a *App) WrapFlags(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		switch f.Value.(type) {
		case pflag.SliceValue, *flagValue:
			return
		}
		f.Value = &flagValue{f.Value, f, a}
	})
}

type flagValue struct {
	pflag.Value
	flag *pflag.Flag
	app  *App
}

// wordFlags maps each flag that takes a keyword to the function that normalizes its spelling. The commands themselves
// refuse unknown words.
var wordFlags = map[string]func(string) string{
	"output":     outputWord,
	"log-format": func(s string) string { return input.Word(s, "text", "json") },
	"log-level": func(s string) string {
		if input.Fold(s) == "warning" {
			return "warn"
		}
		return input.Word(s, "debug", "info", "warn", "error")
	},
	"default-subscription-type":    input.SubscriptionType,
	"default-subscription-profile": input.Profile,
	"version":                      input.Version,
	"kind":                         input.OperationKind,
}

func outputWord(text string) string { return input.Word(text, OutputTable, OutputJSON, OutputCSV) }

// Set parses the flag's value, and passes it to pflag in its canonical spelling.
func (v *flagValue) Set(text string) error {
	name, kind := v.flag.Name, v.Type()
	if (name == "error-class" || name == "cause") && text != strings.ToUpper(text) {
		v.app.Warnf("--%s is matched exactly; did you mean %s?", name, strings.ToUpper(text))
	}
	if respell := wordFlags[name]; respell != nil {
		text = respell(text)
	}
	var value any = text
	var err error
	switch limits, whole := input.Ranges[kind]; {
	case kind == "bool":
		value, err = input.Bool(text)
	case kind == "float64":
		value, err = input.Float(text)
	case whole: // pflag itself would read 010 as an octal number
		value, err = input.Whole(text, limits)
	}
	if err != nil {
		return err
	}
	return v.Value.Set(fmt.Sprint(value))
}

// IfGiven returns a flag's variable, or nil if the flag was not given.
func IfGiven[T any](cmd *cobra.Command, flag string, variable *T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return variable
}

// EnumFlag parses a flag's text as the name of an enum value. Empty text gives the unset value.
func EnumFlag[E interface {
	~int32
	protoreflect.Enum
}](name, text, want string) (E, error) {
	if text == "" {
		return 0, nil
	}
	if n, err := input.Enum(E(0).Descriptor(), text); err == nil && n != 0 {
		return E(n), nil
	}
	return 0, Usagef("%s is %q, want %s", name, text, want)
}

// EnumChoices returns the names of an enum's values, joined by "or".
func EnumChoices(e protoreflect.EnumDescriptor) string { return strings.Join(input.Choices(e), " or ") }

// Warnf reports input that is accepted, but probably not what was meant.
func (a *App) Warnf(format string, args ...any) {
	fmt.Fprintln(a.Err, "warning:", Printable(a.Advice(fmt.Sprintf(format, args...))))
}
