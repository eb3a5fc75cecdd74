// Command bundle runs the tests of many packages from one binary. test/run calls it in the module's root.
//
//	bundle [-c] [-simulated REGEXP] [-serial REGEXP] PACKAGE...
//
// The go command links a binary for each package. Most of ours contain nearly a whole node, so linking them takes as
// long as running them, and they fill gigabytes. So this command copies the module, makes every test file an ordinary
// file of its package, and adds one package whose tests call them (source.go). As under go test, each package then runs
// in a process of its own, in its own directory (run.go). Staticcheck reads the copy too, since it is compiled already.
//
// Tests notice one difference: the variables of all test files are initialized in each process. So such a variable
// must be cheap and change nothing else, and two packages cannot define the same flag.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
)

func main() {
	compileOnly := flag.Bool("c", false, "compile the tests, and run none")
	simulated := flag.String("simulated", "^$", "the import paths of the packages that run on fake time")
	serial := flag.String("serial", "^$", "those of long suites whose tests can run side by side only in separate processes")
	flag.Parse()
	log.SetFlags(0)
	suites, err := build(flag.Args())
	if err != nil {
		log.Fatal(err)
	}
	if !*compileOnly && !run(suites, regexp.MustCompile(*simulated), regexp.MustCompile(*serial)) {
		os.Exit(1)
	}
}

// pkg is what go list says of a package.
type pkg struct {
	ImportPath, Name, Dir                        string
	Module                                       struct{ Path, Dir string }
	GoFiles, CgoFiles, TestGoFiles, XTestGoFiles []string
	EmbedFiles, TestEmbedPatterns                []string
	Imports, TestImports                         []string
}

// suite is a package whose tests are in a binary.
type suite struct {
	*pkg
	binary string
	tests  []string // the names by which the binary knows its tests, fuzz targets and examples
}

// build compiles the tests of the named packages, and returns them in the same order.
func build(paths []string) ([]*suite, error) {
	all, err := listPackages()
	if err != nil {
		return nil, err
	}
	var suites []*suite
	for _, path := range paths {
		if all[path] == nil {
			return nil, fmt.Errorf("%s is not the import path of a package of this module", path)
		}
		suites = append(suites, &suite{pkg: all[path]})
	}
	for i, members := range partition(suites, all) {
		if err := compile(fmt.Sprint("bundle", i+1), members, all); err != nil {
			return nil, err
		}
	}
	return suites, nil
}

func listPackages() (map[string]*pkg, error) {
	list := exec.Command("go", "list", "-json=ImportPath,Name,Dir,Module,GoFiles,CgoFiles,TestGoFiles,XTestGoFiles,"+
		"EmbedFiles,TestEmbedPatterns,Imports,TestImports", "./...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, err
	}
	all := map[string]*pkg{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		p := new(pkg)
		if err := decoder.Decode(p); err != nil {
			return nil, err
		}
		all[p.ImportPath] = p
	}
	return all, nil
}

// partition divides the suites among binaries. Two packages whose tests import each other cannot share one, because the
// imports of their tests become their own.
func partition(suites []*suite, all map[string]*pkg) (bundles [][]*suite) {
	for _, s := range suites {
		i := slices.IndexFunc(bundles, func(members []*suite) bool { return !closesCycle(s, members, all) })
		if i < 0 {
			i = len(bundles)
			bundles = append(bundles, nil)
		}
		bundles[i] = append(bundles[i], s)
	}
	return bundles
}

func closesCycle(s *suite, members []*suite, all map[string]*pkg) bool {
	seen := map[*pkg]bool{}
	var leadsBack func(path string) bool
	leadsBack = func(path string) bool {
		p := all[path]
		if p == nil || p == s.pkg || seen[p] {
			return p == s.pkg
		}
		seen[p] = true
		bundled := slices.ContainsFunc(members, func(m *suite) bool { return m.pkg == p })
		return slices.ContainsFunc(p.Imports, leadsBack) || bundled && slices.ContainsFunc(p.TestImports, leadsBack)
	}
	return slices.ContainsFunc(s.TestImports, leadsBack)
}
