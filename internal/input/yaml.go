package input

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// MaxFileBytes bounds a YAML or JSON file.
const MaxFileBytes = 8 << 20

// Documents yields the documents of a YAML or JSON file, with aliases and merge keys resolved. maxItems limits the
// file's keys and list items, and is checked before parsing. The sequence ends after an error.
func Documents(r io.Reader, maxItems int) iter.Seq2[*yaml.Node, error] {
	return func(yield func(*yaml.Node, error) bool) {
		data, err := Text(r, MaxFileBytes)
		if err == nil && countItems(data) > maxItems {
			err = fmt.Errorf("has more than %d keys and list items", maxItems)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		data = versionDirective.ReplaceAll(data, []byte("%YAML 1.1")) // the library reads both, but accepts only this
		dec := yaml.NewDecoder(bytes.NewReader(jsonAsYAML(data)))
		e := expander{limit: 5 * maxItems}
		for {
			var doc yaml.Node
			if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
				return
			} else if err != nil {
				yield(nil, syntaxError(err, data))
				return
			}
			if err := e.expand(&doc, 0); !yield(doc.Content[0], err) || err != nil {
				return
			}
		}
	}
}

// Document reads a file that has one document, apart from empty ones. An empty file gives a null node.
func Document(r io.Reader, maxItems int) (*yaml.Node, error) {
	only := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	for doc, err := range Documents(r, maxItems) {
		switch {
		case err != nil:
			return nil, err
		case IsNull(only):
			only = doc
		case !IsNull(doc):
			return nil, fmt.Errorf("line %d: a second document begins, want only one; remove the --- above", doc.Line)
		}
	}
	return only, nil
}

// IsNull reports whether a value is null, ~ or missing.
func IsNull(n *yaml.Node) bool { return n.Tag == "!!null" }

// countItems returns an upper bound on the keys and list items in a file, by counting the punctuation that each item
// needs. The YAML library has no limit of its own, and allocates hundreds of bytes for a two-byte item.
func countItems(data []byte) (n int) {
	for i, c := range data {
		switch c {
		case ',', ':', '[', '{', '?':
			n++
		case '-':
			// A dash before a space or a line break, which may be non-ASCII, starts a list item.
			if i+1 == len(data) || data[i+1] <= ' ' || data[i+1] >= utf8.RuneSelf {
				n++
			}
		}
	}
	return n
}

var versionDirective = regexp.MustCompile(`\A%YAML 1\.2\b`)

// syntaxError returns the library's message and its line, unless the message quotes the file. What looks like an alias
// or a tag may be a password that begins with an asterisk or an exclamation mark.
func syntaxError(err error, data []byte) error {
	e, ok := errors.AsType[*yaml.LoadError](err)
	switch {
	case !ok:
		return err
	case e.Mark.Line == 0:
		return errors.New(e.Message)
	case strings.HasPrefix(e.Message, "unknown anchor"):
		return fmt.Errorf("line %d: a value that begins with * is an alias, and no anchor has its name; "+
			"if it is a text, put it in quotes", e.Mark.Line)
	case strings.HasSuffix(e.Message, "YAML tag"):
		return unsupportedTag(e.Mark.Line)
	case e.ContextMark.Line > 0 && e.ContextMark.Line < e.Mark.Line:
		return fmt.Errorf("line %d: %s, %s that begins in line %d%s",
			e.Mark.Line, e.Message, e.ContextMsg, e.ContextMark.Line, likelyCause(data, e.Mark.Line))
	}
	return fmt.Errorf("line %d: %s%s", e.Mark.Line, e.Message, likelyCause(data, e.Mark.Line))
}

// likelyCauses are what copying and editors leave in a line, and the library's messages do not name.
var likelyCauses = []struct {
	line  *regexp.Regexp
	cause string
}{
	{regexp.MustCompile(`^ *\t`), "is indented with a tab, so use spaces"},
	{regexp.MustCompile("^ *```"), "is a Markdown fence"},
	{regexp.MustCompile(`^\s*(//|/\*)`), "has a comment of another language"},
	{regexp.MustCompile(`(^ *|[:-])\x{a0}`), "has a no-break space in place of a space"},
}

