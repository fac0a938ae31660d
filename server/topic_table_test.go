package server

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/broker"
)

// However many topics there are, only so many have figures of their own. Those who move records have them, and the
// sum of the others never falls: Prometheus would take that for a restart.
func TestTopicsBeyondTheLimitAreSummedUp(t *testing.T) {
	s := start(t, testConfig(t, t.TempDir()))
	admin := kadm.NewClient(client(t, s))
	for n := range 5 {
		if _, err := admin.CreateTopic(t.Context(), 2, 1, nil, fmt.Sprintf("t%d", n)); err != nil {
			t.Fatal(err)
		}
	}
	producer := client(t, s, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func(topic string, records int) {
		t.Helper()
		for range records {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: 1, Value: []byte("v")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	table, now := topicTable{max: 2}, time.Now()
	others := int64(0)
	expect := func(when string, shown []string, ofOthers int64) topicLook {
		t.Helper()
		found := table.look(s.broker, now)
		var names []string
		for _, row := range found.topics {
			names = append(names, row.name)
		}
		if !slices.Equal(names, shown) || found.others.usage.Records != ofOthers || ofOthers < others {
			t.Errorf("%s: %v are shown, the others have %d records; want %v and %d", when, names, found.others.usage.Records, shown, ofOthers)
		}
		others = ofOthers
		return found
	}
	produce("t1", 1)
	produce("t3", 3)
	produce("t4", 2)
	found := expect("at first", []string{"t3", "t4"}, 1)
	if found.leftOut != 3 || found.others.partitions != 6 || found.partitions.led != 10 || found.partitions.underReplicated != 0 {
		t.Errorf("%+v", found)
	}
	if row := found.topics[0]; row.usage.Batches != 3 || row.usage.HighWatermark != 3 || row.usage.StoredBytes != row.usage.Bytes || row.recordsPerBatch() != 1 {
		t.Errorf("of a topic with 3 records in 3 batches: %+v", row)
	}
	now = now.Add(topicIdleAfter / 2)
	produce("t0", 9)
	produce("t3", 1)
	expect("a newcomer does not push out who was used within the hour", []string{"t3", "t4"}, 10)
	now = now.Add(topicIdleAfter / 2)
	produce("t1", 1)
	expect("an hour without a record costs t4 its place; t0 has moved most", []string{"t0", "t3"}, 11)
	produce("t4", 5)
	produce("t0", 7)
	expect("from here on t4 is one of the others", []string{"t0", "t3"}, 16)
	if _, err := admin.DeleteTopics(t.Context(), "t3", "t1"); err != nil {
		t.Fatal(err)
	}
	expect("a place is free, and what the deleted had stays counted", []string{"t0", "t4"}, 16)
}

// The totals of a replica survive the replacement of its log, and do not count twice after it was offline.
func TestReplicaTotalsOnlyGrow(t *testing.T) {
	var replica replicaUsage
	total := int64(0)
	for _, c := range []struct{ counter, want int64 }{{10, 10}, {0, 10}, {12, 12}, {3, 15}, {4, 16}} {
		var usage broker.Usage
		usage.Bytes, usage.StoredBytes = c.counter, 7
		grown := replica.advance(usage)
		if total += grown.Bytes; total != c.want || replica.traffic != c.want || grown.StoredBytes != 7 {
			t.Errorf("at %d: total %d, %+v, want %d", c.counter, total, grown, c.want)
		}
	}
}

// "Of late" is the last one to two minutes, whatever was before.
func TestTheBusiestPartitionOfLate(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t, t.TempDir()))
	if _, err := kadm.NewClient(client(t, s)).CreateTopic(t.Context(), 4, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	producer := client(t, s, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	table, now := topicTable{max: 1}, time.Now()
	for _, minute := range []struct {
		partitions []int32 // that get a record each
		busiest    int32
		ratio      float64
	}{
		{[]int32{0, 1, 2, 3}, 0, 1},
		{[]int32{2, 2, 2, 2}, 2, 2.5}, // 5 of 8 records
		{[]int32{1, 3, 3, 3}, 3, 3},   // the minutes before are forgotten
		{nil, 0, 0},
	} {
		for _, partition := range minute.partitions {
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: partition, Value: []byte("v")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		row := table.look(s.broker, now).topics[0]
		if row.busiestRatio != minute.ratio || row.busiestRatio > 0 && row.busiest != minute.busiest {
			t.Errorf("after %v: partition %d has %v times the average, want %d and %v", minute.partitions, row.busiest, row.busiestRatio, minute.busiest, minute.ratio)
		}
		now = now.Add(lateWindow)
	}
}
