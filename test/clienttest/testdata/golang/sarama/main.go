// Command sarama speaks to a broker as github.com/IBM/sarama does.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/IBM/sarama"

	"ringlog/test/clienttest/golang/story"
)

type client struct{}

func config() *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID = "sarama"
	config.Version = sarama.MaxVersion
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Net.MaxOpenRequests = 1
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	secure(config)
	return config
}

func (client) Write(address, topic string) error {
	codecs := map[string]sarama.CompressionCodec{"none": sarama.CompressionNone, "gzip": sarama.CompressionGZIP,
		"snappy": sarama.CompressionSnappy, "lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD}
	for _, codec := range story.Codecs {
		config := config()
		config.Producer.Compression = codecs[codec]
		producer, err := sarama.NewSyncProducer(story.Brokers(address), config)
		if err != nil {
			return err
		}
		var messages []*sarama.ProducerMessage
		for _, record := range story.Records("sarama", codec) {
			message := &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(record.Key),
				Headers: []sarama.RecordHeader{{Key: []byte("origin"), Value: []byte(record.Origin)}}}
			if record.Value != nil {
				message.Value = sarama.ByteEncoder(record.Value)
			}
			messages = append(messages, message)
		}
		if err := errors.Join(producer.SendMessages(messages), producer.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (client) Pipe(address, topic string) error {
	producer, err := sarama.NewSyncProducer(story.Brokers(address), config())
	if err != nil {
		return err
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var messages []*sarama.ProducerMessage
		for _, value := range strings.Fields(input.Text()) {
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
		}
		if err := producer.SendMessages(messages); err != nil {
			return err
		}
		fmt.Println("done")
	}
	return producer.Close()
}

// member is one of a consumer group.
type member struct {
	group      sarama.ConsumerGroup
	partitions atomic.Int32 // that it has now
	take       func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage)
	ended      chan error
	stop       context.CancelFunc
}

func join(address, topic, group string, take func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage)) (*member, error) {
	joined, err := sarama.NewConsumerGroup(story.Brokers(address), group, config())
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	m := &member{group: joined, take: take, ended: make(chan error, 1), stop: stop}
	go func() {
		for ctx.Err() == nil {
			if err := joined.Consume(ctx, []string{topic}, m); err != nil {
				m.ended <- err
				return
			}
		}
		m.ended <- joined.Close()
	}()
	return m, nil
}

func (m *member) leave() error {
	m.stop()
	return <-m.ended
}

func (m *member) Setup(session sarama.ConsumerGroupSession) error {
	partitions := 0
	for _, of := range session.Claims() {
		partitions += len(of)
	}
	m.partitions.Store(int32(partitions))
	return nil
}

func (m *member) Cleanup(sarama.ConsumerGroupSession) error {
	m.partitions.Store(0)
	return nil
}

func (m *member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case message, open := <-claim.Messages():
			if !open {
				return nil
			}
			m.take(session, message)
		case <-session.Context().Done():
			return nil
		}
	}
}

// Read takes the messages in the goroutines of their partitions: sarama gives up, for a
// while, a partition whose messages wait for more than 100 ms.
func (client) Read(address, topic, group string, count int) error {
	var printing sync.Mutex
	done := make(chan struct{})
	reader, err := join(address, topic, group, func(session sarama.ConsumerGroupSession, message *sarama.ConsumerMessage) {
		printing.Lock()
		defer printing.Unlock()
		if count == 0 {
			return
		}
		var headers []string
		for _, header := range message.Headers {
			headers = append(headers, fmt.Sprintf("%s:%s", header.Key, header.Value))
		}
		story.Show(message.Key, message.Value, headers...)
		session.MarkMessage(message, "")
		if count--; count == 0 {
			session.Commit()
			close(done)
		}
	})
	if err != nil {
		return err
	}
	<-done
	return reader.leave()
}

