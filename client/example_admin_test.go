package client_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"ringlog/client"
)

// This program lets a new group skip the first of three records, shows its lag, and deletes the topic.
func ExampleClient_ResetOffsets() {
	ctx := context.Background()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{os.Getenv("NATIVE_BROKER")}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if err := c.CreateTopic(ctx, "invoices", client.TopicConfig{Partitions: 1}); err != nil {
		log.Fatal(err)
	}
	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close(ctx)
	for _, value := range []string{"test", "first", "second"} {
		if _, err := producer.Produce(ctx, client.Record{Topic: "invoices", Value: []byte(value)}); err != nil {
			log.Fatal(err)
		}
	}

	reset := client.ResetConfig{Topics: []string{"invoices"}, To: client.AtOffset(1), CreateGroup: true}
	changes, err := c.ResetOffsets(ctx, "printers", reset)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(changes)
	group, err := c.DescribeGroup(ctx, "printers")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(group.State, group.Partitions)

	if err := c.DeleteTopic(ctx, "invoices"); err != nil {
		log.Fatal(err)
	}
	// Output:
	// [invoices-0: from -1 to 1]
	// Empty [invoices-0: committed 1, end 3, lag 2]
}
