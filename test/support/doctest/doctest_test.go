package doctest

import (
	"slices"
	"testing"
	"testing/fstest"
)

func TestExamples(t *testing.T) {
	got := Examples("```sh\na\n```\n```yaml\nb\n```\n```go\nc\n```\nIt prints:\n```text\nd\n```\n")
	want := []Example{{"sh", "a\n", ""}, {"go", "c\n", "d\n"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBlockInAList(t *testing.T) {
	got := Blocks("1. Run:\n\n   ```sh\n   a\n     b\n   ```\n")
	if want := []Block{{"sh", "a\n  b\n"}}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMatches(t *testing.T) {
	for _, c := range []struct {
		shown, printed string
		want           bool
	}{
		{`{"id":"…","n":1}`, "{\"id\":\"x\", \"n\":1}\n\n", true},
		{`{"id":"…","n":1}`, `{"id":"x","n":2}`, false},
		{"a\nb", "b\na", false},
		{"a…", "a\nb", false},
		{"a.", "ab", false},
		{"", "a", false},
		{"a", "", false},
	} {
		if got := (Example{Output: c.shown}).Matches(c.printed); got != c.want {
			t.Errorf("shown %q, printed %q: got %v", c.shown, c.printed, got)
		}
	}
}

func TestDeadLinks(t *testing.T) {
	for link, want := range map[string]int{
		"../b.md": 0, "../b.md#the-first-step": 0, "#own": 0, "https://example.com/x#y": 0,
		"b.md": 1, "../../b.md": 1, "../b.md#first-step": 1, "../b.md#comment": 1, "#other": 1,
	} {
		files := fstest.MapFS{
			"docs/a.md": {Data: []byte("# Own\n[text](" + link + ")\n")},
			"b.md":      {Data: []byte("## The `first` step?\n```sh\n# comment\n```\n")},
		}
		if dead := DeadLinks(files, "docs/a.md"); len(dead) != want {
			t.Errorf("%s: got %v, want %d dead", link, dead, want)
		}
	}
}

func TestCheckManual(t *testing.T) {
	manual := fstest.MapFS{"docs/a.md": {Data: []byte("[start](../README.md)")}}
	if CheckManual(manual) == nil {
		t.Error("a manual without a README passed")
	}
	manual["README.md"] = &fstest.MapFile{Data: []byte("[a](docs/a.md)")}
	if err := CheckManual(manual); err != nil {
		t.Error(err)
	}
	manual["docs/b.md"] = &fstest.MapFile{Data: []byte("[gone](c.md)")}
	if CheckManual(manual) == nil {
		t.Error("a manual with a dead link passed")
	}
}
