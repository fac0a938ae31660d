package topicadmin

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/meta"
)

func TestRacingCreationsAreAdmittedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
		create := func(ctx context.Context, name string, admit func(int) error) error {
			created, err := b.CreateTopics(ctx, []broker.TopicSpec{{Name: name, Partitions: 1, ReplicationFactor: 1, Admit: admit}}, false)
			if err != nil {
				return err
			}
			return created[0].Err
		}
		for name, row := range map[string]struct {
			first, second error
			admitted      int32
		}{"accepted": {nil, meta.ErrTopicExists, 0}, "rejected": {errors.New("over the quota"), nil, 1}} {
			var admitted atomic.Int32
			var requests sync.WaitGroup
			count := func(int) error { admitted.Add(1); return nil }
			decide := make(chan error)
			requests.Go(func() { _ = create(t.Context(), name, func(int) error { return <-decide }) })
			synctest.Wait()
			requests.Go(func() {
				if err := create(t.Context(), name, count); !errors.Is(err, row.second) {
					t.Errorf("%s: the second request: %v, want %v", name, err, row.second)
				}
			})
			if err := b.AutoCreateTopic(name, count); err != nil {
				t.Errorf("%s: on demand: %v", name, err)
			}
			impatient, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := create(impatient, name, count); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: a request that times out: %v", name, err)
			}
			cancel()
			if err := create(t.Context(), name+"-other", func(int) error { return nil }); err != nil {
				t.Errorf("%s: another name: %v", name, err)
			}
			decide <- row.first
			if requests.Wait(); admitted.Load() != row.admitted {
				t.Errorf("%s: %d later requests were admitted, want %d", name, admitted.Load(), row.admitted)
			}
		}
	})
}
