package main

// The compaction row fills a topic, turns compaction on and waits until the topic has shrunk. The row's workload is the
// small producer on another topic. Its PrefillBytes is the size of the compacted topic, and its Duration the time limit.

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/pacing"
	"ringlog/perf"
	"ringlog/perf/lab"
)

const (
	compactedPartitions = 4
	recordsPerKey       = 20
	// The segments have 16 MiB, or the minimum of 1 MiB if the smoke profile has shrunk the topic.
	compactedSegmentBytesMin, compactedSegmentBytesMax = 1 << 20, 16 << 20
	// cleanerBackoff is the interval between checks for logs to compact. Its default of 15 s would dominate the result.
	cleanerBackoff       = "log.cleaner.backoff.ms"
	cleanerBackoffMillis = "200"
	sizePollInterval     = 100 * time.Millisecond
	// compactionSetupTimeout bounds all of a run except the compaction.
	compactionSetupTimeout = 3 * time.Minute
)

// compactedTopic is the shape of the topic that is compacted.
type compactedTopic struct {
	keys, recordBytes, segmentBytes int64
}

func compactedTopicOf(w lab.Workload) compactedTopic {
	topic := compactedTopic{keys: w.PrefillBytes / int64(w.RecordBytes) / recordsPerKey, recordBytes: int64(w.RecordBytes)}
	topic.segmentBytes = min(max(w.PrefillBytes/50, compactedSegmentBytesMin), compactedSegmentBytesMax)
	return topic
}

// finishedBytes is the most that the topic holds after its compaction: a record for each key, the active segments,
// which are not compacted, and another segment for keys and headers.
func (t compactedTopic) finishedBytes() int64 {
	return t.keys*t.recordBytes + (compactedPartitions+1)*t.segmentBytes
}

func (t compactedTopic) workload() (lab.Workload, error) {
	w, err := lab.Load("bulk", "retention_bytes=0", "durability="+string(perf.Written), fmt.Sprint("partitions=", compactedPartitions))
	w.TopicConfig = []string{fmt.Sprint("segment.bytes=", t.segmentBytes), "min.cleanable.dirty.ratio=0.01"}
	return w, err
}

// fill writes all keys in turn, recordsPerKey times.
func (t compactedTopic) fill(ctx context.Context, c *cluster, name string) error {
	return c.withClient(func(client *kgo.Client) error {
		value := make([]byte, t.recordBytes)
		for range recordsPerKey {
			records := make([]*kgo.Record, t.keys)
			for key := range records {
				records[key] = &kgo.Record{Topic: name, Key: []byte(strconv.Itoa(key)), Value: value}
			}
			if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
				return fmt.Errorf("fill topic %s: %w", name, err)
			}
		}
		return nil
	}, kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// runCompaction measures how long a compaction takes, and the small producer's latency during it.
func (e *experiment) runCompaction(ctx context.Context, r row, s system, w lab.Workload, title string) (lab.Result, error) {
	c, topic, result := e.clusters[s.server], compactedTopicOf(w), lab.Result{Label: s.name, Workload: w}
	ctx, cancel := context.WithTimeout(ctx, w.Duration.Duration+compactionSetupTimeout)
	defer cancel()
	keyed, err := topic.workload()
	if err != nil {
		return result, err
	}
	if err := c.alterBrokers(ctx, kadm.AlterConfig{Op: kadm.SetConfig, Name: cleanerBackoff, Value: new(cleanerBackoffMillis)}); err != nil {
		return result, err
	}
	var left int64
	err = lab.WithTopic(ctx, keyed, c.target, func(job lab.Job) error {
		if err := e.fillColdTopic(ctx, r, s, topic, job.Topic); err != nil {
			return err
		}
		var err error
		result, err = c.withSmallProducer(ctx, s, w, func(ctx context.Context) (err error) {
			left, err = c.compact(ctx, job.Topic, topic.finishedBytes(), w.Duration.Duration)
			return err
		})
		return err
	})
	if err != nil { // the server is not used again
		return result, err
	}
	e.observed = map[string]float64{"MB left": float64(left) / 1e6}
	state := "finished"
	if left > topic.finishedBytes() {
		state = "unfinished"
		e.observed[unfinishedMetric] = 1
	}
	log.Printf("%s: compaction %s after %.1f s, with %d MB left", title, state, result.Seconds, left/1e6)
	return result, c.alterBrokers(ctx, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: cleanerBackoff})
}

// fillColdTopic fills the topic and empties the caches.
func (e *experiment) fillColdTopic(ctx context.Context, r row, s system, topic compactedTopic, name string) error {
	c := e.clusters[s.server]
	return e.withoutLimits(r, func() error {
		if err := topic.fill(ctx, c, name); err != nil {
			return err
		}
		return e.emptyCaches(ctx, s, c, name)
	})
}

// alterBrokers changes a dynamic setting of the whole cluster.
func (c *cluster) alterBrokers(ctx context.Context, change kadm.AlterConfig) error {
	return c.withClient(func(client *kgo.Client) error {
		responses, err := kadm.NewClient(client).AlterBrokerConfigs(ctx, []kadm.AlterConfig{change})
		return alterError(change, responses, err)
	})
}

func alterError(change kadm.AlterConfig, responses kadm.AlterConfigsResponses, err error) error {
	for _, response := range responses {
		err = cmp.Or(err, response.Err)
	}
	if err != nil {
		return fmt.Errorf("change %s: %w", change.Name, err)
	}
	return nil
}

// compact turns compaction on, and returns the topic's size once that is at most finishedBytes or the limit has passed.
func (c *cluster) compact(ctx context.Context, topic string, finishedBytes int64, limit time.Duration) (left int64, _ error) {
	err := c.withClient(func(client *kgo.Client) error {
		admin, deadline := kadm.NewClient(client), time.Now().Add(limit)
		change := kadm.AlterConfig{Op: kadm.SetConfig, Name: "cleanup.policy", Value: new("compact")}
		responses, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topic)
		if err := alterError(change, responses, err); err != nil {
			return err
		}
		for {
			if left, err = topicBytes(ctx, admin, topic); err != nil {
				return err
			}
			if left <= finishedBytes || time.Now().After(deadline) {
				return nil
			}
			if err := pacing.Sleep(ctx, sizePollInterval); err != nil {
				return err
			}
		}
	})
	return left, err
}

func topicBytes(ctx context.Context, admin *kadm.Client, topic string) (int64, error) {
	var partitions kadm.TopicsSet
	for partition := range int32(compactedPartitions) {
		partitions.Add(topic, partition)
	}
	brokers, err := admin.DescribeAllLogDirs(ctx, partitions)
	if err != nil {
		return 0, fmt.Errorf("read the size of topic %s: %w", topic, err)
	}
	return sumPartitions(brokers, topic)
}

// sumPartitions fails if a partition is missing, because an offline one would pass for compacted.
func sumPartitions(brokers kadm.DescribedAllLogDirs, topic string) (bytes int64, _ error) {
	found := 0
	brokers.Each(func(dir kadm.DescribedLogDir) {
		for _, partition := range dir.Topics[topic] {
			if dir.Err == nil && partition.Size > 0 {
				bytes += partition.Size
				found++
			}
		}
	})
	if found != compactedPartitions {
		return 0, fmt.Errorf("%d of the %d partitions of topic %s report a size", found, compactedPartitions, topic)
	}
	return bytes, nil
}
