//go:build unix

package cli

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// TerminalWidth returns the columns of the terminal that w writes to, or 0 if it is none.
func TerminalWidth(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}
