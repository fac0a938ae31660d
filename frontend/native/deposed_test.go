package native

import (
	"testing"

	"ringlog/meta"
)

func TestLeaderDeposed(t *testing.T) {
	topic := func(isr ...int32) *meta.Topic {
		return &meta.Topic{Partitions: []meta.Partition{{Leader: isr[0], ISR: isr}}}
	}
	for name, after := range map[string]*meta.Topic{"deposed": topic(2), "planned election": topic(2, 1), "follower left": topic(1), "deleted": nil} {
		if got := leaderDeposed(topic(1, 2), after); got != (name == "deposed") {
			t.Errorf("%s: %t", name, got)
		}
	}
}
