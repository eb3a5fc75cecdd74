//go:build !unix

package cli

import "io"

// TerminalWidth returns 0, which stands for an unknown width.
func TerminalWidth(io.Writer) int { return 0 }
