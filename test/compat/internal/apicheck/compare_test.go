package main

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/sealane/sealane/test/support/promised"
	"github.com/sealane/sealane/test/support/testfile"
)

// tree maps the directory of a package to its declarations. The manual promises all but "engine" and internal ones.
type tree map[string]string

func (tr tree) write(t *testing.T) string {
	t.Helper()
	files := fstest.MapFS{"go.mod": {Data: []byte("module m\ngo 1.27\n")}}
	row := "| Go packages |"
	for dir, code := range tr {
		if dir != "engine" && !strings.HasPrefix(dir, "internal/") {
			row += " `" + dir + "`"
		}
		files[dir+"/a.go"] = &fstest.MapFile{Data: []byte("package " + path.Base(dir) + "\n" + code)}
	}
	files[promised.Page] = &fstest.MapFile{Data: []byte(row)}
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCompare(t *testing.T) {
	const user = `import "m/server"; func Use(server.Config) {}`
	server := tree{"server": `type Config struct{ A int }; func (*Config) Check() {}; func Open(Config) {}`, "user": user}
	moved := func(code string) tree {
		return tree{
			"server":        `import "m/internal/conf"; type Config = conf.C; func Open(conf.C) {}`,
			"internal/conf": code, "user": user,
		}
	}
	aliased := moved(`type C struct{ A int }; func (*C) Check() {}`)
	engineType := func(fields string) tree {
		return tree{"a": `import "m/engine"; type T = engine.T`, "engine": "type T struct{" + fields + "}"}
	}
	const one, two = `type AServiceClient interface{ A() }`, `type AServiceClient interface{ A(); B() }`
	for _, c := range []struct {
		name              string
		released, current tree
		want              string // in the only finding; empty for none
	}{
		{"alias", server, moved(`type C struct{ A, B int }; func (*C) Check() {}`), ""},
		{"alias loses a field", server, moved(`type C struct{}; func (*C) Check() {}`), "Config.A: removed"},
		{"alias loses a method", server, moved(`type C struct{ A int }`), "Check: removed"},
		{"alias changes a method", server, moved(`type C struct{ A int }; func (*C) Check(int) {}`), "Check: changed"},
		{"alias not comparable", server, moved(`type C struct{ A int; b []int }; func (*C) Check() {}`), "comparable"},
		{"released alias", aliased, moved(`type C struct{ A, B int }; func (*C) Check() {}`), ""},
		{"released alias loses a field", aliased, moved(`type C struct{}; func (*C) Check() {}`), "Config.A: removed"},
		{"released alias loses a method", aliased, moved(`type C struct{ A int }`), "Check: removed"},
		{"released alias moves back", aliased, server, ""},
		{"package removed", tree{"a": "", "b": "", "internal/c": ""}, tree{"a": ""}, "b: package removed"},
		{"package added", tree{"a": ""}, tree{"a": "", "b": ""}, ""},
		{"unpromised package changes", tree{"a": "", "engine": "func F() {}"}, tree{"a": "", "engine": ""}, ""},
		{"unpromised package removed", tree{"a": "", "engine": ""}, tree{"a": ""}, ""},
		{"alias of an unpromised type loses a field", engineType("A int"), engineType(""), "T.A: removed"},
		{"version raised", tree{"client": "const Version = 7"}, tree{"client": "const Version = 8"}, ""},
		{"version removed", tree{"client": "const Version = 7"}, tree{"client": ""}, "removed"},
		{"other constant", tree{"a": "const NewestVersion = 7"}, tree{"a": "const NewestVersion = 8"}, "value changed"},
		{"RPC added", tree{"api/gen/v1": one}, tree{"api/gen/v1": two}, ""},
		{"RPC removed", tree{"api/gen/v1": two}, tree{"api/gen/v1": one}, "B: removed"},
		{"other interface grows", tree{"client": one}, tree{"client": two}, "B: added"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := compare(c.released.write(t), c.current.write(t))
			if err != nil {
				t.Fatal(err)
			}
			if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestListMustNamePackages(t *testing.T) {
	dir := tree{"a": ""}.write(t)
	for row, want := range map[string]string{"": "lists no Go package", "| Go packages | `a`, `b` |": "lists b"} {
		testfile.Write(t, filepath.Join(dir, promised.Page), []byte(row))
		if _, err := compare(dir, dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with the list %q: got %v, want %q", row, err, want)
		}
	}
}
