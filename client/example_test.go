package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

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
	if err := c.CreateTopic(ctx, "orders", client.TopicConfig{Partitions: 3}); err != nil {
		log.Fatal(err)
	}

	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close(ctx)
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
	ctx := context.Background()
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
		if err := producer.ProduceAsync(ctx, client.Record{Topic: "clicks", Value: []byte(page)}, done); err != nil {
			log.Fatal(err)
		}
	}
	if err := producer.Close(ctx); err != nil { // waits for the callbacks
		log.Fatal(err)
	}
	// Output:
	// 0 <nil>
	// 1 <nil>
}
