package main

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/internal/base/apierr"
)

// goReasons generates the Go client's error reasons. They are untyped constants, since Error.Reason is a string.
func goReasons() string {
	var names []string
	width := 0
	for _, reason := range apierr.Reasons() {
		name := "Reason"
		for word := range strings.SplitSeq(reason, "_") {
			if word != "API" && word != "ID" && word != "JSON" {
				word = word[:1] + strings.ToLower(word[1:])
			}
			name += word
		}
		names = append(names, name)
		width = max(width, len(name))
	}
	var text strings.Builder
	fmt.Fprintf(&text, "// %s\n\npackage client\n\n", notice)
	text.WriteString("// The values of Error.Reason, which docs/reference/errors.md explains. " +
		"A newer node may give others.\nconst (\n")
	for i, reason := range apierr.Reasons() {
		fmt.Fprintf(&text, "\t%-*s = %q\n", width, names[i], reason)
	}
	return text.String() + ")\n"
}
