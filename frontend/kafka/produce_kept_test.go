package kafka

import (
	"slices"
	"testing"

	"ringlog/broker"
)

func TestOnlySmallProduceCallsAreKept(t *testing.T) {
	for _, test := range []struct {
		topics, topicsCap, partsCap int
		kept                        bool
	}{{1, 1, 1, true}, {4, 8, 8, true}, {5, 5, 1, false}, {1, 4096, 1, false}, {1, 1, 4096, false}} {
		c := produceCall{produce: new(broker.Produce), topics: make([]topicSpan, test.topics, test.topicsCap)}
		c.produce.Parts = slices.Grow(c.produce.Parts, test.partsCap)[:1]
		if got := c.smallEnoughToKeep(); got != test.kept {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
