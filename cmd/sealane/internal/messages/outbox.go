package messages

import (
	"cmp"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/outboxrelay"
)

const (
	varOutboxDatabase = "SEALANE_OUTBOX_DATABASE"
	maxOutboxFailures = 10000
)

func outboxCommand(a *cli.App) *cobra.Command {
	c := cli.Group("outbox", "Publish rows that applications commit to PostgreSQL",
		outboxInitCommand(a), outboxRelayCommand(a), outboxStatusCommand(a), outboxRetryCommand(a),
		outboxMoveCommand(a))
	c.PersistentFlags().String("database", "",
		"PostgreSQL connection string, such as postgres://user@host/database ("+varOutboxDatabase+")")
	return c
}

// noOutboxArgs refuses any argument without quoting it, because it is probably a connection string with a password.
func noOutboxArgs(cmd *cobra.Command, got []string) error {
	if len(got) > 0 {
		return cli.Usagef("%s takes no arguments; name the database with --database", cmd.CommandPath())
	}
	return nil
}

// withOutbox runs f with the database that the flag or the variable names.
func withOutbox(a *cli.App, cmd *cobra.Command, f func(*outboxrelay.Database) error) error {
	connection := cmp.Or(cmd.Flag("database").Value.String(), a.Getenv(varOutboxDatabase))
	if connection == "" {
		return cli.Usagef("database is missing: give --database or set %s", varOutboxDatabase)
	}
	db, err := outboxrelay.Open(connection)
	if err != nil {
		return cli.Usagef("database %w", err)
	}
	defer db.Close()
	return f(db)
}

func outboxStatusCommand(a *cli.App) *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use: "status", Short: "Show the lag, and the rows that are parked or failing", Args: noOutboxArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 0 || limit > maxOutboxFailures {
				return cli.Usagef("limit is %d, want 0 to %d", limit, maxOutboxFailures)
			}
			return withOutbox(a, cmd, func(db *outboxrelay.Database) error {
				s, err := db.Status(cmd.Context(), limit)
				if err != nil {
					return err
				}
				if s.MayHideRows {
					a.Warnf("%s", outboxrelay.PolicyWarning)
				}
				if s.Stranded != "" {
					a.Warnf("%s", s.Stranded)
				}
				return printOutboxStatus(a, s)
			})
		},
	}
	c.Flags().IntVar(&limit, "limit", 20, fmt.Sprintf("maximum number of rows, 0 to %d", maxOutboxFailures))
	return c
}

func printOutboxStatus(a *cli.App, s outboxrelay.Status) error {
	if a.JSON() {
		return a.PrintRaw(s)
	}
	ended := []string{"-", "-", "-"}
	if s.Ended != nil {
		ended = []string{fmt.Sprint(s.Expired), fmt.Sprint(s.Dropped), fmt.Sprint(s.Refused)}
	}
	totals := cli.NewTable("PENDING", "LAG", "PARKED", "POSSIBLE DUPLICATES", "EXPIRED", "DROPPED", "REFUSED")
	totals.Add(append([]string{
		fmt.Sprint(s.Pending), cli.Duration(time.Duration(s.Seconds * float64(time.Second))),
		fmt.Sprint(s.Parked), fmt.Sprint(s.PossibleDuplicates),
	}, ended...)...)
	totals.Print(a.Out)
	if s.Cluster != "" {
		fmt.Fprintf(a.Out, "The table belongs to cluster %s.\n", cli.Printable(s.Cluster))
	}
	if s.Namespace != "" {
		fmt.Fprintf(a.Out, "Rows without a namespace belong to %s.\n", s.Namespace)
	}
	if len(s.Failures) == 0 {
		return nil
	}
	rows := cli.NewTable("ID", "NAMESPACE", "TARGET", "KEY", "PARKED", "TRIES", "ERROR")
	for _, f := range s.Failures {
		rows.Add(f.ID, cmp.Or(f.Namespace, "-"), f.Target, cmp.Or(f.OrderingKey, "-"), cli.YesNo(f.Parked),
			cli.Number(f.Tries), f.Error)
	}
	fmt.Fprintln(a.Out)
	rows.Print(a.Out)
	return nil
}

func outboxRetryCommand(a *cli.App) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "retry {ID... | --all}", Short: "Let the relay try parked rows again",
		RunE: func(cmd *cobra.Command, ids []string) error {
			if all == (len(ids) > 0) {
				return &cli.UsageError{Err: errors.New("give either row IDs or --all"),
					Try: "`sealane outbox status` lists parked rows"}
			}
			for i, text := range ids {
				id, err := uuid.Parse(text)
				if err != nil {
					return cli.Usagef("argument %d is not a row ID, want a UUID", i+1)
				}
				ids[i] = id.String()
			}
			return withOutbox(a, cmd, func(db *outboxrelay.Database) error {
				n, err := db.Retry(cmd.Context(), ids, func(n int) { fmt.Fprintf(a.Err, "%d rows so far\n", n) })
				switch {
				case err != nil:
					return err
				case n < len(ids):
					return fmt.Errorf("released %d of %d rows; the others do not exist or are not parked", n, len(ids))
				case a.JSON():
					return a.PrintRaw(map[string]int{"released": n})
				}
				fmt.Fprintf(a.Out, "rows released: %d\n", n)
				return nil
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "retry every parked row")
	return a.ArgsFromFile(c, cli.IDKind{Name: "a row ID", Valid: func(id string) bool {
		_, err := uuid.Parse(id)
		return err == nil
	}})
}
