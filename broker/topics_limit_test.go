package broker

import (
	"testing"

	"ringlog/internal/base/limits"
	"ringlog/test/kit/testenv"
)

func TestAutoCreationsAreBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.TopicAutoCreations, 1)
	b := new(Broker)
	b.creating.background, b.creating.running = autoCreationsMax, map[string]chan struct{}{"running": make(chan struct{})}
	for _, name := range []string{"running", "new"} {
		if err := b.AutoCreateTopic(name, nil); err != nil || len(b.creating.running) != 1 {
			t.Errorf("topic %s: %d creations, error %v", name, len(b.creating.running), err)
		}
	}
}
