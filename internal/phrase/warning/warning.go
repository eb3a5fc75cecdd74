// Package warning has the codes of the warnings that programs act on, such as the CLI and the portal.
//
// A response has every warning's text in warnings, and these in coded_warnings too. No code may decide by the text.
package warning

import (
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// The codes are part of the API. docs/reference/errors.md explains them.
const (
	RemovesSooner    = "REMOVES_SOONER"
	UnknownEventType = "UNKNOWN_EVENT_TYPE"
	FormatMissing    = "FORMAT_MISSING"
	NotConfirmed     = "NOT_CONFIRMED"
)

// List holds the warnings of a call, with and without codes.
type List []*sealanev1.Warning

// Uncoded returns warnings that are only for people.
func Uncoded(texts ...string) (l List) {
	for _, text := range texts {
		l = append(l, &sealanev1.Warning{Text: text})
	}
	return l
}

// About returns a warning about one field. problem continues a sentence that begins with the field.
func About(code, field, problem string) *sealanev1.Warning {
	return &sealanev1.Warning{Code: code, Subjects: []string{field}, Text: field + " " + problem}
}

// Shortened says that a setting falls from one value to another, and what that removes.
func Shortened(from, to, effect string) string {
	return "is shortened from " + from + " to " + to + ": " + effect
}

// Split returns the fields warnings and coded_warnings of a response.
func (l List) Split() (texts []string, coded []*sealanev1.Warning) {
	for _, w := range l {
		texts = append(texts, w.Text)
		if w.Code != "" {
			coded = append(coded, w)
		}
	}
	return texts, coded
}

// With returns the warnings that have one of the codes.
func (l List) With(codes ...string) List {
	other := func(w *sealanev1.Warning) bool { return !slices.Contains(codes, w.Code) }
	return slices.DeleteFunc(slices.Clone(l), other)
}
