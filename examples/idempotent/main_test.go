package main

import (
	"testing"

	"ringlog/client"
	"ringlog/examples/internal/example"
	"ringlog/examples/internal/exampletest"
)

func TestRedeliveredAndRepublishedEventsApplyOnce(t *testing.T) {
	db, c := exampletest.Start(t, schema)
	ctx := t.Context()
	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	exampletest.Check(t, err)
	amounts := []string{"1", "10", "1", "100"} // also the event IDs
	for _, amount := range amounts {
		exampletest.Check(t, producer.ProduceAsync(ctx, client.Record{Topic: example.Topic, Key: []byte("alice"), Value: []byte(amount),
			Headers: []client.Header{{Key: []byte(example.EventIDHeader), Value: []byte(amount)}}}, nil))
	}
	exampletest.Check(t, producer.Close(ctx))
	consume := func() error {
		consumer, err := c.NewConsumer(ctx, consumerConfig)
		exampletest.Check(t, err)
		defer consumer.Close(ctx)
		for err == nil && consumer.Offsets()[client.TopicPartition{Topic: example.Topic}] < int64(len(amounts)) {
			err = step(ctx, db, consumer)
		}
		return err
	}
	exampletest.Exec(t, db, `CREATE TRIGGER noop BEFORE UPDATE ON balances WHEN NEW.cents > 100 BEGIN SELECT RAISE(IGNORE); END`)
	if consume() == nil {
		t.Fatal("an event without effect was accepted")
	}
	exampletest.Exec(t, db, `DROP TRIGGER noop`)
	exampletest.Check(t, consume())
	var balance int
	exampletest.Check(t, db.QueryRow(`SELECT cents FROM balances`).Scan(&balance))
	if balance != 111 {
		t.Errorf("balance %d, want 111", balance)
	}
}
