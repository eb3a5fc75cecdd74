package driver

import (
	"fmt"
	"iter"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/sealane/sealane/test/model"
	"github.com/sealane/sealane/test/support/testfile"
)

// story is what users do, in order. Its text is a YAML list with one step on each line.
type story []model.Step

// AtOnce is not a step of the model. It has the next two steps made at the same time.
type AtOnce struct{}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

// words turns a Go name such as SwitchOff into "switch off".
func words(name string) string { return strings.ToLower(wordStart.ReplaceAllString(name, "$1 $2")) }

func kindOf(step model.Step) string { return words(reflect.TypeOf(step).Name()) }

// fields yields the fields of a step, with those of its embedded structs.
func fields(step reflect.Value) iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) {
		for _, field := range reflect.VisibleFields(step.Type()) {
			if !field.Anonymous && !yield(field.Name, step.FieldByIndex(field.Index)) {
				return
			}
		}
	}
}

// edited returns a copy of a step whose fields have gone through edit.
func edited(step model.Step, edit func(name string, value reflect.Value)) model.Step {
	copied := reflect.New(reflect.TypeOf(step)).Elem()
	copied.Set(reflect.ValueOf(step))
	for name, value := range fields(copied) {
		edit(name, value)
	}
	return copied.Interface()
}

// field returns the text in a field of a step, or "" if it has no such field.
func field(step model.Step, name string) string {
	if value := reflect.ValueOf(step).FieldByName(name); value.IsValid() {
		return value.String()
	}
	return ""
}

// upgrades reports whether the story begins at the previous apply version.
func (s story) upgrades() bool { return slices.Contains(s, model.Step(model.Upgrade{})) }

// restores reports whether the story restores from the log archive, or else whether it restores a backup.
func (s story) restores(archive bool) bool {
	return slices.Contains(s, model.Step(model.Restore{Archive: archive}))
}

func (s story) String() string {
	var text strings.Builder
	for _, step := range s {
		var given []string
		for name, value := range fields(reflect.ValueOf(step)) {
			shown := fmt.Sprint(value)
			if value.Type() == reflect.TypeFor[time.Duration]() {
				shown = strings.Replace(strings.Replace(shown, "m0s", "m", 1), "h0m", "h", 1)
			}
			if !value.IsZero() {
				given = append(given, words(name)+": "+shown)
			}
		}
		fmt.Fprintf(&text, "- %s: {%s}\n", kindOf(step), strings.Join(given, ", "))
	}
	return text.String()
}

func readStory(t testing.TB, path string) (s story) {
	t.Helper()
	var lines []map[string]map[string]yaml.Node
	if err := yaml.Unmarshal(testfile.Read(t, path), &lines); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	kinds := append([]model.Step{AtOnce{}}, allSteps...)
	for _, line := range lines {
		for kind, given := range line {
			i := slices.IndexFunc(kinds, func(step model.Step) bool { return kindOf(step) == kind })
			if i < 0 {
				t.Fatalf("%s: there is no step %q", path, kind)
			}
			s = append(s, edited(kinds[i], func(name string, value reflect.Value) {
				node, found := given[words(name)]
				if !found {
					return
				}
				if err := node.Decode(value.Addr().Interface()); err != nil {
					t.Fatalf("%s: %v", path, err)
				}
				delete(given, words(name))
			}))
			for name := range given {
				t.Fatalf("%s: the step %q has no field %q", path, kind, name)
			}
		}
	}
	return s
}

// shrink returns a short story that still fails, and its failure. It leaves out steps, many at a time at first, and then
// single fields. A run of real nodes takes about a second, so it tries nothing finer.
func shrink(s story, failed *failure, run func(story) *failure) (story, *failure) {
	s = s[:failed.steps]
	try := func(shorter story) {
		if again := run(shorter); again != nil && again.like(failed) {
			s = shorter[:again.steps]
			failed = again
		}
	}
	for before := ""; before != s.String(); {
		before = s.String()
		for size := max(1, len(s)/4); size > 0; size /= 2 {
			for end := len(s) - 1; end >= size; end = min(end-size, len(s)-1) {
				try(slices.Concat(s[:end-size], s[end:]))
			}
		}
		for i := 0; i < len(s); i++ {
			for name, value := range fields(reflect.ValueOf(s[i])) {
				if value.IsZero() || slices.Contains(required, name) || i >= len(s) {
					continue
				}
				plainer := slices.Clone(s)
				plainer[i] = edited(s[i], func(other string, value reflect.Value) {
					if other == name {
						value.SetZero()
					}
				})
				try(plainer)
			}
		}
	}
	return s, failed
}

// required has the fields without which a step means nothing.
var required = []string{
	"Customer", "Target", "Kind", "Host", "Event", "Type", "Version", "For", "Key", "To", "Verdict", "Age", "Work",
}
