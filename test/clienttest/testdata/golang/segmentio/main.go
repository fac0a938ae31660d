// Command segmentio speaks to a broker as github.com/segmentio/kafka-go does.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/segmentio/kafka-go"

	"ringlog/test/clienttest/golang/story"
)

type client struct{}

func (client) Write(address, topic string) error {
	codecs := map[string]kafka.Compression{"gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}
	for _, codec := range story.Codecs {
		writer := &kafka.Writer{Addr: kafka.TCP(story.Brokers(address)...), Topic: topic, Balancer: kafka.Murmur2Balancer{}, RequiredAcks: kafka.RequireAll,
			Compression: codecs[codec], BatchTimeout: 10 * time.Millisecond}
		var messages []kafka.Message
		for _, record := range story.Records("kafka-go", codec) {
			messages = append(messages, kafka.Message{Key: []byte(record.Key), Value: record.Value,
				Headers: []kafka.Header{{Key: "origin", Value: []byte(record.Origin)}}})
		}
		if err := errors.Join(writer.WriteMessages(context.Background(), messages...), writer.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (client) Read(address, topic, group string, count int) error {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: story.Brokers(address), GroupID: group, Topic: topic, StartOffset: kafka.FirstOffset})
	next := map[int]int64{} // by partition: after a rejoin, the record whose commit failed comes again
	for count > 0 {
		message, err := reader.FetchMessage(context.Background())
		if err != nil {
			return err
		}
		if message.Offset < next[message.Partition] {
			continue
		}
		next[message.Partition], count = message.Offset+1, count-1
		var headers []string
		for _, header := range message.Headers {
			headers = append(headers, fmt.Sprintf("%s:%s", header.Key, header.Value))
		}
		story.Show(message.Key, message.Value, headers...)
		if err := retry(func() error { return reader.CommitMessages(context.Background(), message) }); err != nil {
			return err
		}
	}
	return reader.Close()
}

// retry repeats a request while the coordinator moves, which kafka-go leaves to the application.
func retry(request func() error) (err error) {
	for range 30 {
		if err = request(); err == nil {
			break
		}
		time.Sleep(time.Second)
	}
	return err
}

// member is one of a consumer group.
type member struct {
	group      *kafka.ConsumerGroup
	partitions atomic.Int32 // that it has now
}

func join(address, topic, group string) (*member, error) {
	joined, err := kafka.NewConsumerGroup(kafka.ConsumerGroupConfig{ID: group, Brokers: story.Brokers(address), Topics: []string{topic}})
	if err != nil {
		return nil, err
	}
	m := &member{group: joined}
	go func() {
		for {
			generation, err := joined.Next(context.Background())
			if errors.Is(err, kafka.ErrGroupClosed) {
				return
			}
			if err != nil {
				continue // it joins again
			}
			m.partitions.Store(int32(len(generation.Assignments[topic])))
			generation.Start(func(ctx context.Context) {
				<-ctx.Done()
				m.partitions.Store(0)
			})
		}
	}()
	return m, nil
}

func (client) Share(address, topic, group string) error {
	first, err := join(address, topic, group)
	if err != nil {
		return err
	}
	if err := story.Until("the first has all", func() bool { return first.partitions.Load() == 4 }); err != nil {
		return err
	}
	second, err := join(address, topic, group)
	if err != nil {
		return err
	}
	if err := story.Until("both have half", func() bool { return first.partitions.Load() == 2 && second.partitions.Load() == 2 }); err != nil {
		return err
	}
	if err := first.group.Close(); err != nil {
		return err
	}
	if err := story.Until("the second has all", func() bool { return second.partitions.Load() == 4 }); err != nil {
		return err
	}
	return second.group.Close()
}

func (client) Admin(address, topic string) error {
	ctx, admin := context.Background(), &kafka.Client{Addr: kafka.TCP(story.Brokers(address)...), Timeout: story.Patience}
	created, err := admin.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{{Topic: topic, NumPartitions: 2, ReplicationFactor: 1,
		ConfigEntries: []kafka.ConfigEntry{{ConfigName: "retention.ms", ConfigValue: "3600000"}}}}})
	if err = errors.Join(err, created.Errors[topic]); err != nil {
		return err
	}
	grown, err := admin.CreatePartitions(ctx, &kafka.CreatePartitionsRequest{Topics: []kafka.TopicPartitionsConfig{{Name: topic, Count: 3}}})
	if err = errors.Join(err, grown.Errors[topic]); err != nil {
		return err
	}
	if _, err := admin.IncrementalAlterConfigs(ctx, &kafka.IncrementalAlterConfigsRequest{Resources: []kafka.IncrementalAlterConfigsRequestResource{{
		ResourceType: kafka.ResourceTypeTopic, ResourceName: topic,
		Configs: []kafka.IncrementalAlterConfigsRequestConfig{{Name: "retention.ms", Value: "7200000", ConfigOperation: kafka.ConfigOperationSet}}}}}); err != nil {
		return err
	}
	described, err := admin.DescribeConfigs(ctx, &kafka.DescribeConfigsRequest{Resources: []kafka.DescribeConfigRequestResource{{
		ResourceType: kafka.ResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"retention.ms"}}}})
	if err != nil || described.Resources[0].ConfigEntries[0].ConfigValue != "7200000" {
		return fmt.Errorf("DescribeConfigs: %v %v", described, err)
	}
	if _, err := admin.ListGroups(ctx, &kafka.ListGroupsRequest{}); err != nil {
		return err
	}
	deleted, err := admin.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{topic}})
	return errors.Join(err, deleted.Errors[topic])
}

// Transact asks as a program must that uses kafka-go's requests: it has no
// transactional producer.
func (client) Transact(address, _ string) error {
	ctx, admin := context.Background(), &kafka.Client{Addr: kafka.TCP(story.Brokers(address)...), Timeout: story.Patience}
	return retry(func() error {
		found, err := admin.FindCoordinator(ctx, &kafka.FindCoordinatorRequest{Key: "kafka-go", KeyType: kafka.CoordinatorKeyTypeTransaction})
		if err != nil {
			return err
		}
		if found.Error != nil {
			return found.Error
		}
		begun, err := admin.InitProducerID(ctx, &kafka.InitProducerIDRequest{TransactionalID: "kafka-go", TransactionTimeoutMs: 10000})
		if err != nil {
			return err
		}
		return begun.Error
	})
}

func (client) Follow(address, topic, group string) error {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: story.Brokers(address), GroupID: group, Topic: topic, CommitInterval: time.Second})
	for {
		if _, err := reader.ReadMessage(context.Background()); err != nil {
			log.Print(err) // the reader reconnects by itself
		}
	}
}

// Count writes without transactions or idempotence, which kafka-go lacks.
func (client) Count(address, topic, _ string) error {
	writer := &kafka.Writer{Addr: kafka.TCP(story.Brokers(address)...), Topic: topic, RequiredAcks: kafka.RequireAll, BatchSize: 1, MaxAttempts: 60}
	return story.Count(func(number int64) error {
		return writer.WriteMessages(context.Background(), kafka.Message{Value: fmt.Append(nil, number)})
	})
}

func main() { story.Tell(client{}) }
