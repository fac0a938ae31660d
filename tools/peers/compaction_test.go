package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestCompactionRowKeepsItsTimeLimitAndCanFinishInEveryProfile(t *testing.T) {
	d, _ := definitionOf("compaction")
	for p, keys := range map[profile]int64{smoke: 500, short: 50_000, full: 50_000} {
		r, err := (&options{profile: p}).newRow(d, "")
		if err != nil {
			t.Fatal(err)
		}
		topic := compactedTopicOf(r.workload)
		if topic.keys != keys || r.workload.Duration.Duration != time.Minute || topic.finishedBytes() > r.workload.PrefillBytes*6/10 {
			t.Errorf("%s: topic %+v, limit %v", p, topic, r.workload.Duration)
		}
		if _, err := topic.workload(); err != nil {
			t.Errorf("%s: %v", p, err)
		}
	}
}

func TestOfflinePartitionDoesNotPassForCompacted(t *testing.T) {
	describe := func(err error, sizes ...int64) kadm.DescribedAllLogDirs {
		partitions := map[int32]kadm.DescribedLogDirPartition{}
		for i, size := range sizes {
			partitions[int32(i)] = kadm.DescribedLogDirPartition{Size: size}
		}
		return kadm.DescribedAllLogDirs{0: {"data": {Topics: kadm.DescribedLogDirTopics{"keys": partitions}, Err: err}}}
	}
	if bytes, err := sumPartitions(describe(nil, 1, 2, 3, 4), "keys"); bytes != 10 || err != nil {
		t.Errorf("got %d bytes, %v", bytes, err)
	}
	for _, brokers := range []kadm.DescribedAllLogDirs{describe(nil, 1, 2, 3), describe(nil, 1, 2, 3, 0), describe(errors.New("offline"), 1, 2, 3, 4)} {
		if bytes, err := sumPartitions(brokers, "keys"); err == nil {
			t.Errorf("%v has %d bytes", brokers, bytes)
		}
	}
}

func TestSmallProducerCountsAStallAtTheEndButNotTheWarmUp(t *testing.T) {
	from, acks := time.Unix(100, 0), &acknowledgements{}
	for _, batch := range []struct{ scheduled, latency time.Duration }{
		{-20 * time.Second, 9 * time.Second}, {0, time.Millisecond}, {time.Second, 2 * time.Second}, {3 * time.Second, 9 * time.Second},
	} {
		acks.Completed(from.Add(batch.scheduled), from.Add(batch.scheduled+batch.latency), 1, 0)
	}
	flow := acks.flow(from, from.Add(2*time.Second), 1000)
	if flow.Latency.Count != 2 || flow.Latency.Max/1e6 != 2 || flow.RecordsPerSecond != 0.5 {
		t.Errorf("flow %+v, latency %+v", flow, flow.Latency)
	}
}

func TestUnfinishedCompactionIsALowerBoundAndNeverWins(t *testing.T) {
	for kafkaSeconds, want := range map[float64]string{
		5:   "|seconds|60‡|5|**12‡**|",
		100: "|seconds|60‡|100|too close to tell|",
	} {
		runs := []runFigures{
			{System: "ringlog", Values: map[string]float64{"seconds": 60, "p50": 1, unfinishedMetric: 1}},
			{System: "kafka", Values: map[string]float64{"seconds": kafkaSeconds, "p50": 2}},
		}
		files, err := figures{"compaction": {Runs: slices.Repeat(runs, runsMin)}}.render()
		text := string(files[pagePath])
		// A broker that puts its compaction off has an easier time with the producer.
		if err != nil || !strings.Contains(text, want) || !strings.Contains(text, "|p50|1‡|2|too close to tell|") || !strings.Contains(text, "‡ means") {
			t.Errorf("the page lacks %s: %v\n%s", want, err, text)
		}
	}
}
