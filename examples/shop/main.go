// Command shop takes orders over HTTP, bills them in a consumer group, and mails receipts from a queue.
package main

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"ringlog/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := net.Listen("tcp", "127.0.0.1:8080")
	if err != nil {
		log.Fatal(err)
	}
	send := func(order, address string) error {
		log.Printf("mailed the receipt of %s to %s", order, address)
		return nil
	}
	if err := run(ctx, []string{"127.0.0.1:9192"}, listener, send); ctx.Err() == nil {
		log.Fatal(err)
	}
}

// run serves until ctx ends or one of the three parts fails, and returns the cause.
func run(ctx context.Context, brokers []string, listener net.Listener, send sendFunc) error {
	defer listener.Close()
	c, err := client.Dial(ctx, client.Config{Brokers: brokers})
	if err != nil {
		return err
	}
	defer c.Close()
	for _, topic := range []string{"orders", "receipts"} {
		err := c.CreateTopic(ctx, topic, client.TopicConfig{Partitions: 3})
		if err != nil && !errors.Is(err, client.ErrTopicExists) {
			return err
		}
	}
	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	if err != nil {
		return err
	}

	ctx, stop := context.WithCancelCause(ctx)
	api := http.Server{Handler: orderAPI(producer)}
	var parts sync.WaitGroup
	parts.Go(func() { stop(api.Serve(listener)) })
	parts.Go(func() { stop(bill(ctx, c, producer)) })
	parts.Go(func() { stop(mailReceipts(ctx, c, send)) })
	<-ctx.Done()
	api.Close()
	parts.Wait()
	return errors.Join(context.Cause(ctx), producer.Close(ctx))
}
