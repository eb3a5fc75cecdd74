// Package shorter words the warnings about a change that makes Sealane remove something sooner. The nodes write them,
// and the CLI recognizes them in a dry run, so that it can ask before it applies the change.
package shorter

import "strings"

const mark = " is shortened from "

// Warning says that a setting falls from one value to another, and what that removes.
func Warning(field, from, to, effect string) string {
	return field + mark + from + " to " + to + ": " + effect
}

// IsWarning reports whether Warning has made a text.
func IsWarning(text string) bool { return strings.Contains(text, mark) }
