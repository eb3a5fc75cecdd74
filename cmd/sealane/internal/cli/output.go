package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// The forms of --output.
const (
	OutputTable = "table"
	OutputJSON  = "json"
	OutputCSV   = "csv" // only for commands that call OfferCSV
)

// JSON reports whether --output json is in effect.
func (a *App) JSON() bool { return a.Output == OutputJSON }

// restJSON is the JSON form of the REST API: with the proto's own field names, and unset fields included.
var restJSON = protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}

// Print prints the result of a call, as JSON with --output json, and otherwise with text. If the call has failed with
// err, Print only returns that error.
func (a *App) Print(result proto.Message, err error, text func() error) error {
	switch {
	case err != nil:
		return err
	case a.JSON():
		return a.PrintJSON(result)
	}
	return text()
}

// PrintJSON prints a response as restJSON.
func (a *App) PrintJSON(m proto.Message) error {
	b, err := restJSON.Marshal(m)
	if err != nil {
		return err
	}
	return a.PrintRaw(json.RawMessage(b))
}

// PrintRaw prints a value as indented JSON. That also normalizes the spacing of protojson, which is random on purpose.
func (a *App) PrintRaw(v any) error { return a.encodeJSON(v, "  ") }

func (a *App) encodeJSON(v any, indent string) error {
	enc := json.NewEncoder(a.Out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	return enc.Encode(v)
}

// PrintLine prints a response as one line of JSON, for commands that stream responses.
func (a *App) PrintLine(m proto.Message) error {
	b, err := restJSON.Marshal(m)
	if err != nil {
		return err
	}
	return a.encodeJSON(json.RawMessage(b), "")
}

// PrintRowsJSON prints rows in the JSON form of the API's list responses: under name, with next_page_token. If
// namespaces are given, there is one for each row, and it becomes the row's field namespace.
func PrintRowsJSON[M proto.Message](a *App, name string, rows []M, next string, namespaces ...string) error {
	list := make([]json.RawMessage, len(rows))
	for i, r := range rows {
		b, err := restJSON.Marshal(r)
		if err != nil {
			return err
		}
		list[i] = b
		if len(namespaces) > 0 && r.ProtoReflect().Descriptor().Fields().ByName("namespace") == nil {
			list[i] = fmt.Appendf(nil, `{"namespace":%q,%s`, namespaces[i], b[1:]) // restJSON never writes an empty row
		}
	}
	return a.PrintRaw(map[string]any{name: list, "next_page_token": next})
}

// Table prints rows in columns as wide as their widest cell.
type Table struct {
	// Fitted makes App.PrintRows use PrintFitted.
	Fitted bool
	rows   [][]string
}

// NewTable returns a table whose first row has the headings.
func NewTable(headings ...string) *Table {
	t := &Table{}
	t.Add(headings...)
	return t
}

// Add appends a row. It replaces control characters, because cells often hold untrusted text.
func (t *Table) Add(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = Printable(cell)
	}
	t.rows = append(t.rows, row)
}

// Prepend adds a first column, with a cell for each row below the heading.
func (t *Table) Prepend(heading string, cells []string) {
	for i, cell := range slices.Concat([]string{heading}, cells) {
		t.rows[i] = slices.Insert(t.rows[i], 0, Printable(cell))
	}
}

// Omit removes the columns with these headings.
func (t *Table) Omit(headings ...string) {
	for _, heading := range headings {
		column := slices.Index(t.rows[0], heading)
		for i, row := range t.rows {
			t.rows[i] = slices.Delete(row, column, column+1)
		}
	}
}

// Len returns the number of rows, including the heading.
func (t *Table) Len() int { return len(t.rows) }

func (t *Table) Print(w io.Writer) {
	for _, line := range aligned(t.rows) {
		fmt.Fprintln(w, strings.TrimRight(line, " "))
	}
}

// aligned returns a line for each row. All lines have the same length, and end in the gap after the last column.
func aligned(rows [][]string) []string {
	columns := 0
	for _, row := range rows {
		columns = max(columns, len(row))
	}
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, columnGap, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(w, strings.Join(row, "\t")+strings.Repeat("\t", columns+1-max(len(row), 1)))
	}
	_ = w.Flush() // cannot fail for a Builder
	return strings.Split(text.String(), "\n")[:len(rows)]
}

const (
	columnGap = 2
	// pipeWidth is the width to which PrintFitted keeps outside a terminal, and minLastColumn the least that it leaves
	// to the last column.
	pipeWidth     = 140
	minLastColumn = 40
)

// PrintFitted is Print for a table whose last column is free text, which it cuts to the width of the terminal. If the
// terminal leaves too little room, that text gets a line of its own. Elsewhere a row is always one line.
func (t *Table) PrintFitted(w io.Writer) {
	var leading [][]string
	last, needed := len(t.rows[0])-1, 0
	for _, row := range t.rows {
		leading = append(leading, row[:last])
		needed = max(needed, min(utf8.RuneCountInString(row[last]), minLastColumn))
	}
	terminal := TerminalWidth(w)
	for i, line := range aligned(leading) {
		text := t.rows[i][last]
		room := cmp.Or(terminal, pipeWidth) - utf8.RuneCountInString(line)
		if terminal == 0 || room >= needed {
			fmt.Fprintln(w, strings.TrimRight(line+shortened(text, max(room, needed)), " "))
			continue
		}
		fmt.Fprintln(w, strings.TrimRight(line, " "))
		if i > 0 {
			fmt.Fprintln(w, "  "+shortened(text, terminal-2))
		}
	}
}

func shortened(text string, width int) string {
	const dots = "..."
	if runes := []rune(text); len(runes) > width && width > len(dots) {
		return string(runes[:width-len(dots)]) + dots
	}
	return text
}

// StatusLine replaces the progress line on a terminal. Elsewhere it prints nothing.
func (a *App) StatusLine(text string) {
	if IsTerminal(a.Err) {
		fmt.Fprintf(a.Err, "\r\x1b[K%s", text)
	}
}
