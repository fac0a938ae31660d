// Command outbox stores a payment and its event in one SQLite transaction, then publishes all pending events.
// A crash can publish an event twice, with the same ID, but cannot lose one.
//
//	go run ./outbox -account alice -cents 250
package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"strconv"

	"ringlog/client"
	"ringlog/examples/internal/example"
)

const schema = `
CREATE TABLE IF NOT EXISTS payments (id TEXT PRIMARY KEY, account TEXT NOT NULL, cents INTEGER NOT NULL CHECK (cents > 0));
CREATE TABLE IF NOT EXISTS outbox (seq INTEGER PRIMARY KEY AUTOINCREMENT, event_id TEXT NOT NULL, key TEXT, value TEXT);`

func main() {
	account := flag.String("account", "", "account to pay into; without it, only pending events are published")
	cents := flag.Int64("cents", 100, "amount")
	example.Main("outbox.db", schema, func(ctx context.Context, db *sql.DB, c *client.Client) error {
		if *account != "" {
			if err := pay(ctx, db, *account, *cents); err != nil {
				return err
			}
		}
		return relay(ctx, db, c)
	})
}

// pay writes the payment and its event atomically. It does not need the broker.
func pay(ctx context.Context, db *sql.DB, account string, cents int64) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	id := rand.Text()
	if _, err := tx.Exec(`INSERT INTO outbox (event_id, key, value) VALUES (?, ?, ?)`, id, account, strconv.FormatInt(cents, 10)); err != nil {
		return err
	}
	if _, err := tx.Exec(`INSERT INTO payments VALUES (?, ?, ?)`, id, account, cents); err != nil {
		return err
	}
	return tx.Commit()
}

// relay publishes events in order and deletes each only after the broker has acknowledged it.
func relay(ctx context.Context, db *sql.DB, c *client.Client) error {
	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	if err != nil {
		return err
	}
	defer producer.Close(ctx)
	for {
		var seq int64
		r := client.Record{Topic: example.Topic, Headers: []client.Header{{Key: []byte(example.EventIDHeader)}}}
		err := db.QueryRowContext(ctx, `SELECT seq, event_id, key, value FROM outbox ORDER BY seq LIMIT 1`).Scan(&seq, &r.Headers[0].Value, &r.Key, &r.Value)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		} else if err != nil {
			return err
		}
		result, err := producer.Produce(ctx, r)
		if err != nil {
			return err
		}
		if _, err := db.ExecContext(ctx, `DELETE FROM outbox WHERE seq = ?`, seq); err != nil {
			return err
		}
		fmt.Printf("published event %d at partition %d, offset %d\n", seq, result.Partition, result.Offset)
	}
}
