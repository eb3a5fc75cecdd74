package main

import (
	"errors"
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

// asTest ends each test file, and keeps the exception that staticcheck makes for tests.
const asTest = "\n//lint:file-ignore ST1001 a test may import with a dot\nvar _ int\n"

var (
	testName   = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)
	mainClause = regexp.MustCompile(`(?m)^package main$`)
)

// source is a copy of the module in which the test files of some packages are ordinary files.
type source struct {
	module string
	files  map[string]string // the contents, by path in the module
	calls  map[string]string // the functions of the binary's own test file, by name
}

// compile writes the source of some suites into bin/test, and their binary unless it is current.
func compile(name string, members []*suite, all map[string]*pkg) error {
	module := members[0].Module
	s := &source{module: module.Path, files: map[string]string{}, calls: map[string]string{}}
	if err := s.copyModule(module.Dir, all); err != nil {
		return err
	}
	binary := filepath.Join(module.Dir, "bin/test", name)
	for i, m := range members {
		m.binary = binary
		if err := s.add(m, i); err != nil {
			return err
		}
	}
	s.generate(s.module+"/bundled/registry", "registry.go", "package registry\nvar Funcs = map[string]any{}\n")
	calls := strings.Join(slices.Sorted(maps.Values(s.calls)), "\n")
	s.generate(s.module+"/bundled", "main_test.go", fmt.Sprintf(mainFile, s.module, calls))
	if err := s.write(binary + ".source"); err != nil {
		return err
	}
	test := exec.Command("go", "test", "-C", binary+".source", "-c", "-vet=off", "-ldflags=-s -w", "-o", binary, "./bundled")
	test.Stdout, test.Stderr = os.Stdout, os.Stderr
	return test.Run()
}

// copyModule copies what the compiler needs of each package, apart from the tests themselves.
func (s *source) copyModule(root string, all map[string]*pkg) error {
	paths, _ := filepath.Glob(filepath.Join(root, "go.*"))
	for _, p := range all {
		for _, pattern := range slices.Concat(p.GoFiles, p.CgoFiles, p.EmbedFiles, p.TestEmbedPatterns) {
			matches, _ := filepath.Glob(filepath.Join(p.Dir, pattern)) // the go command has checked the pattern
			paths = append(paths, matches...)
		}
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		s.files[strings.TrimPrefix(path, root)] = string(text)
	}
	return nil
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
	if err := s.addTests(m, m.ImportPath, m.Name, m.TestGoFiles, 2*number); err != nil {
		return err
	}
	if m.Name == "main" { // which cannot be imported
		s.generate(m.ImportPath, "bundled_main.go", "package main\nvar _ = main\n")
		for path, text := range s.files {
			if filepath.Dir(path) == s.fileOf(m.ImportPath, "") {
				s.files[path] = mainClause.ReplaceAllString(text, "package program")
			}
		}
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
		text, err := os.ReadFile(actual)
		if err != nil {
			return err
		}
		s.generate(path, strings.Replace(file, "_test.go", renamedSuffix, 1), string(text)+asTest)
		parsed, err := parser.ParseFile(token.NewFileSet(), actual, text, parser.ParseComments|parser.SkipObjectResolution)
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

func (s *source) fileOf(path, file string) string {
	return filepath.Join("/", strings.TrimPrefix(path, s.module), file)
}

func (s *source) generate(path, file, content string) { s.files[s.fileOf(path, file)] = content }

// write replaces a directory by the source.
func (s *source) write(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	for path, text := range s.files {
		path = filepath.Join(dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			return err
		}
	}
	return nil
}
