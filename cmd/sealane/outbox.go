package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/outbox"
)

const (
	varOutboxDatabase = "SEALANE_OUTBOX_DATABASE"
	maxOutboxFailures = 10000
)

func (a *app) outboxCommand() *cobra.Command {
	c := group("outbox", "Publish rows that applications commit to PostgreSQL",
		a.outboxInitCommand(), a.outboxRelayCommand(), a.outboxStatusCommand(), a.outboxRetryCommand())
	c.PersistentFlags().String("database", "",
		"PostgreSQL connection string, such as postgres://user@host/database ("+varOutboxDatabase+")")
	return c
}

// noOutboxArgs does not quote a stray argument, which is probably a connection string with its password.
func noOutboxArgs(cmd *cobra.Command, got []string) error {
	if len(got) > 0 {
		return usagef("%s takes no arguments; name the database with --database", cmd.CommandPath())
	}
	return nil
}

// withOutbox runs f with the database that the flag or the variable names.
func (a *app) withOutbox(cmd *cobra.Command, f func(*outboxrelay.Database) error) error {
	connection := cmd.Flag("database").Value.String()
	if connection == "" {
		connection, _ = a.lookup(varOutboxDatabase)
	}
	if connection == "" {
		return usagef("database is missing: give --database or set %s", varOutboxDatabase)
	}
	db, err := outboxrelay.Open(connection)
	if err != nil {
		return usagef("database %w", err)
	}
	defer db.Close()
	return f(db)
}

func (a *app) outboxInitCommand() *cobra.Command {
	var printSQL bool
	c := &cobra.Command{
		Use: "init", Short: "Create the table sealane_outbox unless it exists", Args: noOutboxArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if printSQL {
				_, err := fmt.Fprint(a.out, outbox.Schema())
				return err
			}
			return a.withOutbox(cmd, func(db *outboxrelay.Database) error {
				if err := db.Init(cmd.Context()); err != nil {
					return err
				}
				if a.output == outputJSON {
					return a.printRaw(map[string]string{"table": "sealane_outbox"})
				}
				fmt.Fprintln(a.out, "table sealane_outbox is ready")
				return nil
			})
		},
	}
	c.Flags().BoolVar(&printSQL, "print", false, "print the SQL for a migration tool instead of running it")
	return c
}

func (a *app) outboxStatusCommand() *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use: "status", Short: "Show the lag, and the rows that are parked or failing", Args: noOutboxArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 0 || limit > maxOutboxFailures {
				return usagef("limit is %d, want 0 to %d", limit, maxOutboxFailures)
			}
			return a.withOutbox(cmd, func(db *outboxrelay.Database) error {
				s, err := db.Status(cmd.Context(), limit)
				if err != nil {
					return err
				}
				return a.printOutboxStatus(s)
			})
		},
	}
	c.Flags().IntVar(&limit, "limit", 20, fmt.Sprintf("most rows to list, 0 to %d", maxOutboxFailures))
	return c
}

func (a *app) printOutboxStatus(s outboxrelay.Status) error {
	if a.output == outputJSON {
		return a.printRaw(s)
	}
	var totals, rows table
	totals.add("PENDING", "LAG", "PARKED", "POSSIBLE DUPLICATES")
	totals.add(fmt.Sprint(s.Pending), span(time.Duration(s.Seconds*float64(time.Second))),
		fmt.Sprint(s.Parked), fmt.Sprint(s.PossibleDuplicates))
	totals.print(a.out)
	if len(s.Failures) == 0 {
		return nil
	}
	rows.add("ID", "TARGET", "KEY", "PARKED", "TRIES", "ERROR")
	for _, f := range s.Failures {
		rows.add(f.ID, f.Target, or(f.OrderingKey, "-"), yesNo(f.Parked), number(f.Tries), f.Error)
	}
	fmt.Fprintln(a.out)
	rows.print(a.out)
	return nil
}

func (a *app) outboxRetryCommand() *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "retry {ID... | --all}", Short: "Let the relay try parked rows again",
		RunE: func(cmd *cobra.Command, ids []string) error {
			if all == (len(ids) > 0) {
				return &usageError{errors.New("give either row IDs or --all"), "`sealane outbox status` lists parked rows"}
			}
			for i, text := range ids {
				id, err := uuid.Parse(text)
				if err != nil {
					return usagef("argument %d is not a row ID, want a UUID", i+1)
				}
				ids[i] = id.String()
			}
			return a.withOutbox(cmd, func(db *outboxrelay.Database) error {
				n, err := db.Retry(cmd.Context(), ids, func(n int) { fmt.Fprintf(a.err, "%d rows so far\n", n) })
				switch {
				case err != nil:
					return err
				case n < len(ids):
					return fmt.Errorf("released %d of %d rows; the others do not exist or are not parked", n, len(ids))
				case a.output == outputJSON:
					return a.printRaw(map[string]int{"released": n})
				}
				fmt.Fprintf(a.out, "rows released: %d\n", n)
				return nil
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "retry every parked row")
	return c
}
