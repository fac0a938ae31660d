package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"ringlog/client"
)

// This program rejects a job, finds it among the queue's dead jobs, and re-drives it.
func ExampleClient_Redrive() {
	ctx := context.Background()
	c, err := client.Dial(ctx, client.Config{Brokers: []string{os.Getenv("NATIVE_BROKER")}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if err := c.CreateTopic(ctx, "parcels", client.TopicConfig{Partitions: 1}); err != nil {
		log.Fatal(err)
	}
	producer, err := c.NewProducer(ctx, client.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close(ctx)
	if _, err := producer.Produce(ctx, client.Record{Topic: "parcels", Value: []byte("to Lisbon")}); err != nil {
		log.Fatal(err)
	}
	runOneJob := func(result error) {
		working, stop := context.WithCancel(ctx)
		defer stop()
		err := c.Work(working, client.WorkerConfig{Group: "couriers", Topics: []string{"parcels"}}, func(_ context.Context, job client.Job) error {
			fmt.Printf("attempt %d: %s\n", job.Attempt, job.Value)
			stop()
			return result
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	runOneJob(client.Reject(errors.New("no route")))

	var dead []client.DeadJob
	for job, err := range c.DeadJobs(ctx, "couriers") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(job)
		dead = append(dead, job)
	}
	outcomes, err := c.Redrive(ctx, "couriers", dead...)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(outcomes)
	runOneJob(nil)
	// Output:
	// attempt 1: to Lisbon
	// parcels-0 offset 0: rejected at attempt 1: "no route"
	// [redriven]
	// attempt 1: to Lisbon
}
