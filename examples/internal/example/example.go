// Package example holds the setup that the examples share.
package example

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"ringlog/client"
)

// Topic carries payments: the key is an account and the value an amount in cents.
const Topic = "payments"

// EventIDHeader identifies a payment, however often it is published.
const EventIDHeader = "event-id"

// Open opens an SQLite database and applies schema.
func Open(path, schema string) (*sql.DB, error) {
	db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(10000)&_txlock=immediate")
	if err != nil {
		return nil, err
	}
	if _, err := db.Exec(schema); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// Connect connects to a cluster and creates Topic if it is missing.
func Connect(ctx context.Context, addresses string) (*client.Client, error) {
	c, err := client.Dial(ctx, client.Config{Brokers: strings.Split(addresses, ",")})
	if err != nil {
		return nil, err
	}
	if err := c.CreateTopic(ctx, Topic, client.TopicConfig{}); err != nil && !errors.Is(err, client.ErrTopicExists) {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Main parses the flags and calls run until it returns or the process is interrupted.
func Main(defaultPath, schema string, run func(context.Context, *sql.DB, *client.Client) error) {
	addresses := flag.String("native-addr", "127.0.0.1:9192", "native addresses of brokers, separated by commas")
	path := flag.String("db", defaultPath, "SQLite database file")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	db, err := Open(*path, schema)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	c, err := Connect(ctx, *addresses)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if err := run(ctx, db, c); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}
