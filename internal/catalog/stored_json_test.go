package catalog

import (
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/command"
)

// storedTypes has one value for each type in storedValue, and for each definition that a Target holds as JSON.
var storedTypes = []any{
	meta{}, Cluster{}, Version{}, Namespace{}, APIKey{}, Node{}, Placement{}, Operation{}, Named{}, KeyRotation{}, Invitations{},
	stream.Stream{}, stream.Subscription{}, Platform{}, Change{}, Audit{}, namespaceShards{}, Pause{},
	Undone{}, UndoneChange{}, Mark{},
}

// awkward has every class of character that JSON encoders write differently.
const awkward = "<&>\u2028\u2029\xff\xe2\x82\x00\x1f\x7f\b\f\n\r\t\"\\/é😀"

// TestStoredJSON pins the bytes of every stored type and field. Replicas are compared by digest, so two builds must
// write the same bytes even if they come from different versions of Go. The values are filled in by reflection, so a
// new field or nested type changes the output.
func TestStoredJSON(t *testing.T) {
	const file = "testdata/stored_json"
	g := &goldenJSON{t: t, seen: map[reflect.Type]bool{}}
	for _, v := range storedTypes {
		g.addType(reflect.TypeOf(v))
	}
	webhook := Destination{HTTP: &HTTPTarget{}, Probe: &Probe{}}
	g.fill(reflect.ValueOf(webhook.HTTP).Elem(), true)
	g.fill(reflect.ValueOf(webhook.Probe).Elem(), true)
	target, err := webhook.AdapterTarget()
	if err != nil {
		t.Fatal(err)
	}
	g.lines = append(g.lines, "webhook specification "+string(target.Spec))

	if flag.Lookup("rewrite").Value.String() == "true" { // the flag of package datadriven
		if err := os.WriteFile(file, []byte(strings.Join(g.lines, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSuffix(string(golden), "\n"), "\n")
	for _, line := range g.lines {
		if !slices.Contains(want, line) {
			t.Errorf("not in %s: %s", file, line)
		}
	}
	if t.Failed() || len(want) != len(g.lines) {
		t.Errorf("%s has %d lines and this build writes %d. A new field must be omitted when it is zero, and set only "+
			"under its rule; then run with -rewrite. Any other difference makes replicas diverge.",
			file, len(want), len(g.lines))
	}
}

// TestEveryStoredTypeIsPinned reads the union storedValue from the source, because reflection cannot see it.
func TestEveryStoredTypeIsPinned(t *testing.T) {
	source, err := parser.ParseFile(token.NewFileSet(), "machine.go", nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var union ast.Node
	ast.Inspect(source, func(n ast.Node) bool {
		if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.Name == "storedValue" {
			union = spec.Type
		}
		return true
	})
	if union == nil {
		t.Fatal("machine.go does not declare storedValue")
	}
	for n := range ast.Preorder(union) {
		name, ok := n.(*ast.Ident)
		if ok && !slices.ContainsFunc(storedTypes, func(v any) bool { return reflect.TypeOf(v).Name() == name.Name }) {
			t.Errorf("add %s to storedTypes", name.Name)
		}
	}
}

// goldenJSON collects four lines for each struct type. A nested struct is left zero, and gets lines of its own.
type goldenJSON struct {
	t      *testing.T
	seen   map[reflect.Type]bool
	nested []reflect.Type
	lines  []string
}

func (g *goldenJSON) addType(typ reflect.Type) {
	if typ.Kind() == reflect.Slice {
		typ = typ.Elem()
	}
	if g.seen[typ] {
		return
	}
	g.seen[typ] = true
	g.addLine("zero", reflect.New(typ))
	empty, full, reread := reflect.New(typ), reflect.New(typ), reflect.New(typ)
	g.fill(empty.Elem(), false)
	g.addLine("empty", empty)
	g.fill(full.Elem(), true)
	// Apply reads a record before it writes it again, and invalid UTF-8 does not come back as it went in.
	if err := json.Unmarshal(g.addLine("full", full), reread.Interface()); err != nil {
		g.t.Fatal(err)
	}
	g.addLine("reread", reread)
	nested := g.nested
	g.nested = nil
	for _, n := range nested {
		g.addType(n)
	}
}

func (g *goldenJSON) addLine(variant string, pointer reflect.Value) []byte {
	b, err := encode(pointer.Interface())
	if err != nil {
		g.t.Fatal(err)
	}
	g.lines = append(g.lines, fmt.Sprintf("%s %s %s", pointer.Type().Elem(), variant, b))
	return b
}

// fill sets every exported field of a struct. Unless full is set, it only makes pointers, slices and maps non-nil.
func (g *goldenJSON) fill(v reflect.Value, full bool) {
	for i := range v.NumField() {
		if field := v.Type().Field(i); field.IsExported() || field.Anonymous {
			g.set(v.Field(i), full)
		}
	}
}

func (g *goldenJSON) set(v reflect.Value, full bool) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[command.Options]():
		g.fill(v, full) // its fields stand among those of Work, and their place there is part of the format
	case kind == reflect.Struct:
		g.nested = append(g.nested, v.Type())
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		g.set(v.Elem(), full)
	case kind == reflect.Slice && !full:
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	case kind == reflect.Map && !full:
		v.Set(reflect.MakeMap(v.Type()))
	case !full:
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		g.set(v.Index(0), full)
	case kind == reflect.Array:
		g.set(v.Index(0), full)
	case kind == reflect.Map && v.Type().Key().Kind() == reflect.String:
		v.Set(reflect.MakeMap(v.Type()))
		for _, key := range []string{"b", "a", "B", "", "\uffff", "😀", awkward} {
			element := reflect.New(v.Type().Elem()).Elem()
			g.set(element, full)
			v.SetMapIndex(reflect.ValueOf(key).Convert(v.Type().Key()), element)
		}
	case kind == reflect.String:
		v.SetString(awkward)
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(-1 << (v.Type().Bits() - 1))
	case v.CanUint():
		v.SetUint(^uint64(0) >> (64 - v.Type().Bits()))
	default:
		g.t.Fatalf("the test cannot fill a %s", v.Type())
	}
}
