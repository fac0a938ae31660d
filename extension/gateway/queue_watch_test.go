package gateway

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker/brokertest"
)

// Another node repeats a watch at once if it was served, so one that did not wait must not count as served.
func TestStoppingLeaderServesNoWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := simulatedBroker(t)
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		g := New(Options{Broker: b, Logger: slog.New(slog.DiscardHandler)})
		defer g.Close()
		member, err := g.join(t.Context(), joinRequest{Group: "g", Topic: "orders"})
		mustSucceed(t, err)
		topic, _ := b.Image().Topic("orders")
		request := lockRequest{Worker: worker{Group: "g", Topic: topic.ID}, Epoch: member.Epoch, Partitions: []int32{0}, Wait: watchTime, Watch: true}
		for _, stopping := range []bool{false, true} {
			if stopping {
				g.Drain()
			}
			began := time.Now()
			result := g.watchAt(t.Context(), b.NodeID(), request)
			if waited := time.Since(began); result.Watched == stopping || result.Watched && waited < watchTime {
				t.Errorf("stopping %v: %+v after %v", stopping, result, waited)
			}
		}
	})
}
