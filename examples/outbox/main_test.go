package main

import (
	"slices"
	"testing"

	"ringlog/client"
	"ringlog/examples/internal/example"
	"ringlog/examples/internal/exampletest"
)

func TestFailureAfterPublishRepeatsTheEvent(t *testing.T) {
	db, c := exampletest.Start(t, schema)
	ctx := t.Context()
	exampletest.Check(t, pay(ctx, db, "alice", 1))
	if pay(ctx, db, "alice", -5) == nil {
		t.Fatal("a negative payment was accepted")
	}
	exampletest.Check(t, pay(ctx, db, "alice", 2))
	exampletest.Exec(t, db, `CREATE TRIGGER crash BEFORE DELETE ON outbox BEGIN SELECT RAISE(ABORT, 'crash'); END`)
	if relay(ctx, db, c) == nil {
		t.Fatal("the relay ignored a database error")
	}
	exampletest.Exec(t, db, `DROP TRIGGER crash`)
	exampletest.Check(t, relay(ctx, db, c))

	consumer, err := c.NewConsumer(ctx, client.ConsumerConfig{Topics: []string{example.Topic}})
	exampletest.Check(t, err)
	defer consumer.Close(ctx)
	var ids, values []string
	for !slices.Contains(values, "2") {
		records, err := consumer.Poll(ctx)
		exampletest.Check(t, err)
		for _, r := range records {
			ids, values = append(ids, string(r.Headers[0].Value)), append(values, string(r.Value))
		}
	}
	if !slices.Equal(values, []string{"1", "1", "2"}) || ids[0] != ids[1] || ids[1] == ids[2] {
		t.Errorf("published %q with IDs %q", values, ids)
	}
}
