// Command golibraries inserts through the libraries on top of database/sql. Whatever else a library tries, it commits
// just one row, whose ordering key is the library's name, and one row each that reschedules and cancels that row.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/sealane/sealane/outbox"
)

// inTransaction commits unless work fails.
type inTransaction func(work func(outbox.Execer) error) error

func main() {
	database := os.Args[1]
	for name, prepare := range map[string]bool{"gorm": false, "gorm with prepared statements": true} {
		db, err := gorm.Open(postgres.Open(database), &gorm.Config{PrepareStmt: prepare})
		check(err)
		try(name, db.Statement.ConnPool, func(work func(outbox.Execer) error) error {
			return db.Transaction(func(tx *gorm.DB) error { return work(tx.Statement.ConnPool) })
		})
	}

	db, err := sqlx.Open("postgres", database)
	check(err)
	try("sqlx with lib/pq", db, func(work func(outbox.Execer) error) error {
		tx := db.MustBegin()
		if err := work(tx); err != nil {
			return errors.Join(err, tx.Rollback())
		}
		return tx.Commit()
	})
}

func try(name string, pool outbox.Execer, transact inTransaction) {
	insert := func(tx outbox.Execer) error {
		ctx := context.Background()
		id, err := outbox.InsertTx(ctx, tx, outbox.Message{
			Destination: "hook", OrderingKey: name, Payload: []byte{0, 255}, Attributes: map[string]string{"a": "b?$1"},
			Headers: map[string]string{"x-tenant": "acme"}, DeliverAt: time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC),
		})
		if err != nil {
			return err
		}
		_, err = outbox.RescheduleTx(ctx, tx, id, outbox.Times{
			DeliverAt: time.Date(2020, 2, 2, 3, 4, 5, 0, time.UTC), ExpireAt: time.Date(2021, 1, 2, 3, 4, 5, 0, time.UTC),
		})
		check(err)
		_, err = outbox.CancelTx(ctx, tx, id)
		check(err)
		return nil
	}
	if insert(pool) == nil {
		log.Fatalf("%s: the pool was accepted", name)
	}

	undone := errors.New("undone")
	var ended outbox.Execer
	err := transact(func(tx outbox.Execer) error {
		ended = tx
		check(insert(tx))
		return undone
	})
	if !errors.Is(err, undone) {
		log.Fatalf("%s: the rollback returned %v", name, err)
	}
	if insert(ended) == nil {
		log.Fatalf("%s: a transaction that has ended was accepted", name)
	}

	check(transact(insert))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
