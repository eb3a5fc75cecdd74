package main

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// allowed matches the changes that apidiff calls incompatible and the compatibility promise permits.
var allowed = regexp.MustCompile(`^(` + strings.Join([]string{
	// Constants that state which version this build writes. They are listed because others, such as
	// shard.NewestVersion, only have a similar name.
	`(storage: (Newest)?FormatVersion|(client|shard/logcodec): Version|replication: StateVersion): value changed .*`,
	// A new RPC. Servers embed the generated Unimplemented type, so they still compile.
	`api/gen/\S+: \w+Service(Client|Server)\.\w+: added`,
}, "|") + `)$`)

// compare returns one line for each incompatible change that is not allowed.
func compare(releasedDir, currentDir string) ([]string, error) {
	released, err := load(releasedDir)
	if err != nil {
		return nil, err
	}
	current, err := load(currentDir)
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
		moveTypesBack(released[path], current[path])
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

// load returns the packages that another module can import, by their path inside the module.
func load(dir string) (map[string]*types.Package, error) {
	mode := packages.NeedName | packages.NeedTypes | packages.NeedModule
	// The tests build both trees with these tags, so their packages are compiled only once.
	flags := []string{"-tags=faults,pebblegozstd"}
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: mode, BuildFlags: flags}, "./...")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	public := map[string]*types.Package{}
	for _, p := range all {
		if len(p.Errors) > 0 {
			return nil, fmt.Errorf("%s: %w", dir, p.Errors[0])
		}
		if p.Name != "main" && !isInternal(p.PkgPath) {
			public[strings.TrimPrefix(p.PkgPath, p.Module.Path+"/")] = p.Types
		}
	}
	if len(public) == 0 {
		return nil, fmt.Errorf("%s has no importable package", dir)
	}
	return public, nil
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

// moveTypesBack gives a type that is known by an alias the package and name of that alias. apidiff compares types of
// other packages by name alone: it would report a move and overlook a removed field.
func moveTypesBack(released, current *types.Package) {
	for _, name := range released.Scope().Names() {
		was, _ := released.Scope().Lookup(name).(*types.TypeName)
		is, _ := current.Scope().Lookup(name).(*types.TypeName)
		if was == nil || is == nil {
			continue
		}
		if was.IsAlias() {
			// A type of a public package is compared in that package.
			if moved := behind(was); moved == nil || !isInternal(moved.Obj().Pkg().Path()) {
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
