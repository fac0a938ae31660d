package lab

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/perf"
)

// kafkaTopics manages a run's topic through the Kafka admin API. Drivers embed it.
type kafkaTopics struct{}

func (t Target) kafkaClient(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(t.Brokers...), kgo.Dialer(t.Dial.DialContext),
		kgo.ClientID("ringlog-perf"), kgo.DisableClientMetrics(), kgo.MetadataMinAge(pollInterval)}, options...)...)
}

// largestBatch bounds the encoded size of a batch, which holds at least one record.
func (w Workload) largestBatch() int {
	return max(w.BatchBytes, w.RecordBytes+512, w.RecordBytesMax+512)
}

func (w Workload) topicConfigs() map[string]*string {
	configs := map[string]*string{}
	set := func(name string, value int64) { configs[name] = new(strconv.FormatInt(value, 10)) }
	set("file.delete.delay.ms", 0)
	set("flush.messages", 1)
	if w.Durability == perf.Written {
		set("flush.messages", math.MaxInt64)
	}
	if retention := w.PartitionRetention(); retention > 0 {
		set("retention.bytes", retention)
		set("segment.bytes", min(max(retention>>22, 64), 1024)<<20) // a quarter, in whole MiB
	}
	if size := int64(w.largestBatch()); size > 1_000_000 {
		set("max.message.bytes", size+size/8)
	}
	for _, entry := range w.TopicConfig {
		name, value, _ := strings.Cut(entry, "=")
		configs[name] = &value
	}
	return configs
}

func (kafkaTopics) CreateTopic(ctx context.Context, job Job) error {
	client, err := job.kafkaClient()
	if err != nil {
		return err
	}
	defer client.Close()
	response, err := kadm.NewClient(client).CreateTopic(ctx, int32(job.Partitions), int16(job.Replicas), job.topicConfigs(), job.Topic)
	if err != nil && response.ErrMessage != "" {
		return fmt.Errorf("%s: %w", response.ErrMessage, err)
	}
	return err
}

func (kafkaTopics) DeleteTopic(ctx context.Context, job Job) error {
	client, err := job.kafkaClient()
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteTopic(ctx, job.Topic)
	return err
}

func (kafkaTopics) DeletedRecords(ctx context.Context, job Job) (deleted int64, _ error) {
	client, err := job.kafkaClient()
	if err != nil {
		return 0, err
	}
	defer client.Close()
	starts, err := kadm.NewClient(client).ListStartOffsets(ctx, job.Topic)
	starts.Each(func(o kadm.ListedOffset) { deleted += o.Offset })
	return deleted, cmp.Or(err, starts.Error())
}

// endOffsets waits until every partition is served and returns its log end offset.
func (j *Job) endOffsets(ctx context.Context) (map[int32]int64, error) {
	client, err := j.kafkaClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ends := map[int32]int64{}
	return ends, Retry(ctx, func(ctx context.Context) error {
		listed, err := kadm.NewClient(client).ListEndOffsets(ctx, j.Topic)
		if err != nil {
			return err
		}
		clear(ends)
		listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
		return listed.Error()
	})
}
