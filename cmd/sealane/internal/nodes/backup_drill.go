package nodes

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/program/offline"
)

const drillHelp = `Restores the backup into a scratch directory, checks the result as ` + "`sealane verify`" + ` does, and tries the
cluster keys on every encrypted secret. Where the live cluster compared its replicas, a replay of the log
archive must have the same digests. The command starts no node and sends nothing. The directory is removed
afterwards, also after an interruption. Exits with 1 if anything is wrong.` + newestHelp + s3Help

func backupDrill(a *cli.App) *cobra.Command {
	var o offline.DrillOptions
	var flags pointFlags
	c := &cobra.Command{
		Use: "drill DIR", Short: "Rehearse a restore in a scratch directory; needs no cluster", Args: cli.Args("DIR"),
		Long: drillHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := signal.NotifyContext(backupContext(a, cmd), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
			defer stop()
			point, err := flags.find(ctx, a, args[0])
			if err != nil {
				return err
			}
			o.ClusterKey = cmp.Or(o.ClusterKey, defaultClusterKey())
			o.Progress = backupProgress(a)
			defer limitRestore()()
			r, err := offline.Drill(ctx, point, o)
			a.StatusLine("")
			switch {
			case r == nil && ctx.Err() != nil:
				return fmt.Errorf("the drill was interrupted: %w", err)
			case r == nil:
				return err
			case a.JSON():
				return errors.Join(a.PrintRaw(r), err)
			}
			printRestored(a, r.Restored)
			fmt.Fprintln(a.Out)
			if p := r.Restored.Replayed; p != nil {
				fmt.Fprintf(a.Out, "the replay has passed %d digests of the live cluster, and %d differ\n", p.Compared,
					len(p.Differing))
			}
			printDrillSecrets(a, r.Secrets, o.ClusterKey)
			fmt.Fprintln(a.Out)
			return errors.Join(printVerify(a, drillProblems(r)), err)
		},
	}
	c.Flags().StringVar(&o.ScratchDir, "scratch-dir", "",
		"where to make the scratch directory, which needs room for all the data; default: $TMPDIR")
	c.Flags().StringVar(&o.ClusterKey, "cluster-key", "",
		"file of the cluster keys; default: $SEALANE_CLUSTER_KEY, or else cluster.keys in the current directory")
	flags.register(c)
	return c
}

// defaultClusterKey returns the default of --cluster-key, or "".
func defaultClusterKey() string {
	if path := os.Getenv(envPrefix + "CLUSTER_KEY"); path != "" {
		return path
	}
	if _, err := os.Stat(secret.KeyFileName); err == nil {
		return secret.KeyFileName
	}
	return ""
}

func printDrillSecrets(a *cli.App, s offline.DrillSecrets, keyFile string) {
	keys := cmp.Or(keyFile, "none; name the file with --cluster-key")
	fmt.Fprintf(a.Out, "cluster keys: %s\n  %d of %d encrypted secrets open\n", keys, s.Opened,
		s.Opened+len(s.Unopened))
	if len(s.Keys) > 0 {
		fmt.Fprintf(a.Out, "  they need the keys: %s\n", strings.Join(s.Keys, ", "))
	}
	if s.UnopenedOlder > 0 {
		fmt.Fprintf(a.Out, "  %d in earlier versions of destinations do not open; older messages may need them\n",
			s.UnopenedOlder)
	}
	if s.External > 0 {
		fmt.Fprintf(a.Out, "  %d more are in variables or files of the nodes, and were not checked\n", s.External)
	}
}

// drillProblems returns the verify report with a problem added for each secret that cannot be decrypted and each digest
// that differs, so that "no problems found" covers those too.
func drillProblems(r *offline.DrillReport) offline.VerifyReport {
	all := r.Verify
	for _, s := range r.Secrets.Unopened {
		problem := fmt.Sprintf("destination %s/%s, %s: %s", s.Namespace, s.Destination, s.Field, s.Reason)
		all.Problems = append(all.Problems, cli.Printable(problem))
	}
	if p := r.Restored.Replayed; p != nil {
		all.Problems = append(all.Problems, p.Differing...)
	}
	return all
}
