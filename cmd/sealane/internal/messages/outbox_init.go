package messages

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
)

func outboxInitCommand(a *cli.App) *cobra.Command {
	var printSQL bool
	var namespace string
	c := &cobra.Command{
		Use: "init", Short: "Create the table sealane_outbox, or bring it up to date", Args: noOutboxArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			record, err := outboxrelay.RecordStatement(namespace)
			if err != nil && cmd.Flags().Changed("namespace") {
				return cli.Usagef("%w", err)
			}
			if printSQL {
				_, err := fmt.Fprint(a.Out, outbox.Schema(), record)
				return err
			}
			return withOutbox(a, cmd, func(db *outboxrelay.Database) error {
				progress := func(step string) { fmt.Fprintln(a.Err, step) }
				if err := db.Init(cmd.Context(), namespace, progress); err != nil {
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
	c.Flags().StringVar(&namespace, "namespace", "", "record the namespace to which rows without one belong")
	return c
}
