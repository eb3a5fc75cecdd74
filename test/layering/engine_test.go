package layering

import (
	"go/types"
	"slices"
	"testing"

	"golang.org/x/tools/go/packages"
)

// enginePackages lead to most of Pebble's generic types.
var enginePackages = []string{"github.com/cockroachdb/pebble/v2", "github.com/cockroachdb/pebble/v2/sstable"}

// checkEngineIsHidden fails if an exported name of storage leads to Pebble's engine. Every importer would then compile
// its generic methods again; see storage/opaque.go.
func checkEngineIsHidden(t *testing.T, pkgs []*packages.Package) {
	seen := map[types.Type]bool{}
	var visit func(path string, typ types.Type)
	visit = func(path string, typ types.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		switch typ := types.Unalias(typ).(type) {
		case *types.Named:
			if from := typ.Obj().Pkg(); from != nil && slices.Contains(enginePackages, from.Path()) {
				t.Errorf("%s leads to %s; see storage/opaque.go", path, typ)
				return
			}
			visit(path, typ.Underlying())
			for method := range typ.Methods() {
				visit(path+"."+method.Name(), method.Type())
			}
		case *types.Struct:
			for field := range typ.Fields() {
				visit(path+"."+field.Name(), field.Type())
			}
		case *types.Interface:
			for method := range typ.Methods() {
				visit(path+"."+method.Name(), method.Type())
			}
		case *types.Signature:
			visit(path, typ.Params())
			visit(path, typ.Results())
		case *types.Tuple:
			for variable := range typ.Variables() {
				visit(path, variable.Type())
			}
		case *types.Map:
			visit(path, typ.Key())
			visit(path, typ.Elem())
		case interface{ Elem() types.Type }: // a pointer, slice, array or channel
			visit(path, typ.Elem())
		}
	}
	storage := slices.IndexFunc(pkgs, func(p *packages.Package) bool { return p.ID == module+"/storage" })
	scope := pkgs[storage].Types.Scope()
	for _, name := range scope.Names() {
		if object := scope.Lookup(name); object.Exported() {
			visit("storage."+name, object.Type())
		}
	}
}
