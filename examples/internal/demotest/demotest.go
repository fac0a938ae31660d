// Package demotest starts a broker for the tests of examples that need no database.
package demotest

import (
	"testing"

	"ringlog/client"
	"ringlog/server/servertest"
)

// Start returns a client of a new broker.
func Start(t *testing.T) *client.Client {
	broker := servertest.Start(t, servertest.Options{})
	c, err := client.Dial(t.Context(), client.Config{Brokers: broker.NativeAddrs()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
