package broker

import (
	"testing"

	"ringlog/meta"
)

func TestTakeoverCountsOneStoppedBroker(t *testing.T) {
	for _, c := range []struct{ led, brokers, want int64 }{
		{48, 1, 0},
		{24, 2, 100},
		{16, 3, 50},
		{24, 3, 0}, // one has stopped already
		{1, 3, 0},
		{0, 3, 0},
	} {
		if got := takeover(100, c.led, 48, c.brokers); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}

func TestUnreplicatedCoordinatorsAreNotTakenOver(t *testing.T) {
	for factor, want := range map[int]int64{1: 0, 2: 100} {
		topic := &meta.Topic{Partitions: []meta.Partition{{Leader: 1, Replicas: []int32{1, 2}[:factor]}, {Leader: 2, Replicas: []int32{2, 1}[:factor]}}}
		if got := topicTakeover(topic, 1, 100); got != want {
			t.Errorf("replication factor %d: %d, want %d", factor, got, want)
		}
	}
}
