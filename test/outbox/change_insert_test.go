//go:build linux

package outbox

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/sdks"
)

// insertOnlyRole creates a role that may only insert into the outbox. Roles belong to the server, which tests share.
func (f *fixture) insertOnlyRole() string {
	role := "inserter_" + strings.ToLower(rand.Text())
	f.exec("CREATE ROLE " + role + "; GRANT INSERT ON sealane_outbox TO " + role)
	return role
}

// wantThreeChanges checks that the table has only these changes of someID: a cancellation, a rescheduling with both
// times, and one with neither.
func (f *fixture) wantThreeChanges(ids []string) {
	f.t.Helper()
	if n := f.count("true"); n != 3 || len(ids) != 3 {
		f.t.Fatalf("%d rows and the IDs %q, want 3 of each", n, ids)
	}
	for i, where := range []string{
		"cancels = '" + someID + "' AND deliver_at IS NULL AND expire_at IS NULL",
		"reschedules = '" + someID + "' AND deliver_at = '2020-02-02 03:04:05Z' AND expire_at = '2021-01-02 03:04:05Z'",
		"reschedules = '" + someID + "' AND deliver_at IS NULL AND expire_at IS NULL",
	} {
		if f.count("id = '"+ids[i]+"' AND "+where) != 1 {
			f.t.Errorf("the row %s does not have %s", ids[i], where)
		}
	}
}

// changer makes changes in one open transaction.
type changer struct {
	cancel           func(id string) (string, error)
	reschedule       func(id string, to outbox.Times) (string, error)
	commit, rollback func() error
}

func beginWithPgx(t *testing.T, f *fixture, role string) changer {
	ctx, tx := t.Context(), f.begin()
	_, err := tx.Exec(ctx, "SET LOCAL ROLE "+pgx.Identifier{role}.Sanitize())
	check(t, err)
	return changer{
		cancel:     func(id string) (string, error) { return outbox.Cancel(ctx, tx, id) },
		reschedule: func(id string, to outbox.Times) (string, error) { return outbox.Reschedule(ctx, tx, id, to) },
		commit:     func() error { return tx.Commit(ctx) },
		rollback:   func() error { return tx.Rollback(ctx) },
	}
}

func beginWithSQL(wrap func(*sql.Tx) outbox.Execer) func(*testing.T, *fixture, string) changer {
	return func(t *testing.T, f *fixture, role string) changer {
		ctx := t.Context()
		db, err := sql.Open("pgx", f.url)
		check(t, err)
		t.Cleanup(func() { db.Close() })
		tx, err := db.BeginTx(ctx, nil)
		check(t, err)
		_, err = tx.Exec("SET LOCAL ROLE " + role)
		check(t, err)
		wrapped := wrap(tx)
		return changer{
			cancel:     func(id string) (string, error) { return outbox.CancelTx(ctx, wrapped, id) },
			reschedule: func(id string, to outbox.Times) (string, error) { return outbox.RescheduleTx(ctx, wrapped, id, to) },
			commit:     tx.Commit,
			rollback:   tx.Rollback,
		}
	}
}

func TestChangesAreInsertedInTheTransaction(t *testing.T) {
	t.Parallel()
	times := outbox.Times{
		DeliverAt: time.Date(2020, 2, 2, 3, 4, 5, 0, time.UTC),
		ExpireAt:  time.Date(2021, 1, 2, 3, 4, 5, 0, time.UTC),
	}
	for name, begin := range map[string]func(*testing.T, *fixture, string) changer{
		"pgx":     beginWithPgx,
		"sql":     beginWithSQL(func(tx *sql.Tx) outbox.Execer { return tx }),
		"wrapper": beginWithSQL(func(tx *sql.Tx) outbox.Execer { return committableExecer{tx} }),
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			role := f.insertOnlyRole()
			changeThrice := func(c changer) []string {
				cancelled, err := c.cancel(strings.ToUpper(someID))
				check(t, err)
				later, err := c.reschedule(someID, times)
				check(t, err)
				now, err := c.reschedule(someID, outbox.Times{})
				check(t, err)
				return []string{cancelled, later, now}
			}
			undone := begin(t, f, role)
			changeThrice(undone)
			check(t, undone.rollback())

			kept := begin(t, f, role)
			for id, want := range map[string]string{
				"":      `id is "", want the UUID of an outbox row`,
				"0-1":   `id is "0-1", want the UUID of an outbox row`,
				"evt_1": `id is "evt_1", which is an event or message ID`,
				"msg_1": `id is "msg_1", which is an event or message ID`,
			} {
				_, err := kept.cancel(id)
				contains(t, fmt.Sprint(err), want)
				_, err = kept.reschedule(id, times)
				contains(t, fmt.Sprint(err), want)
			}
			ids := changeThrice(kept) // the refusals have not aborted the transaction
			check(t, kept.commit())
			f.wantThreeChanges(ids)
		})
	}
}

func TestChangesAreRefusedOutsideATransaction(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	db, err := sql.Open("pgx", f.url)
	check(t, err)
	defer db.Close()
	for pool, want := range map[outbox.Execer]string{
		db:                      "*sql.DB is not a transaction",
		committablePool{DB: db}: "only be used in transaction blocks",
	} {
		_, err := outbox.CancelTx(t.Context(), pool, someID)
		contains(t, fmt.Sprint(err), want)
		_, err = outbox.RescheduleTx(t.Context(), pool, someID, outbox.Times{})
		contains(t, fmt.Sprint(err), want)
	}
	if n := f.count("true"); n != 0 {
		t.Errorf("%d rows were inserted outside a transaction", n)
	}
}

// changeFromProgram runs a program that makes the changes of wantThreeChanges, and prints their IDs.
func changeFromProgram(t *testing.T, site *sdks.Site, program string) {
	f := newFixture(t)
	cmd := site.Command(t, site.Add(t, program), f.insertOnlyRole(), someID)
	cmd.Env = append(cmd.Env, "SEALANE_OUTBOX_DATABASE="+f.url)
	f.wantThreeChanges(strings.Fields(realnode.Run(t, cmd)))
}
