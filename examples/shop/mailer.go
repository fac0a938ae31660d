package main

import (
	"context"
	"net/mail"

	"ringlog/client"
)

// sendFunc emails the receipt of an order.
type sendFunc func(order, address string) error

// mailReceipts sends up to eight receipts at a time.
func mailReceipts(ctx context.Context, c *client.Client, send sendFunc) error {
	config := client.WorkerConfig{Group: "mailer", Topics: []string{"receipts"}, Concurrency: 8}
	return c.Work(ctx, config, func(_ context.Context, job client.Job) error {
		to, err := mail.ParseAddress(string(job.Value))
		if err != nil {
			return client.Reject(err) // a retry would not help
		}
		return send(string(job.Key), to.Address)
	})
}
