package client

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"

	wire "ringlog/internal/nativewire"
)

// Without a stored start, the group's next consumer would begin at the end that the topic has by then.
func TestNewConsumerFailsIfATopicVanishesBeforeItsStartIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := new(faultyBroker)
		b.committedCode.Store(int32(wire.CodeNotCoordinator))
		var lookups atomic.Int64
		b.onRequest = func(kind wire.Kind) {
			if kind == wire.KindCommittedV2 && lookups.Add(1) == 1 {
				b.denied.Store(true) // the retry finds no topic to look up
			}
		}
		c, err := Dial(t.Context(), Config{Brokers: []string{"a"}, DialContext: b.dial, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.NewConsumer(t.Context(), ConsumerConfig{Topics: []string{"t"}, Group: "g", Start: Latest()}); !errors.Is(err, ErrDenied) {
			t.Errorf("got error %v, want ErrDenied", err)
		}
	})
}