func (client) Share(address, topic, group string) error {
	ignore := func(sarama.ConsumerGroupSession, *sarama.ConsumerMessage) {}
	first, err := join(address, topic, group, ignore)
	if err != nil {
		return err
	}
	if err := story.Until("the first has all", func() bool { return first.partitions.Load() == 4 }); err != nil {
		return err
	}
	second, err := join(address, topic, group, ignore)
	if err != nil {
		return err
	}
	if err := story.Until("both have half", func() bool { return first.partitions.Load() == 2 && second.partitions.Load() == 2 }); err != nil {
		return err
	}
	if err := first.leave(); err != nil {
		return err
	}
	if err := story.Until("the second has all", func() bool { return second.partitions.Load() == 4 }); err != nil {
		return err
	}
	return second.leave()
}

func (client) Admin(address, topic string) error {
	admin, err := sarama.NewClusterAdmin(story.Brokers(address), config())
	if err != nil {
		return err
	}
	defer admin.Close()
	hour, twoHours := "3600000", "7200000"
	if err := admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 1, ConfigEntries: map[string]*string{"retention.ms": &hour}}, false); err != nil {
		return err
	}
	if err := admin.CreatePartitions(topic, 3, nil, false); err != nil {
		return err
	}
	if described, err := admin.DescribeTopics([]string{topic}); err != nil || len(described[0].Partitions) != 3 {
		return fmt.Errorf("DescribeTopics: %v %v", described, err)
	}
	if err := admin.IncrementalAlterConfig(sarama.TopicResource, topic,
		map[string]sarama.IncrementalAlterConfigsEntry{"retention.ms": {Operation: sarama.IncrementalAlterConfigsOperationSet, Value: &twoHours}}, false); err != nil {
		return err
	}
	entries, err := admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: []string{"retention.ms"}})
	if err != nil || len(entries) != 1 || entries[0].Value != twoHours {
		return fmt.Errorf("DescribeConfig: %v %v", entries, err)
	}
	if _, err := admin.ListConsumerGroups(); err != nil {
		return err
	}
	if brokers, _, err := admin.DescribeCluster(); err != nil || fmt.Sprint(len(brokers)) != cmp.Or(os.Getenv("BROKER_COUNT"), "1") {
		return fmt.Errorf("DescribeCluster: %v %v", brokers, err)
	}
	if err := admin.DeleteRecords(topic, map[int32]int64{0: 0}); err != nil {
		return err
	}
	return admin.DeleteTopic(topic)
}

func (client) Transact(address, topic string) error {
	config := config()
	config.Producer.Transaction.ID = "sarama"
	producer, err := sarama.NewSyncProducer(story.Brokers(address), config)
	if err != nil {
		return err
	}
	defer producer.Close()
	send := func(value sarama.StringEncoder) error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder("key"), Value: value})
		return err
	}
	offsets := map[string][]*sarama.PartitionOffsetMetadata{topic: {{Offset: 1}}}
	return errors.Join(producer.BeginTxn(), send("aborted"), producer.AbortTxn(),
		producer.BeginTxn(), send("committed"), producer.AddOffsetsToTxn(offsets, topic), producer.CommitTxn())
}

func (client) Follow(address, topic, group string) error {
	reader, err := join(address, topic, group, func(session sarama.ConsumerGroupSession, message *sarama.ConsumerMessage) {
		session.MarkMessage(message, "")
		session.Commit()
	})
	if err != nil {
		return err
	}
	return <-reader.ended
}

func (client) Count(address, topic, group string) error {
	config := config()
	config.Producer.Transaction.ID = group
	producer, err := sarama.NewSyncProducer(story.Brokers(address), config)
	if err != nil {
		return err
	}
	defer producer.Close()
	return story.Count(func(number int64) error {
		if err := producer.BeginTxn(); err != nil {
			return err
		}
		if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(fmt.Sprint(number))}); err != nil {
			return err
		}
		return errors.Join(producer.AddOffsetsToTxn(map[string][]*sarama.PartitionOffsetMetadata{topic: {{Offset: number}}}, group), producer.CommitTxn())
	})
}

func main() { story.Tell(client{}) }
