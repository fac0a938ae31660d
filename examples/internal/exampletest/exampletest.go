// Package exampletest starts a broker and a database for the examples' tests.
package exampletest

import (
	"database/sql"
	"path/filepath"
	"slices"
	"testing"

	"ringlog/client"
	"ringlog/examples/internal/example"
	"ringlog/server/servertest"
)

// Start returns an empty database and a client of a new broker.
func Start(t *testing.T, schema string) (*sql.DB, *client.Client) {
	if !slices.Contains(sql.Drivers(), "sqlite") {
		t.Skip("built without SQLite, which is slow to compile: run `make examples`")
	}
	broker := servertest.Start(t, servertest.Options{})
	db, err := example.Open(filepath.Join(t.TempDir(), "test.db"), schema)
	Check(t, err)
	t.Cleanup(func() { db.Close() })
	c, err := example.Connect(t.Context(), broker.NativeAddrs()[0])
	Check(t, err)
	t.Cleanup(c.Close)
	return db, c
}

// Check ends the test on an error.
func Check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Exec runs a statement.
func Exec(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	_, err := db.Exec(statement)
	Check(t, err)
}
