package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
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

// PrintJSON prints a response in the JSON form of the REST API: with the proto's own field names, and unset fields
// included.
func (a *App) PrintJSON(m proto.Message) error {
	b, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return err
	}
	return a.PrintRaw(json.RawMessage(b))
}

// PrintRaw prints a value as indented JSON. That also normalizes the spacing of protojson, which is random on purpose.
func (a *App) PrintRaw(v any) error {
	enc := json.NewEncoder(a.Out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// PrintLine prints a response as one line of JSON, for commands that stream responses.
func (a *App) PrintLine(m proto.Message) error {
	b, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return err
	}
	var line bytes.Buffer
	if err := json.Compact(&line, b); err != nil {
		return err
	}
	line.WriteByte('\n')
	_, err = line.WriteTo(a.Out)
	return err
}

// PrintRowsJSON prints rows in the JSON form of the API's list responses: under name, with next_page_token.
func PrintRowsJSON[M proto.Message](a *App, name string, rows []M, next string) error {
	list := make([]json.RawMessage, len(rows))
	for i, r := range rows {
		b, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(r)
		if err != nil {
			return err
		}
		list[i] = b
	}
	return a.PrintRaw(map[string]any{name: list, "next_page_token": next})
}

// Table prints rows in columns as wide as their widest cell.
type Table struct {
	// Fitted makes App.PrintRows use PrintFitted.
	Fitted bool
	rows   [][]string
}

// Add appends a row. It replaces control characters, because cells often hold untrusted text.
func (t *Table) Add(cells ...string) {
	for i, c := range cells {
		cells[i] = Printable(c)
	}
	t.rows = append(t.rows, cells)
}

// Extend appends cells to a row. Row 0 is the heading.
func (t *Table) Extend(row int, cells ...string) { t.rows[row] = append(t.rows[row], cells...) }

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

// widths returns the width of each column.
func (t *Table) widths() (width []int) {
	for _, r := range t.rows {
		for i, c := range r {
			if i == len(width) {
				width = append(width, 0)
			}
			width[i] = max(width[i], utf8.RuneCountInString(c))
		}
	}
	return width
}

func (t *Table) Print(w io.Writer) {
	width := t.widths()
	for _, r := range t.rows {
		printRow(w, r, width)
	}
}

func printRow(w io.Writer, cells []string, width []int) {
	var b strings.Builder
	for i, c := range cells {
		b.WriteString(c)
		if i < len(cells)-1 {
			b.WriteString(strings.Repeat(" ", width[i]-utf8.RuneCountInString(c)+columnGap))
		}
	}
	fmt.Fprintln(w, strings.TrimRight(b.String(), " "))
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
	width, terminal := t.widths(), TerminalWidth(w)
	last := len(width) - 1
	room := cmp.Or(terminal, pipeWidth)
	for _, column := range width[:last] {
		room -= column + columnGap
	}
	below := terminal > 0 && room < min(minLastColumn, width[last])
	for i, r := range t.rows {
		if !below {
			printRow(w, append(r[:last:last], shortened(r[last], max(room, min(minLastColumn, width[last])))), width)
			continue
		}
		printRow(w, r[:last], width)
		if i > 0 {
			fmt.Fprintln(w, "  "+shortened(r[last], terminal-2))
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
