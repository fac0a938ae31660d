// Package demo holds the setup of the examples that need no database.
package demo

import (
	"context"
	"errors"
	"flag"
	"log"
	"strings"

	"ringlog/client"
)

// Main parses the flags, connects and calls run.
func Main(run func(context.Context, *client.Client) error) { MainWith(client.Config{}, run) }

// MainWith is Main with further settings.
func MainWith(config client.Config, run func(context.Context, *client.Client) error) {
	addresses := flag.String("native-addr", "127.0.0.1:9192", "native addresses of brokers, separated by commas")
	flag.Parse()
	ctx := context.Background()
	config.Brokers = strings.Split(*addresses, ",")
	c, err := client.Dial(ctx, config)
	if err == nil {
		err = run(ctx, c)
		c.Close()
	}
	if err != nil {
		log.Fatal(err)
	}
}

// Open creates a topic if it is missing, and returns a producer and a consumer of its new records.
func Open(ctx context.Context, c *client.Client, topic string, partitions int32) (*client.Producer, *client.Consumer, error) {
	if err := c.CreateTopic(ctx, topic, client.TopicConfig{Partitions: partitions}); err != nil && !errors.Is(err, client.ErrTopicExists) {
		return nil, nil, err
	}
	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	if err != nil {
		return nil, nil, err
	}
	consumer, err := c.NewConsumer(ctx, client.ConsumerConfig{Topics: []string{topic}, Start: client.Latest()})
	if err != nil {
		return nil, nil, errors.Join(err, producer.Close(ctx))
	}
	return producer, consumer, nil
}
