package controlops

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseSpans(t *testing.T) {
	for text, want := range map[string]string{
		"":                                  "[]",
		"3":                                 "[{3 3}]",
		" 3, 7-9 ,":                         "[{3 3} {7 9}]",
		"0":                                 `has "0"`,
		"9-7":                               `has "9-7"`,
		"3,x":                               `has "x"`,
		"-3":                                `has "-3"`,
		"1-2-3":                             `has "1-2-3"`,
		"1-18446744073709551615":            "want numbers",
		strings.Repeat("1,", MaxSpansBytes): "the limit is 4096",
	} {
		if spans, err := ParseSpans(text); !strings.Contains(fmt.Sprint(spans, err), want) {
			t.Errorf("%.30q gives %v, %v; want %s", text, spans, err, want)
		}
	}
}

func FuzzParseSpans(f *testing.F) {
	f.Add("3, 7-9")
	f.Fuzz(func(t *testing.T, text string) {
		spans, _ := ParseSpans(text)
		for _, s := range spans {
			if s.From == 0 || s.From > s.Through || s.Through+1 == 0 {
				t.Errorf("%q gives %v", text, s)
			}
		}
	})
}
