package messages

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/outboxrelay"
)

func outboxInitCommand(a *cli.App) *cobra.Command {
	var printSQL bool
	o := outboxrelay.InitOptions{Progress: func(step string) { fmt.Fprintln(a.Err, step) }}
	c := &cobra.Command{
		Use: "init", Short: "Create the table sealane_outbox, or bring it up to date", Args: noOutboxArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			record, err := outboxrelay.RecordStatement(o.Namespace)
			if err != nil && cmd.Flags().Changed("namespace") {
				return cli.Usagef("%w", err)
			}
			if printSQL {
				_, err := fmt.Fprint(a.Out, outboxrelay.InitScript(o.SubscribersReady), record)
				return err
			}
			return withOutbox(a, cmd, func(db *outboxrelay.Database) error {
				if err := db.Init(cmd.Context(), o); err != nil {
					return err
				}
				if a.JSON() {
					return a.PrintRaw(map[string]string{"table": "sealane_outbox"})
				}
				fmt.Fprintln(a.Out, "table sealane_outbox is ready")
				return nil
			})
		},
	}
	c.Flags().BoolVar(&printSQL, "print", false, "print the SQL for a migration tool instead of running it")
	c.Flags().StringVar(&o.Namespace, "namespace", "", "record the namespace to which rows without one belong")
	c.Flags().BoolVar(&o.SubscribersReady, "subscribers-ready", false,
		"go on although a logical publication includes the table, because its subscribers have been upgraded")
	return c
}
