// Command idempotent applies payments to balances in SQLite exactly once, although they may be delivered or
// published more than once. The event ID is stored in the same transaction as the effect.
//
//	go run ./idempotent
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"ringlog/client"
	"ringlog/examples/internal/example"
)

const schema = `
CREATE TABLE IF NOT EXISTS processed (event_id TEXT PRIMARY KEY);
CREATE TABLE IF NOT EXISTS balances (account TEXT PRIMARY KEY, cents INTEGER NOT NULL);`

var consumerConfig = client.ConsumerConfig{Topics: []string{example.Topic}, Group: "ledger", ManualCommit: true}

func main() {
	example.Main("ledger.db", schema, func(ctx context.Context, db *sql.DB, c *client.Client) error {
		consumer, err := c.NewConsumer(ctx, consumerConfig)
		if err != nil {
			return err
		}
		defer consumer.Close(context.WithoutCancel(ctx))
		for err == nil || errors.Is(err, client.ErrFenced) { // a fenced member rejoins, and redelivery is harmless
			err = step(ctx, db, consumer)
		}
		return err
	})
}

// step commits offsets only after the database has committed.
func step(ctx context.Context, db *sql.DB, consumer *client.Consumer) error {
	records, err := consumer.Poll(ctx)
	if err != nil {
		return err
	}
	for _, r := range records {
		if err := apply(ctx, db, r); err != nil {
			return fmt.Errorf("partition %d, offset %d: %w", r.Partition, r.Offset, err)
		}
	}
	return consumer.Commit(ctx)
}

// apply deduplicates by event ID and not by offset, because a republished event has a new offset.
func apply(ctx context.Context, db *sql.DB, r client.Record) error {
	id := slices.IndexFunc(r.Headers, func(h client.Header) bool { return string(h.Key) == example.EventIDHeader })
	cents, err := strconv.ParseInt(string(r.Value), 10, 64)
	if id < 0 || err != nil {
		return errors.New("a payment needs an event-id header and an integer value")
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	marked, err := tx.Exec(`INSERT INTO processed VALUES (?) ON CONFLICT DO NOTHING`, string(r.Headers[id].Value))
	if err != nil {
		return err
	}
	if rows, err := marked.RowsAffected(); err != nil || rows == 0 {
		return err // nil for a duplicate
	}
	// Scan fails if no row changed, so an event without effect is not marked as processed.
	var balance int64
	const credit = `INSERT INTO balances VALUES (?, ?) ON CONFLICT DO UPDATE SET cents = cents + excluded.cents RETURNING cents`
	if err := tx.QueryRow(credit, string(r.Key), cents).Scan(&balance); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	fmt.Printf("%q has %d cents\n", r.Key, balance)
	return nil
}
