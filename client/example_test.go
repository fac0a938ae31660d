package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"ringlog/client"
)

// Run a broker with `ringlog serve --native-addr 127.0.0.1:9192` and set NATIVE_BROKER to that address.
func Example() {
	ctx := context.Background()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{os.Getenv("NATIVE_BROKER")}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if err := c.CreateTopic(ctx, "orders", client.TopicConfig{Partitions: 3}); err != nil && !errors.Is(err, client.ErrTopicExists) {
		log.Fatal(err)
	}

	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close(ctx) // after ProduceAsync, check its error
	result, err := producer.Produce(ctx, client.Record{Topic: "orders", Key: []byte("order-1"), Value: []byte("paid")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored at offset", result.Offset)

	consumer, err := c.NewConsumer(ctx, client.ConsumerConfig{Topics: []string{"orders"}, Group: "billing"})
	if err != nil {
		log.Fatal(err)
	}
	defer consumer.Close(context.Background())
	records, err := consumer.Poll(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, r := range records {
		fmt.Printf("%s: %s\n", r.Key, r.Value)
	}
	// In a loop, the next Poll would confirm these records.
	if err := consumer.Commit(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// stored at offset 0
	// order-1: paid
}

func ExampleProducer_ProduceAsync() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{os.Getenv("NATIVE_BROKER")}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	producer, err := c.NewProducer(ctx, client.ProducerConfig{Compression: "zstd", AutoCreateTopics: true})
	if err != nil {
		log.Fatal(err)
	}

	done := func(result client.Result, err error) { fmt.Println(result.Offset, err) }
	for _, page := range []string{"/", "/cart"} {
		if err = producer.ProduceAsync(ctx, client.Record{Topic: "clicks", Value: []byte(page)}, done); err != nil {
			break // exiting here would lose the buffered records
		}
	}
	// Close stores what is buffered and waits for the callbacks, also after a signal.
	if err := errors.Join(err, producer.Close(ctx)); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 0 <nil>
	// 1 <nil>
}

// copyExactlyOnce copies a topic to the topic "out" until ctx ends or a record is rejected.
func copyExactlyOnce(ctx context.Context, c *client.Client, topic string) error {
	consumer, err := c.NewConsumer(ctx, client.ConsumerConfig{Topics: []string{topic}, Group: "copier", ManualCommit: true})
	if err != nil {
		return err
	}
	defer consumer.Close(ctx)
	// Each instance of the program needs an ID of its own.
	producer, err := c.NewProducer(ctx, client.ProducerConfig{TransactionalID: "copier-1"})
	if err != nil {
		return err
	}
	defer producer.Close(ctx) // aborts an open transaction
	for {
		records, err := consumer.Poll(ctx)
		if err != nil {
			return err
		}
		for i := 0; err == nil && i < len(records); i++ {
			r := records[i] // keeps its key, headers and timestamp
			r.Topic = "out"
			err = producer.ProduceAsync(ctx, r, nil)
		}
		if err == nil {
			err = producer.CommitTransaction(ctx, consumer)
		}
		if err == nil {
			continue
		}
		aborted := producer.AbortTransaction(ctx, consumer) // rewinds the consumer
		if errors.Is(aborted, client.ErrAlreadyCommitted) {
			continue
		}
		// A rebalance, a timeout or lost output is worth another attempt. A rejected record would fail again, and a replaced producer cannot abort.
		temporary := errors.Is(err, client.ErrFenced) || errors.Is(err, client.ErrTimeout) ||
			errors.Is(err, client.ErrProducerFenced) || errors.Is(err, client.ErrTransactionState)
		if aborted != nil || !temporary {
			return errors.Join(err, aborted)
		}
		log.Print("repeating the transaction: ", err)
	}
}

func ExampleProducer_CommitTransaction() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{os.Getenv("NATIVE_BROKER")}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if err := copyExactlyOnce(ctx, c, "orders"); ctx.Err() == nil {
		log.Fatal(err)
	}
}
