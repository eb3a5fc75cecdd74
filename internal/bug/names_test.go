package bug

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
)

const moduleRoot = "../.."

// originsUnder returns the names that Panic.Origin has for the functions in a directory of the module, and below it.
func originsUnder(t *testing.T, dir string) (origins []string) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(moduleRoot, dir), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		pkg := strings.TrimPrefix(filepath.ToSlash(filepath.Dir(path)), moduleRoot+"/")
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok {
				origins = append(origins, pkg+"."+receiverOf(f)+f.Name.Name)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	return origins
}

// receiverOf returns the part of a method's name that the runtime derives from its receiver, or "" for a function.
func receiverOf(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	name, _, generic := strings.Cut(types.ExprString(f.Recv.List[0].Type), "[")
	if generic {
		name += "[...]"
	}
	if strings.HasPrefix(name, "*") {
		name = "(" + name + ")"
	}
	return name + "."
}

// After a rename that misses these names, a node would go on with a lock that a panic has left held.
func TestEachSharedNameMatchesCode(t *testing.T) {
	for _, prefix := range append([]string{"storage.", "storage/"}, sharedState...) {
		dir, _, _ := strings.Cut(prefix, ".")
		origins := originsUnder(t, dir)
		i := slices.IndexFunc(origins, func(origin string) bool { return strings.HasPrefix(origin, prefix) })
		if i < 0 {
			t.Errorf("no function has a name that begins with %q", prefix)
		} else if Confinable(&Panic{Origin: origins[i]}) {
			t.Errorf("a panic in %s is confined", origins[i])
		}
	}
}

// The runtime reports the names that the test above derives from the source.
func TestOriginsAreNamedAsInTheSource(t *testing.T) {
	origins := originsUnder(t, "internal/bug")
	for _, method := range []any{(*Group).Wait, Handler.Run, Confinable} {
		name := runtime.FuncForPC(reflect.ValueOf(method).Pointer()).Name()
		if origin, ours := strings.CutPrefix(name, module); !ours || !slices.Contains(origins, origin) {
			t.Errorf("%s is not among %q", name, origins)
		}
	}
}
