package broker_test

import (
	"errors"
	"testing"
	"time"

	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/record"
	"ringlog/replica"
)

// A client may split a batch that is too large and send it again, so the next one must not be stored first.
func TestBatchTooLargeForMemoryIsNotOvertaken(t *testing.T) {
	b, _ := brokertest.Start(t, simulatedEngine(t), brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, map[string]string{"max.message.bytes": "10000000"})
	var large record.Builder
	large.Reset(record.BuilderOptions{Idempotent: true, ProducerID: sequencedRecord(0).ProducerID()})
	large.Append(time.Now().UnixMilli(), nil, make([]byte, 3<<20))
	first, err := large.Build()
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		batch record.Batch
		want  error
	}{{plainRecord(), nil}, {first, buffer.ErrTooLarge}, {sequencedRecord(1), replica.ErrOutOfOrderSequence}, {sequencedRecord(0), nil}} {
		p := startProduce(b, step.batch)
		<-p.done
		if err := p.Parts[0].Err; !errors.Is(err, step.want) {
			t.Fatalf("batch %d: got %v, want %v", i, err, step.want)
		}
	}
}
