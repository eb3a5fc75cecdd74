package nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
)

const salvageHelp = `

If the cluster has lost its majority for good, stop the surviving nodes and name each one's directory with
--from-data-dir. They are not changed. DIR, or $TMPDIR if DIR is in a bucket, needs room for a temporary
copy of them. The result is an ordinary backup, and the command says what may be missing from it.
A cluster with a log archive needs no survivor: give its --backup-to to ` + "`sealane backup restore`."

const lostEntriesNotice = `
Lost: the log entries that the warnings name. Have senders repeat those calls with the same idempotency keys, except
the call that failed. With this binary, the same command can stop the restored cluster's group again.
`

// salvage creates a backup from the data directories of stopped nodes.
func salvage(ctx context.Context, a *cli.App, dir string, o backup.SalvageOptions) error {
	o.CreatedBy = "sealane " + server.Version
	o.Progress = backupProgress(a)
	defer limitReading()()
	s, err := backup.Salvage(ctx, dir, o)
	a.StatusLine("")
	if err == nil {
		defer warnOfKeysIn(a, o.DataDirs)
	}
	switch {
	case errors.Is(err, backup.ErrShardsLost):
		return fmt.Errorf("%w; add --from-data-dir for a node that has them, or give them up with --allow-lost-shards",
			err)
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("the backup was interrupted: %w", err)
	case err != nil:
		return err
	case a.JSON():
		return a.PrintRaw(s)
	}
	fmt.Fprintf(a.Out, "%s: backup %s of cluster %s\n\n", dir, s.ID, s.Incarnation)
	t := cli.NewTable("POSITION", "FROM", "LAST ENTRY", "PENDING", "REPLICAS NOT READ")
	complete := true
	for i, src := range s.Sources {
		last, pending := "-", "-"
		if !src.LastEntry.IsZero() {
			last, pending = src.LastEntry.Format(time.RFC3339), strconv.FormatUint(src.Pending, 10)
		}
		t.Add(s.States[i].Position, cmp.Or(src.Node, "-"), last, pending, cmp.Or(strings.Join(src.Unread, ", "), "-"))
		complete = complete && len(src.Unread) == 0
	}
	t.Print(a.Out)
	cut := slices.ContainsFunc(s.Sources, func(src backup.Source) bool { return src.Lost != nil })
	if cut {
		fmt.Fprint(a.Out, lostEntriesNotice)
	}
	if complete && !cut {
		fmt.Fprintln(a.Out, "\nEvery replica was read: nothing that was acknowledged is missing.")
	}
	if !complete {
		fmt.Fprint(a.Out, `
May be missing: messages, outcomes and changes that the replicas not read acknowledged after a group's last entry.
Have senders repeat what they submitted since then, with the same idempotency keys.
`)
	}
	if o.AcceptLoss && !complete {
		fmt.Fprintln(a.Out, "A replica in a damaged directory counts as not read, even where it was used.")
	}
	fmt.Fprintln(a.Out, "May be included: submits that got no answer.")
	for _, w := range s.Warnings {
		fmt.Fprintln(a.Out, "warning:", cli.Printable(w))
	}
	fmt.Fprintf(a.Out, "\nnext, on one node only: sealane backup restore %s --data-dir NEW-DIR --node-id ID\n", dir)
	return nil
}
