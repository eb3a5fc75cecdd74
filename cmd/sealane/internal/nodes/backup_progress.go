package nodes

import (
	"fmt"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/server/backup"
)

// How often progress is shown on a terminal, and elsewhere, such as in the log of a job.
const (
	redrawProgressEvery = 200 * time.Millisecond
	logProgressEvery    = 30 * time.Second
)

// backupProgress returns a callback that shows progress on standard error.
func backupProgress(a *cli.App) func(backup.Progress) {
	terminal := cli.IsTerminal(a.Err)
	var sized backup.Progress // the newest report with a total
	var drawn time.Time
	logged := time.Now()
	return func(p backup.Progress) {
		if p.Total > 0 {
			sized = p
		}
		switch {
		case terminal && time.Since(drawn) >= redrawProgressEvery:
			drawn = time.Now()
			a.StatusLine(progressText(p, sized))
		case !terminal && time.Since(logged) >= logProgressEvery:
			logged = time.Now()
			fmt.Fprintln(a.Err, progressText(p, sized))
		}
	}
}

// progressText keeps the total in view during a pass of unknown length over the same file.
func progressText(p, sized backup.Progress) string {
	text := p.File
	if sized.File == p.File {
		text += fmt.Sprintf(": %s of %s", approximateSize(sized.Done), approximateSize(sized.Total))
	}
	if p.Total == 0 && p.Done > 0 {
		text += fmt.Sprintf(" (%s read in this step)", approximateSize(p.Done))
	}
	return text
}
