// Package demotest starts a broker for the tests of examples that need no database.
package demotest

import (
	"testing"

	"ringlog/client"
	"ringlog/server/servertest"
)

// Start returns a client of a new broker.
func Start(t *testing.T) *client.Client { return StartWith(t, client.Config{}) }

// StartWith is Start with further settings.
func StartWith(t *testing.T, config client.Config) *client.Client {
	config.Brokers = servertest.Start(t, servertest.Options{}).NativeAddrs()
	c, err := client.Dial(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
