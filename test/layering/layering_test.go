package layering

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/sealane/sealane/test/support/promised"
	"github.com/sealane/sealane/test/support/testscale"
)

// loadOnce checks the types of all source, also that of other modules. Asking the go command for their types would
// compile every test, which takes ten times as long.
var loadOnce = sync.OnceValues(func() ([]*packages.Package, error) {
	root, err := filepath.Abs("../..")
	if err != nil {
		return nil, err
	}
	parse := func(files *token.FileSet, name string, source []byte) (*ast.File, error) {
		f, err := parser.ParseFile(files, name, source, parser.ParseComments|parser.SkipObjectResolution)
		if err == nil && filepath.Ext(name) == ".go" && !strings.HasPrefix(name, root+"/") {
			dropBodies(f)
		}
		return f, err
	}
	return packages.Load(&packages.Config{Mode: packages.LoadAllSyntax, Dir: root, Tests: true, ParseFile: parse}, "./...")
})

func dropBodies(f *ast.File) {
	for _, declaration := range f.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			function.Body = nil
		}
	}
}

// load returns every package with its types and tests. That takes half a minute, so it is left to make check.
func load(t *testing.T) []*packages.Package {
	t.Helper()
	testscale.Check(t)
	pkgs, err := loadOnce()
	if err != nil {
		t.Fatal(err)
	}
	if len(pkgs) < 10 {
		t.Fatalf("only %d packages were found; the test would prove nothing", len(pkgs))
	}
	for _, p := range pkgs {
		for _, e := range p.Errors {
			t.Errorf("%s: %v", p.PkgPath, e)
		}
	}
	return pkgs
}

// short is a package's path inside the repository, without the suffixes that test builds add.
func short(p *packages.Package) string {
	path, _, _ := strings.Cut(p.PkgPath, " ")
	path = strings.TrimSuffix(strings.TrimSuffix(path, ".test"), "_test")
	return strings.TrimPrefix(strings.TrimPrefix(path, module), "/")
}

func matches(pattern, path string) bool {
	if pattern == "..." {
		return true
	}
	sub, tree := strings.CutSuffix(pattern, "/...")
	return path == sub || tree && strings.HasPrefix(path, sub+"/")
}

func ruleOf(path string) (rule, bool) {
	for _, r := range slices.Concat(rules, serverRules()) {
		if matches(r.path, path) {
			return r, true
		}
	}
	return rule{}, false
}

func TestImportsAndPurity(t *testing.T) {
	pkgs := load(t)
	checkHandOvers(t, pkgs)
	checkEngineIsHidden(t, pkgs)
	seen := map[string]bool{}
	for _, p := range pkgs {
		path := short(p)
		r, ok := ruleOf(path)
		if !ok {
			t.Errorf("package %q has no rule; add one to rules.go", path)
			continue
		}
		seen[r.path] = true
		for _, f := range p.Syntax {
			name := p.Fset.Position(f.Pos()).Filename
			if !strings.Contains(name, "/") || generated(f) {
				continue
			}
			test := strings.HasSuffix(name, "_test.go")
			checkImports(t, r, path, f, test)
			if r.pure && !test {
				checkPure(t, p, f)
			}
			if test {
				checkNoSleep(t, p.Fset, f)
			}
		}
	}
	for _, must := range []string{"policy", "lane", "shard", "internal/catalog", "storage", "replication", "server", "internal/service/..."} {
		if !seen[must] {
			t.Errorf("the rule for %q was not checked", must)
		}
	}
}

func generated(f *ast.File) bool { return ast.IsGenerated(f) }

func checkImports(t *testing.T, r rule, path string, f *ast.File, test bool) {
	t.Helper()
	for _, imp := range f.Imports {
		target := strings.Trim(imp.Path.Value, `"`)
		ours, ok := strings.CutPrefix(target, module+"/")
		if !ok {
			if r.pure && !test && slices.Contains(impure, target) {
				t.Errorf("%s is pure and imports %s", path, target)
			}
			continue
		}
		if ours == path || allowed(r.may, ours) || test && allowed(testsMayImport, ours) {
			continue
		}
		t.Errorf("%s imports %s, which its rule does not allow", path, ours)
	}
}

func allowed(may []string, path string) bool {
	return slices.ContainsFunc(may, func(p string) bool { return matches(p, path) })
}

