package meta

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A growth is remembered until all who coordinate groups have looked at it, whatever happens in between.
func TestAGrowthStaysUntilEveryCoordinatorIsDone(t *testing.T) {
	c := newCluster(t, 1, 2, 3)
	c.create(topic(t, "orders", 2, 1), topic(t, "clicks", 1, 1))
	orders, clicks := c.topic("orders").ID, c.topic("clicks").ID
	more := func(name string, count int32) uint64 {
		c.must(CreatePartitions{Topics: []MorePartitions{c.more(name, count)}})
		return c.image.Index
	}
	expect := func(when string, want ...*Growth) {
		t.Helper()
		if difference := cmp.Diff(want, c.image.Growths()); difference != "" && len(want)+len(c.image.Growths()) > 0 {
			t.Errorf("%s: %s", when, difference)
		}
		back, err := DecodeImage(AppendImage(nil, c.image))
		if err != nil || len(back.Growths()) != len(want) || len(want) > 0 && !cmp.Equal(back.Growths(), want) {
			t.Errorf("%s, from a snapshot: %v, %v", when, back.Growths(), err)
		}
	}

	more("orders", 3)
	expect("without any group")

	offsets := topic(t, OffsetsTopic, 2, 1)
	offsets.Internal, offsets.ReplicationFactor, offsets.Replicas = true, 0, [][]int32{{3}, {1}}
	c.create(offsets)
	first := more("orders", 4)
	expect("new partitions", &Growth{Topic: orders, From: 3, Index: first, Brokers: []int32{1, 3}})

	c.must(EndGrowths{Broker: 3, Index: first - 1})
	c.must(EndGrowths{Broker: 2, Index: first})
	expect("a report of what was before, and one of somebody else", &Growth{Topic: orders, From: 3, Index: first, Brokers: []int32{1, 3}})
	c.must(EndGrowths{Broker: 3, Index: first})
	expect("one is done", &Growth{Topic: orders, From: 3, Index: first, Brokers: []int32{1}})

	second := more("orders", 6)
	c.must(EndGrowths{Broker: 1, Index: first})
	expect("it grows again meanwhile", &Growth{Topic: orders, From: 3, Index: second, Brokers: []int32{1, 3}})

	third := more("clicks", 2)
	c.must(DeleteTopics{IDs: []TopicID{orders}})
	expect("the topic is deleted", &Growth{Topic: clicks, From: 1, Index: third, Brokers: []int32{1, 3}})
	c.must(EndGrowths{Broker: 1, Index: third})
	if ended := c.must(EndGrowths{Broker: 3, Index: third}).(endGrowthsResult).Ended; ended != 1 {
		t.Errorf("%d growths ended", ended)
	}
	expect("all are done")
}
