package broker_test

import (
	"context"
	"testing"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
)

// deletingEngine deletes the first two records right after it has reported them, as retention can.
type deletingEngine struct{ *brokertest.Engine }

func (e deletingEngine) Status(ctx context.Context, id engine.LogID) (engine.LogStatus, error) {
	status, err := e.Engine.Status(ctx, id)
	if err != nil {
		return status, err
	}
	status.Segments = []engine.SegmentStatus{{NextOffset: 4, MaxTimestamp: 900}}
	return status, e.AdvanceStart(ctx, id, 2)
}

func TestLookupByTimeSurvivesConcurrentDeletion(t *testing.T) {
	for timestamp, want := range map[int64]int64{1: 2, broker.TimestampMax: 3} {
		b, _ := brokertest.Start(t, deletingEngine{brokertest.NewEngine()}, brokertest.Options{})
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		topic, err := b.Topic([]byte("orders"))
		if err != nil {
			t.Fatal(err)
		}
		for _, timestamps := range [][]int64{{900, 100}, {200, 210}} {
			p, done := b.NewProduce(), make(chan struct{})
			part := p.Add()
			part.Topic, part.Records = topic, batch(t, timestamps...)
			p.Done = func(*broker.Produce) { close(done) }
			p.Start()
			<-done
			p.Release()
		}
		if listed, err := b.ListOffset(t.Context(), topic, 0, broker.LeaderEpochAny, timestamp); err != nil || listed.Offset != want {
			t.Errorf("timestamp %d: %+v, %v; want offset %d", timestamp, listed, err, want)
		}
	}
}
