package nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/management/backup"
)

// verifyTries bounds how often a check begins again because its backup has expired.
const verifyTries = 5

func backupVerify(a *cli.App) *cobra.Command {
	var flags pointFlags
	var keyFile string
	c := &cobra.Command{
		Use: "verify DIR", Short: "Check a backup and the log archive; needs no cluster", Args: cli.Args("DIR"),
		Long: `Reads the whole backup and checks its checksums, keys, digests and shard counters. It then reads
every round of the cluster's log archive, and checks that the rounds continue each other and the backups. It
changes nothing. If anything is damaged, it names the files and exits with 1. In a bucket, a file above 128 MiB
is checked only against its checksum, which covers every byte.

With --cluster-key it also checks that the file has the keys that the secrets need. If the node kept its key in
its data directory, the backup passes only with a copy of that key.` + newestHelp + s3Help,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := backupContext(a, cmd)
			defer limitReading()()
			var point *backup.Point
			var report *pointReport
			var err error
			// A running cluster may replace the chosen backup meanwhile, which is no damage.
			for try := 0; try == 0 || try < verifyTries && err != nil && point.Expired(ctx); try++ {
				if point, err = flags.find(ctx, a, args[0]); err != nil {
					return err
				}
				report, err = verifyPoint(ctx, a, point, keyFile)
			}
			a.StatusLine("")
			switch {
			case report == nil:
				return err
			case a.JSON():
				return errors.Join(a.PrintRaw(report), err)
			}
			if err := report.print(a, point); err != nil {
				return err
			}
			if err == nil {
				fmt.Fprintln(a.Out, "\nno problems found")
			}
			return err
		},
	}
	c.Flags().StringVar(&keyFile, "cluster-key", "", "file of the cluster keys, to check that it has those in use")
	flags.register(c)
	return c
}

// pointReport is the result of `backup verify`.
type pointReport struct {
	*backup.Manifest
	Problems     []backup.Problem       `json:"problems"`
	NotRecounted []string               `json:"not_recounted,omitempty"`
	Archive      *backup.VerifiedRounds `json:"archive,omitempty"`
	LeftOut      []string               `json:"left_out,omitempty"`
	// KeyFile is the file that has all keys of the point. It is empty if no file was checked.
	KeyFile string `json:"cluster_key_file,omitempty"`
}

// verifyPoint checks a backup and its cluster's archive. After finding problems, it returns a report and an error.
func verifyPoint(ctx context.Context, a *cli.App, point *backup.Point, keyFile string) (*pointReport, error) {
	r := &pointReport{LeftOut: point.LeftOut}
	var inBackup, inArchive, inKeys error
	r.Manifest, r.Problems, inBackup = backup.Verify(ctx, point.Backup, backup.VerifyOptions{
		Progress:     backupProgress(a),
		NotRecounted: func(file string) { r.NotRecounted = append(r.NotRecounted, file) },
	})
	if r.Manifest == nil || inBackup != nil && len(r.Problems) == 0 {
		return nil, inBackup
	}
	r.Archive, inArchive = point.VerifyRounds(ctx, backupProgress(a))
	if r.Archive != nil {
		r.Problems = append(r.Problems, r.Archive.Problems...)
	} else if inArchive != nil {
		return nil, errors.Join(inBackup, inArchive)
	}
	r.KeyFile, inKeys = checkKeys(r.Manifest, slices.Concat(r.ClusterKeys, point.ClusterKeys), keyFile)
	if inKeys != nil {
		r.Problems = append(r.Problems, backup.Problem{File: "cluster-key", Text: inKeys.Error()})
	}
	return r, cmp.Or(inBackup, inArchive, inKeys)
}

func (r *pointReport) print(a *cli.App, point *backup.Point) error {
	if err := printBackup(a, point.Backup, r.Manifest); err != nil {
		return err
	}
	if len(r.NotRecounted) > 0 {
		fmt.Fprintln(a.Out, "\nchecked by checksum only, because of their size:", strings.Join(r.NotRecounted, ", "))
	}
	if v := r.Archive; v != nil {
		fmt.Fprintf(a.Out, "\nlog archive: %s, %s\n", cli.Count(v.Rounds, "good round"), cli.Size(v.Bytes))
		if len(v.ClusterKeys) > 0 {
			keys := strings.Join(v.ClusterKeys, ", ")
			fmt.Fprintln(a.Out, "their secrets need the cluster keys:", cli.Printable(keys))
		}
	}
	if r.KeyFile != "" {
		fmt.Fprintln(a.Out, "the needed cluster keys are in", cli.Printable(r.KeyFile))
	} else if len(r.ClusterKeys)+len(point.ClusterKeys) > 0 {
		fmt.Fprintln(a.Out, "no backup holds a cluster key; --cluster-key checks your copy")
	}
	for _, text := range r.LeftOut {
		fmt.Fprintln(a.Out, "warning:", cli.Printable(text))
	}
	for _, p := range r.Problems {
		fmt.Fprintf(a.Out, "problem: %s: %s\n", p.File, cli.Printable(p.Text))
	}
	return nil
}
