// Package demotest starts a broker for the tests of examples that need no database.
package demotest

import (
	"testing"

	"ringlog/client"
	"ringlog/internal/testkit/ringlogtest"
)

// Start returns a client of a new broker.
func Start(t *testing.T) *client.Client {
	t.Chdir("../..") // the broker is built in its own module
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	c, err := client.Dial(t.Context(), client.Config{Brokers: []string{address}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