// checkPure looks for what makes a result depend on anything but its arguments.
func checkPure(t *testing.T, p *packages.Package, f *ast.File) {
	t.Helper()
	at := func(n ast.Node) token.Position { return p.Fset.Position(n.Pos()) }
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt, *ast.SelectStmt, *ast.SendStmt, *ast.ChanType:
			t.Errorf("%s: a pure package has no goroutines and channels", at(n))
		case *ast.RangeStmt:
			checkMapRange(t, p, f, n)
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains(impureCalls, n.Sel.Name) {
				t.Errorf("%s: a pure package does not read a clock: time.%s", at(n), n.Sel.Name)
			}
			if x, ok := n.X.(*ast.Ident); ok && x.Name == "maps" && (n.Sel.Name == "Keys" || n.Sel.Name == "Values" || n.Sel.Name == "All") {
				t.Errorf("%s: a pure package does not depend on map order: maps.%s", at(n), n.Sel.Name)
			}
		case *ast.Ident:
			if obj := p.TypesInfo.Uses[n]; obj != nil && isFloatType(obj) {
				t.Errorf("%s: a pure package has no floats", at(n))
			}
		case *ast.BasicLit:
			if n.Kind == token.FLOAT {
				t.Errorf("%s: a pure package has no floats", at(n))
			}
		}
		return true
	})
}

func isFloatType(obj types.Object) bool {
	tn, ok := obj.(*types.TypeName)
	return ok && obj.Pkg() == nil && (tn.Name() == "float64" || tn.Name() == "float32")
}

// checkMapRange allows a range over a map only where a comment on the line says that the order does not matter, for
// example because the result is sorted next.
func checkMapRange(t *testing.T, p *packages.Package, f *ast.File, n *ast.RangeStmt) {
	t.Helper()
	tv, ok := p.TypesInfo.Types[n.X]
	if !ok {
		return
	}
	if _, isMap := tv.Type.Underlying().(*types.Map); !isMap {
		return
	}
	line := p.Fset.Position(n.Pos()).Line
	for _, g := range f.Comments {
		for _, c := range g.List {
			if p.Fset.Position(c.Pos()).Line == line && strings.Contains(c.Text, "sorted below") {
				return
			}
		}
	}
	t.Errorf("%s: a pure package does not range over a map", p.Fset.Position(n.Pos()))
}

// checkNoSleep keeps tests from waiting by the clock: poll with a deadline, or use testing/synctest, where sleeping is exact.
func checkNoSleep(t *testing.T, fset *token.FileSet, f *ast.File) {
	t.Helper()
	for _, imp := range f.Imports {
		if imp.Path.Value == `"testing/synctest"` {
			return
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Name == "Sleep" {
			if x, ok := s.X.(*ast.Ident); ok && x.Name == "time" {
				t.Errorf("%s: tests do not sleep", fset.Position(n.Pos()))
			}
		}
		return true
	})
}

// TestPackages checks that every package has a package comment and a name that says what belongs in it.
func TestPackages(t *testing.T) {
	commented := map[string]bool{}
	packagesSeen := map[string]bool{}
	for _, p := range load(t) {
		path := short(p)
		if strings.Contains(path, "/gen/sealane/") || strings.HasSuffix(p.PkgPath, ".test") || strings.HasSuffix(p.Name, "_test") {
			continue
		}
		packagesSeen[path] = true
		if slices.Contains(vagueNames, p.Name) {
			t.Errorf("package name %q says nothing", p.Name)
		}
		for _, f := range p.Syntax {
			if f.Doc != nil && len(f.Doc.Text()) > 40 {
				commented[path] = true
			}
		}
	}
	for path := range packagesSeen {
		if !commented[path] {
			t.Errorf("package %q has no package comment", path)
		}
	}
}

// TestPublicPackages keeps new code under internal. Whatever else a program can import must be promised by the manual,
// or belong to a part of the engine whose comment says that its API may change.
func TestPublicPackages(t *testing.T) {
	kept, err := promised.Packages("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range load(t) {
		path := short(p)
		if !isPublic(p) || path == "api" || matches("test/...", path) || slices.Contains(kept, path) {
			continue
		}
		if !allowed(engine, path) {
			t.Errorf("package %s is neither promised nor a part of the engine, so it belongs under internal", path)
		}
		warns := func(f *ast.File) bool { return strings.Contains(f.Doc.Text(), "may change in any release") }
		if !strings.Contains(path, "/") && !slices.ContainsFunc(p.Syntax, warns) {
			t.Errorf("the comment of package %s does not say that its API may change in any release", path)
		}
	}
}
