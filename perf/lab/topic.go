package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/reqtimeout"
	"ringlog/internal/base/units"
	"ringlog/perf"
	"ringlog/perf/watchdog"
)

// kafkaTopics manages a run's topics through the Kafka admin API. Drivers embed it.
type kafkaTopics struct{}

// partitionsPerRequest keeps the creation and deletion of many topics within a controller's limits.
const partitionsPerRequest = 500

// topicInfix and a number follow Job.Topic in the names of further topics.
const topicInfix = "-t"

// topics returns Topic and the names derived from it.
func (j *Job) topics() []string { return j.topicsOf(0, 1) }

// topicsOf deals the topics to clients. Clients share a topic only if they outnumber the topics.
func (j *Job) topicsOf(client, clients int) (names []string) {
	for i := client % j.topicCount(); i < j.topicCount(); i += clients {
		if i == 0 {
			names = append(names, j.Topic)
		} else {
			names = append(names, fmt.Sprint(j.Topic, topicInfix, i))
		}
	}
	return names
}

func (j *Job) topicsPerRequest() int { return max(1, partitionsPerRequest/j.Partitions) }

func (t Target) kafkaClient(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(t.Brokers...), kgo.Dialer(t.Dial.DialContext),
		kgo.ClientID("ringlog-perf"), kgo.DisableClientMetrics(), kgo.MetadataMinAge(pollInterval)}, options...)...)
}

// observerClient gives up early on the handshake with a frozen broker, which a request's context does not end.
func (t Target) observerClient(ctx context.Context) (*kgo.Client, error) {
	return t.kafkaClient(kgo.WithContext(ctx), kgo.RequestTimeoutOverhead(stallsTimeout))
}

// withAdmin runs a step that involves so many partitions. The client ends with the step's context, because a
// request's context does not end the handshake of a new connection.
func (t Target) withAdmin(ctx context.Context, partitions int, step func(context.Context, *kadm.Client) error) error {
	limit := t.stepTimeout(partitions)
	return watchdog.Within(ctx, limit, func(ctx context.Context) error {
		client, err := t.kafkaClient(kgo.WithContext(ctx), kgo.RequestTimeoutOverhead(reqtimeout.Attempt(limit)), kgo.RetryTimeout(watchdog.Outlast(limit)))
		if err != nil {
			return err
		}
		defer client.Close()
		admin := kadm.NewClient(client)
		admin.SetTimeoutMillis(reqtimeout.Millis(watchdog.Outlast(limit)))
		return step(ctx, admin)
	})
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
		value, _ = units.Setting(name, value) // topicSetting has checked it
		configs[name] = &value
	}
	return configs
}

// CreateTopic creates job.Topic first and alone, so that only one of several callers goes on to the rest.
func (k kafkaTopics) CreateTopic(ctx context.Context, job Job) error {
	if err := job.checkCapacity(ctx); err != nil {
		return err
	}
	names := job.topics()
	if err := job.create(ctx, names[:1]); err != nil {
		return err
	}
	for chunk := range slices.Chunk(names[1:], job.topicsPerRequest()) {
		if err := job.create(ctx, chunk); err != nil {
			return errors.Join(err, k.DeleteTopic(context.WithoutCancel(ctx), job))
		}
	}
	return nil
}

// create waits briefly for the response after an interrupt, because a deletion could overtake an abandoned request.
func (j *Job) create(ctx context.Context, names []string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	err := j.withAdmin(outlive(ctx, 5*time.Second), len(names)*j.Partitions, func(ctx context.Context, admin *kadm.Client) error {
		responses, err := admin.CreateTopics(ctx, int32(j.Partitions), int16(j.Replicas), j.topicConfigs(), names...)
		for _, response := range responses.Sorted() {
			if response.Err != nil && response.ErrMessage != "" {
				return fmt.Errorf("%s: %w", response.ErrMessage, response.Err)
			}
		}
		return cmp.Or(err, responses.Error())
	})
	if errors.Is(err, kerr.KafkaStorageError) && j.awaitLogs(ctx, names) == nil {
		return nil
	}
	return err
}

// awaitLogs waits out a stall of a disk, during which a broker creates topics but reports their logs as offline.
func (j *Job) awaitLogs(ctx context.Context, names []string) error {
	return j.withAdmin(ctx, len(names)*j.Partitions, func(ctx context.Context, admin *kadm.Client) error {
		if topics, err := admin.ListTopics(ctx, names...); cmp.Or(err, topics.Error()) != nil { // they were not created
			return cmp.Or(err, topics.Error())
		}
		_, err := awaitEndOffsets(ctx, admin, names)
		return err
	})
}

func (kafkaTopics) DeleteTopic(ctx context.Context, job Job) (err error) {
	for chunk := range slices.Chunk(job.topics(), job.topicsPerRequest()) {
		failed := job.withAdmin(ctx, len(chunk)*job.Partitions, func(ctx context.Context, admin *kadm.Client) error {
			responses, failed := admin.DeleteTopics(ctx, chunk...)
			for _, response := range responses {
				if !errors.Is(response.Err, kerr.UnknownTopicOrPartition) { // creation may have stopped early
					err = cmp.Or(err, response.Err)
				}
			}
			return failed
		})
		if failed != nil {
			return failed
		}
	}
	return err
}

func (kafkaTopics) DeletedRecords(ctx context.Context, job Job) (deleted int64, err error) {
	err = job.withAdmin(ctx, job.TotalPartitions(), func(ctx context.Context, admin *kadm.Client) error {
		starts, err := admin.ListStartOffsets(ctx, job.topics()...)
		starts.Each(func(o kadm.ListedOffset) { deleted += o.Offset })
		return cmp.Or(err, starts.Error())
	})
	return deleted, err
}

func (kafkaTopics) StoredRecords(ctx context.Context, job Job) (stored int64, err error) {
	ends, err := job.endOffsets(ctx)
	ends.Each(func(o kadm.ListedOffset) { stored += o.Offset })
	return stored, err
}

// endOffsets waits until every partition is served and returns its log end offset.
func (j *Job) endOffsets(ctx context.Context) (ends kadm.ListedOffsets, err error) {
	err = j.withAdmin(ctx, j.TotalPartitions(), func(ctx context.Context, admin *kadm.Client) error {
		ends, err = awaitEndOffsets(ctx, admin, j.topics())
		return err
	})
	return ends, err
}

func awaitEndOffsets(ctx context.Context, admin *kadm.Client, topics []string) (ends kadm.ListedOffsets, err error) {
	err = retryUntilDone(ctx, func(ctx context.Context) (err error) {
		ends, err = admin.ListEndOffsets(ctx, topics...)
		return cmp.Or(err, ends.Error())
	})
	return ends, err
}
