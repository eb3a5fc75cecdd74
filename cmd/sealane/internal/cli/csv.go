package cli

import (
	"bytes"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

// offersCSV is the annotation of a command that accepts --output csv.
const offersCSV = "offers-csv"

// OfferCSV lets a command accept --output csv.
func OfferCSV(c *cobra.Command) {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[offersCSV] = "yes"
}

// formulaSigns are the characters with which a spreadsheet begins a formula, also in their full-width forms.
const formulaSigns = "=+@＝＋－＠-"

// formulaStart matches the places in a cell where a formula could begin. Spreadsheets in many countries split lines at
// semicolons instead of commas, so a semicolon begins a cell too.
var formulaStart = regexp.MustCompile(`(^|;)([\pZ\p{Cf}"]*[` + formulaSigns + `])`)

// CSV collects rows of comma-separated values, in which untrusted text stays text.
type CSV struct{ text bytes.Buffer }

// Add appends a row. It replaces control characters, so that a row is one line, and puts an apostrophe before anything
// that a spreadsheet would compute.
func (c *CSV) Add(cells ...string) {
	for i, cell := range cells {
		if i > 0 {
			c.text.WriteByte(',')
		}
		cell = Printable(cell)
		if strings.ContainsAny(cell, formulaSigns) { // most cells are numbers, and a report may have millions
			cell = formulaStart.ReplaceAllString(cell, "$1'$2")
		}
		if strings.ContainsAny(cell, `,;" `) {
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		c.text.WriteString(cell)
	}
	c.text.WriteByte('\n')
}

// Print writes the rows.
func (c *CSV) Print(w io.Writer) error {
	_, err := c.text.WriteTo(w)
	return err
}
