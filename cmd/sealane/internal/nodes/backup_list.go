package nodes

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/management/backup"
)

const s3Help = `

DIR can be s3://bucket/prefix. Credentials, region and server come from the variables and files of the AWS
tools, such as AWS_ACCESS_KEY_ID, AWS_PROFILE, AWS_REGION, AWS_ENDPOINT_URL and AWS_CA_BUNDLE.`

const newestHelp = `

If DIR is the location of --backup-to, the newest point is used: the newest backup, and the log archive from
there on. --until and --before-operation choose an earlier point. If DIR holds several clusters, and none has
replaced the others by a restore, the command lists the newest point of each and exits with 1.`

func backupList(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list DIR", Short: "List the backups in a directory or bucket; needs no cluster", Args: cli.Args("DIR"),
		Long: `Lists the backups directly under DIR, oldest first. It reads only their manifests and the sizes of their
files. If those agree, a backup is "unverified", or "complete" in JSON; ` + "`sealane backup verify`" + ` reads the
files. A second table has the periods to which the log archive can restore a cluster. The exit code is 0 even
if a backup or a round is damaged or unreadable, or there is none.` + s3Help,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := backupContext(a, cmd)
			all, err := backup.List(ctx, args[0])
			var spans []backup.Span
			if err == nil {
				spans, err = backup.Spans(ctx, args[0], all)
			}
			a.StatusLine("")
			if err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintRaw(struct {
					Backups []backup.Listed `json:"backups"`
					Spans   []backup.Span   `json:"spans,omitempty"`
				}{append([]backup.Listed{}, all...), spans})
			}
			printBackups(a.Out, all)
			printSpans(a.Out, spans)
			if lacksOwnKey(all, spans) {
				fmt.Fprintln(a.Out, "warning: the secrets are lost without the cluster key that was in the node's "+
					"data directory; `sealane backup verify --cluster-key FILE` checks your copy")
			}
			return nil
		},
	}
}

// lacksOwnKey reports whether some listed secrets need a key that their node kept in its data directory.
func lacksOwnKey(all []backup.Listed, spans []backup.Span) bool {
	return slices.ContainsFunc(all, func(b backup.Listed) bool {
		hasSecrets := func(s backup.Span) bool { return s.Incarnation == b.Incarnation && len(s.ClusterKeys) > 0 }
		return b.KeyInDataDir && (b.ClusterKeys != "" || slices.ContainsFunc(spans, hasSecrets))
	})
}

func printBackups(out io.Writer, all []backup.Listed) {
	if len(all) == 0 {
		fmt.Fprintln(out, "no backups")
		return
	}
	t := cli.NewTable("BEGUN", "STATUS", "SIZE", "CLUSTER", "LOCATION", "KEYS")
	unverified := false
	for _, b := range all {
		began, status := "-", string(b.Status)
		if !b.Began.IsZero() {
			began = b.Began.UTC().Format(time.RFC3339)
		}
		if b.Status == backup.Complete {
			status = "unverified"
			unverified = true
		}
		t.Add(began, status, cli.Size(b.Bytes), cmp.Or(b.Incarnation, "-"), cli.Printable(b.Location),
			cli.Printable(cmp.Or(b.ClusterKeys, "-")))
	}
	t.Print(out)
	if unverified {
		fmt.Fprintln(out, "unverified: every file is there with the right size; `sealane backup verify` reads them")
	}
	for _, b := range all {
		if b.Problem != "" {
			fmt.Fprintln(out, "problem:", cli.Printable(b.Problem))
		}
	}
}

// printSpans prints the periods that the log archives cover, with the gaps between them.
func printSpans(out io.Writer, spans []backup.Span) {
	if len(spans) == 0 {
		return
	}
	t := cli.NewTable("RESTORABLE FROM", "TO", "ROUND", "ROUNDS", "SIZE", "CLUSTER", "KEYS")
	var notes []string
	var previous backup.Span // the last span so far that can be restored
	for _, s := range spans {
		from, to := "-", "-"
		if s.From.IsZero() && len(s.Problems) == 0 {
			notes = append(notes, fmt.Sprintf("the rounds up to %s cannot be restored: they have no base", s.Round))
		} else if !s.From.IsZero() {
			from, to = secondAfter(s.From), secondAfter(s.To)
			if previous.Incarnation == s.Incarnation {
				notes = append(notes, fmt.Sprintf("gap: no point from %s to %s", secondAfter(previous.To), from))
			}
			previous = s
		}
		t.Add(from, to, cmp.Or(s.Round, "-"), cli.Number(s.Rounds), cli.Size(s.Bytes), s.Incarnation,
			cli.Printable(cmp.Or(strings.Join(s.ClusterKeys, ","), "-")))
		if len(s.PartialShards) > 0 {
			notes = append(notes, partialText(s.Round, s.PartialShards))
		}
		for _, problem := range s.Problems {
			notes = append(notes, "problem: "+problem)
		}
	}
	fmt.Fprintln(out)
	t.Print(out)
	for _, note := range notes {
		fmt.Fprintln(out, cli.Printable(note))
	}
}

// secondAfter rounds a time up, so that --until with the printed time still includes what ended then.
func secondAfter(t time.Time) string {
	return t.Add(time.Second - 1).UTC().Format(time.RFC3339)
}
