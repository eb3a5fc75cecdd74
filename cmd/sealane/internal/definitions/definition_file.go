package definitions

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/input"
)

const (
	// maxDefinitions limits the definitions in one file, and in all files of a command together.
	maxDefinitions = 20_000

	definitionFileUsage = "YAML or JSON file, or a directory of them; may be repeated; - is standard input"
)

// errNoDefinition reports a file without any definition. Callers append the kind of definition to its text.
var errNoDefinition = errors.New("holds no")

// noFileArguments refuses arguments that are files. A shell pattern such as -f d/*.yml passes only its first match to
// -f, and the rest as arguments.
func noFileArguments(_ *cobra.Command, got []string) error {
	for _, path := range got {
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			try := fmt.Sprintf("put -f before each file, or apply the whole directory with -f %s", filepath.Dir(path))
			return &cli.UsageError{Err: fmt.Errorf("%q is a file without -f", path), Try: try}
		}
	}
	return nil
}

// openDefinitions reads the definitions of all files, so that a mistake in any file is found before anything is
// applied. They must be of the type of empty, unless that is nil.
func openDefinitions(a *cli.App, paths []string, empty proto.Message) ([]proto.Message, error) {
	if len(paths) == 0 {
		return nil, errNoFile
	}
	files, err := definitionFiles(paths)
	if err != nil {
		return nil, err
	}
	read := map[string]bool{}
	for _, path := range files {
		read[realPath(path)] = true
	}
	for _, path := range paths {
		if skipped := firstSkippedFile(path, read); skipped != "" {
			a.Warnf("%q is left out, because subdirectories are not read; name each with -f", skipped)
		}
	}
	var all []proto.Message
	origin := map[string]string{}
	for _, path := range files {
		name, r, err := a.Open("file", path)
		if err != nil {
			return nil, err
		}
		some, err := readDefinitions(name, r, empty)
		r.Close()
		if errors.Is(err, errNoDefinition) && !slices.Contains(paths, path) {
			continue // a directory may have a file in which all is commented out, or that a template has left empty
		}
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
		if len(all) > maxDefinitions {
			return nil, cli.Usagef("the files hold more than %d %ss", maxDefinitions, nounOf(empty))
		}
		for _, d := range some {
			if earlier, ok := origin[keyOf(d)]; ok {
				a.Warnf("%s is in %s and again in %s; the later one wins", titleOf(d), earlier, name)
			}
			origin[keyOf(d)] = name
		}
	}
	if len(all) == 0 {
		return nil, cli.Usagef("%s: %w %s", strings.Join(paths, ", "), errNoDefinition, nounOf(empty))
	}
	return all, nil
}

// definitionFiles replaces each directory by its files, in order of name. Editors and mounted ConfigMaps leave hidden
// files, which are skipped.
func definitionFiles(paths []string) (files []string, err error) {
	for _, path := range paths {
		if path == "-" || !isDir(path) {
			files = append(files, path)
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, cli.Usagef("file: %s: %w", path, cli.Cause(err))
		}
		before := len(files)
		for _, e := range entries {
			if isDefinitionFile(path, e) {
				files = append(files, filepath.Join(path, e.Name()))
			}
		}
		if len(files) == before {
			return nil, cli.Usagef("file: %s: the directory has no .yaml, .yml or .json file", path)
		}
	}
	return files, nil
}

func isHidden(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), ".") }

func isDefinitionFile(dir string, e os.DirEntry) bool {
	known := slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(e.Name())))
	return known && !isHidden(e) && !isDir(filepath.Join(dir, e.Name()))
}

// isDir reports whether a path is a directory, or a symbolic link to one.
func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// realPath returns the same path for all ways to reach a file, as far as the file exists.
func realPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

// firstSkippedFile returns a definition file below dir whose real path is not in seen, or "". Without a warning, a
// pipeline would report no change for such a file. It adds the directories to seen, because links can form a cycle.
func firstSkippedFile(dir string, seen map[string]bool) string {
	if !isDir(dir) || seen[realPath(dir)] {
		return ""
	}
	seen[realPath(dir)] = true
	entries, _ := os.ReadDir(dir) // an unreadable directory has nothing to warn of
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if isDefinitionFile(dir, e) && !seen[realPath(path)] {
			return path
		}
		if isHidden(e) {
			continue
		}
		if skipped := firstSkippedFile(path, seen); skipped != "" {
			return skipped
		}
	}
	return ""
}

// readDefinitions reads a file whose documents are definitions, or lists of them.
func readDefinitions[D proto.Message](name string, r io.Reader, empty D) ([]D, error) {
	var all []D
	for doc, err := range input.Documents(r, cli.MaxFileItems) {
		if err != nil {
			return nil, cli.Usagef("%s: %w", name, cli.Cause(err))
		}
		for _, item := range input.Items(doc) {
			if input.IsNull(item) {
				continue
			}
			if len(all) == maxDefinitions {
				return nil, cli.Usagef("%s: holds more than %d %ss", name, maxDefinitions, nounOf(empty))
			}
			d, err := readDefinition(item, filepath.Dir(name), empty)
			if err != nil {
				return nil, &cli.UsageError{Err: fmt.Errorf("%s: %w", name, err),
					Try: "nothing was applied; correct the file"}
			}
			all = append(all, d.(D))
		}
	}
	if len(all) == 0 {
		return nil, cli.Usagef("%s: %w %s", name, errNoDefinition, nounOf(empty))
	}
	return all, nil
}

// readDefinition reads one document of a file in the directory dir. only is as for takeKind.
func readDefinition(doc *yaml.Node, dir string, only proto.Message) (proto.Message, error) {
	d, doc, err := takeKind(doc, only)
	if err != nil {
		return nil, err
	}
	named, hasName := d.(definition)
	if !hasName { // the platform
		if err := loadLogo(member(member(doc, "portal"), "logo"), dir); err != nil {
			return nil, err
		}
	}
	if err := input.Message(doc, d, isIgnored); err != nil {
		return nil, err
	}
	if hasName && named.GetName() == "" {
		return nil, fmt.Errorf("line %d: name is required", doc.Line)
	}
	if given := member(doc, "namespace"); given != nil && namespaceOf(d) == "" { // as an unset variable leaves it
		return nil, fmt.Errorf("line %d: namespace is empty; name one, or remove the field", given.Line)
	}
	return d, nil
}

// isIgnored reports whether a field of a printed definition is left out of the request. The fields that tell defaults
// from written values are sent, or applying the output of "get -o json" would turn the defaults into written values.
func isIgnored(fd protoreflect.FieldDescriptor) bool {
	return input.IsOutputOnly(fd) && !namesOwner(fd) && fd.Name() != "sources" && fd.Name() != "set_by_default"
}
