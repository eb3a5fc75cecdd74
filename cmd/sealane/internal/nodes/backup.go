package nodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/s3"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/server"
)

func backupCommand(a *cli.App) *cobra.Command {
	create := backupCreate(a)
	a.ConnectionFlags(create)
	return cli.Group("backup", "Create, list, verify, rehearse and restore backups",
		create, backupList(a), backupVerify(a), backupDrill(a), backupRestore(a))
}

// defaultBackupRate is the default of --rate in MiB per second. It leaves most of a disk's bandwidth for deliveries.
const defaultBackupRate = 64

func backupCreate(a *cli.App) *cobra.Command {
	var rate uint32
	var stopped backup.SalvageOptions
	c := &cobra.Command{
		Use: "create DIR", Short: "Write a backup of the running cluster, or of stopped nodes", Args: cli.Args("DIR"),
		Long: `Reads the state of every shard and of the control group through the node at --addr, and writes it to DIR
on this machine. DIR must be empty or missing. The cluster keeps running. The backup includes everything
that was acknowledged before the command began.

The backup is complete once DIR has a MANIFEST, which is written last. Until then a second command for the
same DIR is refused. An interrupted command removes only the files that it wrote.` + s3Help + salvageHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := cli.UntilSignal(backupContext(a, cmd))
			defer stop()
			if len(stopped.DataDirs) > 0 {
				return salvage(ctx, a, args[0], stopped)
			}
			if stopped.AllowLostShards {
				return cli.Usagef("allow-lost-shards needs from-data-dir")
			}
			if stopped.AcceptLoss {
				return cli.Usagef("accept-loss needs from-data-dir")
			}
			return a.Dial(cmd, func(c *client.Client) error {
				cluster := &keyWatcher{ClusterServiceClient: c.Cluster()}
				m, err := backup.Take(ctx, cluster, args[0], backup.TakeOptions{
					CreatedBy:      "sealane " + server.Version,
					BytesPerSecond: uint64(rate) << 20,
					Progress:       backupProgress(a),
					Retried:        backupWaits(a),
					Patience:       a.Timeout,
					KeyInDataDir:   cluster.warned,
				})
				a.StatusLine("")
				// An unwrapped error means that the partial backup was removed successfully.
				if err == context.Canceled {
					return errors.New("the backup was interrupted; nothing of it is left")
				}
				if errors.Is(err, backup.ErrNoState) {
					const lost = "if the majority is lost for good, stop the survivors and use --from-data-dir"
					return fmt.Errorf("%w; %s", err, cmp.Or(a.TLSAdvice(err.Error()), lost))
				}
				if err != nil {
					return err
				}
				defer cluster.warn(a)
				return printBackup(a, args[0], m)
			})
		},
	}
	c.Flags().Uint32Var(&rate, "rate", defaultBackupRate,
		"maximum MiB of records to read per second, counted before compression; 0: no limit")
	c.Flags().StringArrayVar(&stopped.DataDirs, "from-data-dir", nil,
		"data directory of a stopped node; repeat it for each survivor")
	c.Flags().BoolVar(&stopped.AllowLostShards, "allow-lost-shards", false,
		"leave a shard empty if no survivor has a replica of it")
	c.Flags().BoolVar(&stopped.AcceptLoss, "accept-loss", false,
		"take what can still be read from a damaged data directory, and end a log before an entry that fails")
	return c
}

// backupContext returns the command's context, set up to report waits for an S3 bucket.
func backupContext(a *cli.App, cmd *cobra.Command) context.Context {
	return s3.WithWaits(cmd.Context(), backupWaits(a))
}

// backupWaits returns a callback that reports why a backup is waiting. Outside a terminal it prints each new reason
// once, because the command would otherwise seem to hang.
func backupWaits(a *cli.App) func(error) {
	last := ""
	return func(err error) {
		text := "waiting, trying again: " + cli.Printable(err.Error())
		switch {
		case cli.IsTerminal(a.Err):
			a.StatusLine(text)
		case text != last:
			fmt.Fprintln(a.Err, text)
		}
		last = text
	}
}

func printBackup(a *cli.App, dir string, m *backup.Manifest) error {
	if a.JSON() {
		return a.PrintRaw(m)
	}
	fmt.Fprintf(a.Out, "%s: backup %s of cluster %s, begun %s\n\n", dir, m.ID, m.Incarnation,
		m.Began.UTC().Format(time.RFC3339))
	t := cli.NewTable("FILE", "POSITION", "SIZE", "DIGEST")
	for _, s := range m.States {
		t.Add(s.File, s.Position, cli.Size(s.Bytes), s.Digest[:16])
	}
	t.Print(a.Out)
	if len(m.ClusterKeys) > 0 {
		fmt.Fprintln(a.Out, "\nits secrets need the cluster keys:", cli.Printable(strings.Join(m.ClusterKeys, ", ")))
	}
	return nil
}

