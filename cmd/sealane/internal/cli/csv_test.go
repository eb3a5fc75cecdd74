package cli

import (
	"encoding/csv"
	"strings"
	"testing"
)

func FuzzCSV(f *testing.F) {
	for _, text := range []string{"", "Müller, \"Co\"", "=1+1", " -1", "@a", "＋1", "\t=1", "a\n=1", "a,=1", `a;"=1;+2`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var rows CSV
		rows.Add("first", text)
		read, err := csv.NewReader(&rows.text).ReadAll()
		if err != nil || len(read) != 1 || len(read[0]) != 2 {
			t.Fatalf("read as %q, %v", read, err)
		}
		cell := read[0][1]
		if strings.ReplaceAll(cell, "'", "") != strings.ReplaceAll(Printable(text), "'", "") {
			t.Errorf("the text became %q", cell)
		}
		for part := range strings.SplitSeq(cell, ";") {
			if strings.IndexAny(strings.TrimLeft(part, ` "`), "=+-@＋") == 0 {
				t.Errorf("%q holds a formula", cell)
			}
		}
	})
}