// likelyCause returns a suffix for an error in a line, if that line or the one before has one of the likelyCauses.
func likelyCause(data []byte, failed int) string {
	number := 0
	for line := range bytes.Lines(data) {
		number++
		for _, c := range likelyCauses {
			if (number == failed || number == failed-1) && c.line.Match(line) {
				return fmt.Sprintf("; line %d %s", number, c.cause)
			}
		}
	}
	return ""
}

func unsupportedTag(line int) error {
	return fmt.Errorf("line %d: a value that begins with ! has a YAML tag, and this tag is not supported; "+
		"if it is a text, put it in quotes", line)
}

var jsonStringOrTab = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\t+`)

// jsonAsYAML rewrites what the YAML parser refuses in a JSON file: surrogate pairs and some tabs. Lines keep their
// numbers, and any other file is returned as it is.
func jsonAsYAML(data []byte) []byte {
	if !json.Valid(data) || !utf8.Valid(data) {
		return data
	}
	return jsonStringOrTab.ReplaceAllFunc(data, func(match []byte) []byte {
		if match[0] == '\t' {
			return []byte(" ")
		}
		var text string
		_ = json.Unmarshal(match, &text) // cannot fail, since the file is valid JSON
		return strconv.AppendQuote(nil, text)
	})
}

// knownTags are the YAML tags that a file may have. Other tags, such as !env and !include, are refused: ignoring the
// tag in `!env NAME` would silently use the variable's name as the value.
var knownTags = []string{
	"!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!binary", "!!map", "!!seq", "!!merge",
}

// expander replaces YAML aliases by the nodes that they name. Nodes are shared but counted at each use, so that nested
// aliases cannot expand a small file beyond limit values.
type expander struct{ values, limit int }

func (e *expander) expand(n *yaml.Node, depth int) error {
	const bytesPerValue = 16
	// A long scalar counts as several values, and so does a comma-separated one, which may be split into a list.
	e.values += 1 + len(n.Value)/bytesPerValue + strings.Count(n.Value, ",")
	if e.values > e.limit {
		return fmt.Errorf("line %d: aliases expand the file beyond %d values or %d bytes", n.Line, e.limit,
			e.limit*bytesPerValue)
	}
	if depth > maxDepth {
		return fmt.Errorf("line %d: a value contains itself, or is nested more than %d levels deep", n.Line, maxDepth)
	}
	if n.Style&yaml.TaggedStyle != 0 && !slices.Contains(knownTags, n.Tag) {
		return unsupportedTag(n.Line)
	}
	for i, child := range n.Content {
		if child.Kind == yaml.AliasNode {
			n.Content[i] = child.Alias
		}
		if err := e.expand(n.Content[i], depth+1); err != nil {
			return err
		}
	}
	if n.Kind == yaml.MappingNode {
		return merge(n)
	}
	return nil
}

// merge resolves the YAML merge key <<. A mapping's own keys take precedence, followed by the merged mappings in order.
func merge(n *yaml.Node) error {
	var content, sources []*yaml.Node
	for key, value := range Pairs(n) {
		if key.Tag == "!!merge" {
			sources = append(sources, Items(value)...)
		}
	}
	if len(sources) == 0 {
		return nil
	}
	has := map[string]bool{}
	for i, source := range append([]*yaml.Node{n}, sources...) {
		if source.Kind != yaml.MappingNode {
			return fmt.Errorf("line %d: << must name a mapping or a list of mappings", n.Line)
		}
		for key, value := range Pairs(source) {
			if key.Tag != "!!merge" && (i == 0 || !has[key.Value]) {
				content = append(content, key, value)
				has[key.Value] = true
			}
		}
	}
	n.Content = content
	return nil
}

// Pairs yields the keys and values of a mapping.
func Pairs(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i], n.Content[i+1]) {
				return
			}
		}
	}
}

// Items returns the items of a list. Any other node is treated as a list with one item.
func Items(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}
