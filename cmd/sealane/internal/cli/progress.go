package cli

import (
	"fmt"
	"time"
)

const logProgressEvery = 30 * time.Second

// Progress returns a function that shows the progress of one piece of work in the status line. Outside a terminal it
// prints a line now and then, so that the log of a job shows long work, and short work stays silent.
func (a *App) Progress() func(text string) {
	if IsTerminal(a.Err) {
		return a.StatusLine
	}
	logged := time.Now()
	return func(text string) {
		if time.Since(logged) >= logProgressEvery {
			logged = time.Now()
			fmt.Fprintln(a.Err, text)
		}
	}
}
