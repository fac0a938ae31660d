package nativetest

import (
	"context"
	"strings"
	"testing"

	"ringlog/client"
)

func TestGroupOfAnotherType(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(), workerOnConsumerGroup, consumerOnQueue)
}

func (f *fixture) wantOtherType(err error) {
	f.Helper()
	f.wantErr(err, client.ErrInvalidRequest)
	if text := err.Error(); !strings.Contains(text, "group of another type") || strings.Contains(text, "no group") {
		f.Errorf("the error does not say that the group is of another type: %v", err)
	}
}

func workerOnConsumerGroup(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	f.wantNext(f.member(client.ConsumerConfig{}), 0)
	f.wantOtherType(f.Work(f.ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}}, func(context.Context, client.Job) error { return nil }))
}

func consumerOnQueue(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	f.workOff(1)
	for _, start := range []client.Position{client.Earliest(), client.Latest()} {
		c, err := f.NewConsumer(f.ctx, client.ConsumerConfig{Group: f.name, Topics: []string{f.name}, Start: start})
		if err == nil {
			f.closeAtEnd(c.Close)
			_, err = c.Poll(f.ctx)
		}
		f.wantOtherType(err)
	}
}
