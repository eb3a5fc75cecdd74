package request

import (
	"slices"
	"strings"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/policy"
)

// NamespaceFilter selects the namespaces of a listing.
type NamespaceFilter struct {
	prefix    string
	selectors []string
	search    string // in lower case
}

// NamespaceFilter checks the fields name_prefix and label of a listing.
func (c *Checker) NamespaceFilter(prefix string, selectors []string) NamespaceFilter {
	c.Key("name_prefix", prefix)
	if len(selectors) > catalog.MaxLabels {
		c.Fail("label", "has %d entries, the limit is %d", len(selectors), catalog.MaxLabels)
	}
	for _, selector := range selectors {
		if key, _, _ := strings.Cut(selector, "="); !catalog.ValidLabelKey(key) {
			c.Fail("label", "is %q, want key=value or key, with a key of %s", Clipped(selector),
				catalog.LabelKeyRule)
		}
	}
	return NamespaceFilter{prefix: prefix, selectors: selectors}
}

// Searching checks the field search of a listing, and adds it to the filter.
func (f NamespaceFilter) Searching(c *Checker, text string) NamespaceFilter {
	c.Key("search", text)
	f.search = strings.ToLower(text)
	return f
}

// selects checks all but the prefix, which bounds the scan instead.
func (f NamespaceFilter) selects(n *catalog.Namespace) bool {
	if !n.Labels.HasAll(f.selectors) {
		return false
	}
	if f.search == "" {
		return true
	}
	texts := []string{n.Name, n.Description}
	for key, value := range n.Labels.Map() {
		texts = append(texts, key+"="+value)
	}
	matches := func(text string) bool { return strings.Contains(strings.ToLower(text), f.search) }
	return slices.ContainsFunc(texts, matches)
}

// List returns up to limit of the selected namespaces that follow a name, in order. inFile names the namespaces of the
// file of principals, which need not be stored.
func (f NamespaceFilter) List(r catalog.Reader, inFile []string, after string, limit int) ([]catalog.Namespace, error) {
	after = max(after, BeforePrefix(f.prefix))
	rows, err := catalog.NamespacesWhere(r, f.selects, after, limit)
	if err != nil {
		return nil, err
	}
	for _, name := range inFile {
		if n := (catalog.Namespace{Name: name}); name > after && f.selects(&n) {
			rows = append(rows, n)
		}
	}
	rows = slices.DeleteFunc(rows, func(n catalog.Namespace) bool { return !strings.HasPrefix(n.Name, f.prefix) })
	// A namespace may be both stored and in the file. The stable sort keeps the stored row first, so that CompactFunc
	// drops the bare row from the file.
	slices.SortStableFunc(rows, func(a, b catalog.Namespace) int { return strings.Compare(a.Name, b.Name) })
	rows = slices.CompactFunc(rows, func(a, b catalog.Namespace) bool { return a.Name == b.Name })
	return rows[:min(len(rows), limit)], nil
}

// ListWithFormer is like List, and adds the former namespaces that were deleted after a time. The order, and the
// argument after, are those of catalog.Namespace.Position. r must be a snapshot, because a deletion moves a namespace
// from one list to the other.
func (f NamespaceFilter) ListWithFormer(
	r catalog.Reader, inFile []string, since policy.Time, after string, limit int,
) ([]catalog.Namespace, error) {
	name, _, isPosition := strings.Cut(after, "\x00")
	if !isPosition {
		after += "\x01" // follows every position with that name
	}
	rows, err := f.List(r, inFile, BeforePrefix(name), limit+1)
	if err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(n catalog.Namespace) bool { return n.Position() <= after })
	present := len(rows)
	err = catalog.EachFormerNamespace(r, max(after+"\x00", f.prefix), func(n *catalog.Namespace) bool {
		// Once the page is full of present namespaces, no former one after them is needed.
		if !strings.HasPrefix(n.Name, f.prefix) || present >= limit && n.Name > rows[present-1].Name {
			return false
		}
		if len(n.UsageShards) > 0 && n.DeletedAt > since && n.Labels.HasAll(f.selectors) {
			rows = append(rows, *n)
		}
		return len(rows) < present+limit
	})
	slices.SortFunc(rows, func(a, b catalog.Namespace) int { return strings.Compare(a.Position(), b.Position()) })
	return rows[:min(len(rows), limit)], err
}
