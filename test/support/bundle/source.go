package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// renamedSuffix ends the names under which the go command sees the test files.
const renamedSuffix = "_test_.go"

var (
	testName   = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)
	mainClause = regexp.MustCompile(`(?m)^package main$`)
)

// source is the overlay of one binary.
type source struct {
	module, root string
	replaced     map[string]string // the path that the go command sees -> the file that it reads instead
	generated    map[string]string // the path that the go command sees -> its content
	calls        map[string]string // the functions of the binary's own test file, by name
}

// compile writes the binary of some suites into bin/test, unless it is current.
func compile(name string, members []*suite) error {
	module := members[0].Module
	s := &source{
		module: module.Path, root: module.Dir,
		replaced: map[string]string{}, generated: map[string]string{}, calls: map[string]string{},
	}
	binary := filepath.Join(s.root, "bin/test", name)
	for i, m := range members {
		m.binary = binary
		if err := s.add(m, i); err != nil {
			return err
		}
	}
	s.generate(s.module+"/bundled/registry", "registry.go", "package registry\nvar Funcs = map[string]any{}\n")
	calls := slices.Sorted(maps.Values(s.calls))
	s.generate(s.module+"/bundled", "main_test.go", fmt.Sprintf(mainFile, s.module, strings.Join(calls, "\n")))
	overlay, err := s.write(binary + ".source")
	if err != nil {
		return err
	}
	test := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", binary, s.module+"/bundled")
	test.Stdout, test.Stderr = os.Stdout, os.Stderr
	return test.Run()
}

// mainFile runs the tests of the package in whose directory the binary starts. That also suits a test that starts its
// own binary again, with an empty environment.
const mainFile = `package bundled
import ("os"; "path/filepath"; "testing"; "%s/bundled/registry")
var chosen = func() string {
	self, _ := os.Executable()
	dir, _ := os.Getwd()
	dir, _ = filepath.EvalSymlinks(dir)
	dir, _ = filepath.Rel(filepath.Join(self, "../../.."), dir)
	return filepath.Join(%[1]q, dir)
}()
func find(name string) any { return registry.Funcs[chosen+"."+name] }
func TestMain(m *testing.M) {
	if own, ok := find("TestMain").(func(*testing.M)); ok { own(m) } else { m.Run() }
}
%s
`

// add puts a package's own tests into the package, and its external tests into a new package below it.
func (s *source) add(m *suite, number int) error {
	name := m.Name
	if name == "main" { // which cannot be imported
		name = "program"
		for _, file := range slices.Concat(m.GoFiles, m.CgoFiles, m.TestGoFiles) {
			text, err := os.ReadFile(filepath.Join(m.Dir, file))
			if err != nil {
				return err
			}
			s.generate(m.ImportPath, renamed(file), mainClause.ReplaceAllString(string(text), "package program"))
		}
	}
	if err := s.addTests(m, m.ImportPath, name, m.TestGoFiles, 2*number); err != nil {
		return err
	}
	return s.addTests(m, m.ImportPath+"/external_test", m.Name+"_test", m.XTestGoFiles, 2*number+1)
}

func (s *source) addTests(m *suite, path, name string, files []string, number int) error {
	if len(files) == 0 {
		return nil
	}
	var registered strings.Builder
	for _, file := range files {
		actual := filepath.Join(m.Dir, file)
		s.replaced[actual] = "" // absent
		s.replaced[s.fileOf(path, renamed(file))] = actual
		parsed, err := parser.ParseFile(token.NewFileSet(), actual, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, function := range s.addCalls(m, parsed, number) {
			fmt.Fprintf(&registered, "bundledRegistry.Funcs[%q] = %s\n", m.ImportPath+"."+function, function)
		}
	}
	s.generate(path, "bundled.go", fmt.Sprintf(
		"package %s\nimport bundledRegistry %q\nfunc init() {\n_ = bundledRegistry.Funcs\n%s}\n",
		name, s.module+"/bundled/registry", &registered))
	s.link(path, number)
	return nil
}

// addCalls gives the binary a function for each test of a file, and returns the functions that those call. Tests keep
// their names, because golden files and seeds depend on them. The output of an example is a part of its function, so
// examples of different packages cannot share one.
func (s *source) addCalls(m *suite, file *ast.File, number int) (called []string) {
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok || function.Recv != nil || !testName.MatchString(function.Name.Name) {
			continue
		}
		name := function.Name.Name
		called = append(called, name)
		if name != "TestMain" {
			m.tests = append(m.tests, name)
			s.calls[name] = fmt.Sprintf("func %s(x *testing.%c) { find(%[1]q).(func(*testing.%c))(x) }", name, name[0])
		}
	}
	for _, example := range doc.Examples(file) {
		if example.Output == "" && !example.EmptyOutput {
			continue
		}
		heading := "Output:"
		if example.Unordered {
			heading = "Unordered output:"
		}
		name := "Example" + example.Name
		unique := fmt.Sprint(name, "_", number)
		called = append(called, name)
		m.tests = append(m.tests, unique)
		s.calls[unique] = fmt.Sprintf("func %s() {\nfind(%q).(func())()\n// %s\n// %s\n}",
			unique, name, heading, strings.ReplaceAll(example.Output, "\n", "\n// "))
	}
	return called
}

// link makes the binary import a package. One that is internal to a folder is imported through that folder.
func (s *source) link(path string, number int) {
	imports := fmt.Sprintf("package bundled\nimport _ %q\n", path)
	if parent, _, found := strings.CutLast(path, "/internal/"); found && parent != s.module {
		through := fmt.Sprint(parent, "/bundled", number)
		s.generate(through, "import.go", imports)
		s.link(through, number)
		return
	}
	s.generate(s.module+"/bundled", fmt.Sprintf("import%d.go", number), imports)
}

func renamed(file string) string { return strings.Replace(file, "_test.go", renamedSuffix, 1) }

func (s *source) fileOf(path, file string) string {
	return filepath.Join(s.root, strings.TrimPrefix(path, s.module), file)
}

func (s *source) generate(path, file, content string) { s.generated[s.fileOf(path, file)] = content }

// write stores the generated files in a directory, and returns the path of the overlay.
func (s *source) write(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	for i, path := range slices.Sorted(maps.Keys(s.generated)) {
		s.replaced[path] = filepath.Join(dir, fmt.Sprint(i))
		if err := os.WriteFile(s.replaced[path], []byte(s.generated[path]), 0o644); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": s.replaced})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}
