package main

import (
	"context"
	"log"

	"ringlog/client"
)

// bill charges each order, and then asks for a receipt to be sent.
func bill(ctx context.Context, c *client.Client, producer *client.Producer) error {
	consumer, err := c.NewConsumer(ctx, client.ConsumerConfig{Group: "billing", Topics: []string{"orders"}})
	if err != nil {
		return err
	}
	defer consumer.Close(ctx)
	for {
		orders, err := consumer.Poll(ctx) // also confirms the orders of the previous call
		if err != nil {
			return err
		}
		for _, order := range orders {
			log.Printf("charged %s", order.Key)
			receipt := client.Record{Topic: "receipts", Key: order.Key, Value: order.Value}
			if _, err := producer.Produce(ctx, receipt); err != nil {
				return err
			}
		}
	}
}
