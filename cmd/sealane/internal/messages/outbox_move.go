package messages

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/outboxrelay"
)

const outboxMoveHelp = `Gives the table to the cluster that this command connects to, which then publishes
all rows that wait. The relays of every other cluster stop taking rows. It needs the role submitter,
and the right to update the table.`

func outboxMoveCommand(a *cli.App) *cobra.Command {
	var yes bool
	confirm := func(from, to string) error {
		if yes {
			return nil
		}
		return cli.Usagef("yes is missing: the table belongs to cluster %s, which would get no more of its rows; "+
			"add --yes to give them to cluster %s", cli.Printable(from), to)
	}
	c := &cobra.Command{
		Use: "move", Short: "Give the table to this cluster", Long: outboxMoveHelp, Args: noOutboxArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withOutbox(a, cmd, func(db *outboxrelay.Database) error {
				return a.Dial(cmd, func(c *client.Client) error {
					owner, err := db.Move(cmd.Context(), outboxrelay.Remote(c), confirm)
					switch {
					case err != nil:
						return err
					case a.JSON():
						return a.PrintRaw(map[string]string{"cluster": owner})
					}
					fmt.Fprintf(a.Out, "table sealane_outbox belongs to cluster %s\n", owner)
					return nil
				})
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "take the table from the cluster that owns it")
	a.ClientFlags(c)
	return c
}
