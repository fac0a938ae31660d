package client_test

import (
	"context"
	"errors"
	"testing"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

type valueKey struct{}

func TestConsumeHooks(t *testing.T) {
	t.Parallel()
	_, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	working, stop := context.WithCancel(t.Context())
	defer stop()
	errJob := client.Reject(errors.New("failed"))
	var handled error
	f := newFixture(t, "", client.Config{Brokers: []string{address}, Hooks: client.Hooks{
		OnConsume: func(ctx context.Context, r client.Record, group string) context.Context {
			if r.Offset == 1 {
				panic("a bug")
			}
			return context.WithValue(ctx, valueKey{}, group+string(r.Value))
		},
		OnHandled: func(ctx context.Context, _ client.Job, err error) {
			if ctx.Value(valueKey{}) == "queue2" {
				handled = err
				stop()
			}
		},
	}}, client.TopicConfig{Partitions: 1})
	p := f.producer(forever)
	f.send(p, 0, 3)
	f.check(p.Flush(f.ctx))

	c := f.consumer(client.ConsumerConfig{})
	polling, cancel := context.WithCancel(f.ctx)
	records, err := c.Poll(polling)
	cancel()
	f.check(err)
	for i, want := range []any{"0", nil, "2"} {
		if ctx := c.RecordContext(working, records[i]); ctx.Value(valueKey{}) != want || ctx.Done() != working.Done() {
			t.Errorf("record %d has the value %v and the error %v", i, ctx.Value(valueKey{}), ctx.Err())
		}
	}
	if stats := f.Stats(); stats.BytesConsumed < stats.BytesProduced || stats.BytesProduced == 0 {
		t.Errorf("stats are %+v", stats)
	}

	f.check(f.Work(working, client.WorkerConfig{Group: "queue", Topics: []string{f.topic}}, func(ctx context.Context, _ client.Job) error {
		if ctx.Value(valueKey{}) == "queue2" {
			return errJob
		}
		return nil
	}))
	f.wantErr(handled, errJob)
}
