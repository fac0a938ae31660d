package main

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/group/lag"
)

func TestOnlyCompleteAndRecentSamplesAreReused(t *testing.T) {
	now, topics := time.Now(), kadm.TopicDetails{"orders": {Partitions: kadm.PartitionDetails{0: {}, 1: {}}}}
	for _, c := range []struct {
		topic string
		rows  int
		age   time.Duration
		want  bool
	}{{"orders", 2, time.Second, true}, {"orders", 1, 0, false}, {"orders", 0, 0, false}, {"deleted", 2, 0, false}, {"orders", 2, time.Hour, false}} {
		g := &lag.GroupStanding{SeenAt: now.Add(-c.age), Topics: []lag.TopicStanding{{Topic: c.topic, Partitions: make([]lag.Standing, c.rows)}}}
		if got := isReusable(g, topics, now); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
