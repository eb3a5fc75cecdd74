package main

import (
	"fmt"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/sealane/sealane/test/support/promised"
)

// allowed matches the changes that apidiff calls incompatible and the compatibility promise permits.
var allowed = regexp.MustCompile(`^(` + strings.Join([]string{
	// The constant that states which version this build is.
	`client: Version: value changed .*`,
	// A new RPC. Servers embed the generated Unimplemented type, so they still compile.
	`api/gen/\S+: \w+Service(Client|Server)\.\w+: added`,
}, "|") + `)$`)

// compare returns one line for each incompatible change of a promised package that is not allowed.
func compare(releasedDir, currentDir string) ([]string, error) {
	paths, err := promised.Packages(currentDir)
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("%s lists no Go package", promised.Page)
	}
	current, err := load(currentDir, paths)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		if current[path] == nil {
			return nil, fmt.Errorf("%s lists %s, which is no package", promised.Page, path)
		}
	}
	// With the release's own list, taking a package off the list is a break too.
	releasedPaths, err := promised.Packages(releasedDir)
	if err != nil {
		return nil, err
	}
	released, err := load(releasedDir, slices.Concat(paths, releasedPaths))
	if err != nil {
		return nil, err
	}
	var breaks, shared []string
	for _, path := range slices.Sorted(maps.Keys(released)) {
		if current[path] == nil {
			breaks = append(breaks, path+": package removed")
			continue
		}
		shared = append(shared, path)
		moveTypesBack(released[path], current[path], slices.Collect(maps.Values(released)))
	}
	for _, path := range shared {
		for _, c := range apidiff.Changes(released[path], current[path]).Changes {
			if line := path + ": " + c.Message; !c.Compatible && !allowed.MatchString(line) {
				breaks = append(breaks, line)
			}
		}
	}
	return breaks, nil
}

// load returns those of the packages that a tree has, by their path inside the module.
func load(dir string, paths []string) (map[string]*types.Package, error) {
	var patterns []string
	for _, path := range paths {
		if _, err := os.Stat(filepath.Join(dir, path)); err == nil {
			patterns = append(patterns, "./"+path)
		}
	}
	mode := packages.NeedName | packages.NeedTypes | packages.NeedModule
	// The tests build both trees with these tags, so their packages are compiled only once.
	flags := []string{"-tags=faults,pebblegozstd"}
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: mode, BuildFlags: flags}, patterns...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	loaded := map[string]*types.Package{}
	for _, p := range all {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("%s: %w", dir, p.Errors[0])
		}
		loaded[strings.TrimPrefix(p.PkgPath, p.Module.Path+"/")] = p.Types
	}
	return loaded, nil
}

// moveTypesBack gives a type that is known by an alias the package and name of that alias. apidiff compares types of
// other packages by name alone: it would report a move and overlook a removed field.
func moveTypesBack(released, current *types.Package, compared []*types.Package) {
	for _, name := range released.Scope().Names() {
		was, _ := released.Scope().Lookup(name).(*types.TypeName)
		is, _ := current.Scope().Lookup(name).(*types.TypeName)
		if was == nil || is == nil {
			continue
		}
		if was.IsAlias() {
			// A type of a promised package is compared in that package.
			if moved := behind(was); moved == nil || slices.Contains(compared, moved.Obj().Pkg()) {
				continue
			}
			moveBack(was)
		}
		moveBack(is)
	}
}

// behind returns the declared type that an alias stands for, or nil.
func behind(alias *types.TypeName) *types.Named {
	named, ok := types.Unalias(alias.Type()).(*types.Named)
	if !ok || !alias.IsAlias() || named.Obj().Pkg() == nil {
		return nil
	}
	return named
}

func moveBack(alias *types.TypeName) {
	if moved := behind(alias); moved != nil {
		*moved.Obj() = *types.NewTypeName(alias.Pos(), alias.Pkg(), alias.Name(), moved)
	}
}
