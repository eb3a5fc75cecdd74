package controlops

import (
	"fmt"
	"strconv"
	"strings"
)

// MaxSpansBytes bounds the text that ParseSpans reads.
const MaxSpansBytes = 4096

// Span is a run of consecutive numbers.
type Span struct{ From, Through uint64 }

// ParseSpans reads numbers and ranges of them, such as "3, 7-9".
func ParseSpans(text string) (spans []Span, err error) {
	if len(text) > MaxSpansBytes {
		return nil, fmt.Errorf("has %d bytes, the limit is %d", len(text), MaxSpansBytes)
	}
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		first, last, isRange := strings.Cut(item, "-")
		if !isRange {
			last = first
		}
		from, errFrom := strconv.ParseUint(first, 10, 63)
		through, errThrough := strconv.ParseUint(last, 10, 63)
		if errFrom != nil || errThrough != nil || from == 0 || through < from {
			return nil, fmt.Errorf("has %.40q, want numbers from 1 and ranges, such as 3,7-9", item)
		}
		spans = append(spans, Span{from, through})
	}
	return spans, nil
}