const restoreHelp = `Verifies the backup in DIR and restores it into DATA-DIR, which must be empty or missing. Start a node on
it with ` + "`sealane serve`" + `, then invite the other nodes, or start them with --join. They copy its data.

The new cluster is paused: it accepts messages and serves reads, but sends nothing until ` +
	"`sealane cluster\nresume`" +
	`. The old cluster may have kept delivering after the backup, and may still be running. So messages
that were pending or replayable in the backup are marked as possible duplicates.` + newestHelp + s3Help

func backupRestore(a *cli.App) *cobra.Command {
	var dir, node string
	var flags pointFlags
	c := &cobra.Command{
		Use: "restore DIR --data-dir DATA-DIR", Short: "Restore a backup as the first node of a new cluster",
		Args: cli.Args("DIR"),
		Long: restoreHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			if dir == "" {
				return cli.Usagef("data-dir is required")
			}
			cfg := server.DefaultConfig()
			cfg.DataDir = dir
			cfg.NodeID = node
			if err := cfg.Validate(); err != nil {
				return &cli.UsageError{Err: err, Try: ""}
			}
			ctx, stop := cli.UntilSignal(backupContext(a, cmd))
			defer stop()
			point, err := flags.find(ctx, a, args[0])
			if err != nil {
				return err
			}
			defer limitRestore()()
			r, err := point.Restore(ctx, backup.RestoreOptions{
				DataDir: dir, NodeID: node, CreatedBy: "sealane " + server.Version, Progress: backupProgress(a),
				Logger: slog.New(slog.DiscardHandler), FS: a.DataFS,
			})
			a.StatusLine("")
			if err != nil && ctx.Err() != nil {
				return fmt.Errorf("the restore was interrupted; repeat the command, or remove %s: %w", dir, ctx.Err())
			}
			if err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintRaw(r)
			}
			printRestored(a, r)
			fmt.Fprintf(a.Out, `
next: start this node, and add the others
  if you used sealane init:  start it as usual, and add the others with sealane cluster invite
  otherwise:                 sealane serve --data-dir %s --node-id %s …, and start the others with --join PEER-ADDRESS
                             each needs the old cluster's key in --cluster-key, to read the stored secrets
%sthen: sealane cluster resume --reason TEXT; nothing is sent before
`, dir, node, repeatStep(r.Later))
			return nil
		},
	}
	c.Flags().StringVar(&dir, "data-dir", "", "the directory of the new node; required")
	c.Flags().StringVar(&node, "node-id", server.DefaultConfig().NodeID, "ID of the new node")
	flags.register(c)
	return c
}

// printRestored prints the result of a restore, for `backup restore` and `backup drill`.
func printRestored(a *cli.App, r *backup.Restored) {
	began := r.Began.UTC().Format(time.RFC3339)
	if p := r.Replayed; p != nil {
		fmt.Fprintf(a.Out, "restored cluster %s to the point of %s, as cluster %s\n", r.From, began, r.Incarnation)
		fmt.Fprintf(a.Out, "  backup %s, and %d log entries up to round %s\n", r.BackupID, p.Entries, p.Round)
		if len(p.PartialShards) > 0 {
			fmt.Fprintln(a.Out, "  warning:", partialText(p.Round, p.PartialShards))
		}
	} else {
		fmt.Fprintf(a.Out, "restored backup %s of cluster %s, begun %s, as cluster %s\n", r.BackupID, r.From, began,
			r.Incarnation)
	}
	fmt.Fprintf(a.Out, `  attempts that were in flight, and are now UNKNOWN: %d
  deliveries that may have been made since, because they had not ended or could be replayed: %d
`, r.Settled, r.Duplicates)
	if r.Mended > 0 {
		fmt.Fprintf(a.Out, "  %d entries that reached their streams during the backup were added from their messages\n",
			r.Mended)
	}
	for _, warnings := range []string{r.LeftOut, r.Missing} {
		for line := range strings.Lines(warnings) {
			fmt.Fprintln(a.Out, "  warning:", cli.Printable(strings.TrimSuffix(line, "\n")))
		}
	}
	for line := range strings.Lines(r.SkippedBases) {
		text := strings.TrimSuffix(line, "\n")
		fmt.Fprintln(a.Out, "  warning: an older backup was replayed, because of", cli.Printable(text))
	}
	printLater(a, r.Later)
}
