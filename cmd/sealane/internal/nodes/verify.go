package nodes

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/program/offline"
)

// verifyCommand checks a stopped node's data directory. It needs no running node and changes nothing.
func verifyCommand(a *cli.App) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "verify --data-dir DIR", Short: "Check the data directory of a stopped node", Args: cli.Args(),
		Long: "Checks the format, the node's identity, every checksum, that the logs have no gaps, " +
			"and every shard's\ncounters and indexes. It tries the log entries that are not applied yet, " +
			"in $TMPDIR, and names one that cannot be\napplied. It changes nothing. " +
			"Exits with 1 if it finds a problem.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return cli.Usagef("data-dir is required")
			}
			show := backupProgress(a)
			defer limitReading()()
			report, err := offline.Verify(cmd.Context(), dir, func(p offline.VerifyProgress) {
				show(backup.Progress{File: p.String(), Done: p.Bytes})
			})
			a.StatusLine("")
			if err != nil && !errors.Is(err, apierr.ErrVerify) {
				return err
			}
			if a.JSON() {
				return errors.Join(a.PrintRaw(report), err)
			}
			return errors.Join(printVerify(a, report), err)
		},
	}
	c.Flags().StringVar(&dir, "data-dir", "", "the directory of the stopped node")
	return c
}

func printVerify(a *cli.App, r offline.VerifyReport) error {
	fmt.Fprintf(a.Out, "node %s, format %d, incarnation %s, %d tables\n\n", r.Node, r.Format, r.Incarnation, r.Tables)
	t := cli.NewTable("GROUP", "LOG", "ENTRIES", "DURABLE", "KEYS", "BYTES", "DIGEST")
	for _, g := range r.Groups {
		t.Add(g.Name, fmt.Sprintf("%d-%d", g.FirstIndex, g.LastIndex), cli.Number(g.LogEntries),
			cli.Number(g.DurableApplied), cli.Number(g.StateKeys), cli.Number(g.StateBytes),
			fmt.Sprintf("%.16s", g.Digest))
	}
	t.Print(a.Out)
	for _, d := range r.Dropped {
		fmt.Fprintf(a.Out, "note: %s\n", d)
	}
	for _, u := range r.Unchecked {
		fmt.Fprintf(a.Out, "not checked: %s\n", u)
	}
	for _, p := range r.Problems {
		fmt.Fprintf(a.Out, "problem: %s\n", cli.Printable(p))
	}
	switch {
	case len(r.Problems) > 0:
	case len(r.Unchecked) > 0:
		fmt.Fprintln(a.Out, "\nno problems found in what was checked")
	default:
		fmt.Fprintln(a.Out, "\nno problems found")
	}
	return nil
}
