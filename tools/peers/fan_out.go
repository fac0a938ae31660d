package main

// A run of a fan-out row has one publisher and the workload's consumers as subscribers, each with a connection of its
// own. The publisher sends bursts, and stays at most the workload's depth of messages ahead of the slowest subscriber,
// so that all of them get new messages and none reads a backlog. Each subscriber compares each message with the one that
// is due. The warm-up and the measured period both end when everything has been delivered, which makes the count exact.

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"ringlog/perf"
	"ringlog/perf/lab"
)

const (
	burstsInFlight = 4
	// fanOutGrace is how long a run may exceed its length. A lost last message shows only in this way.
	fanOutGrace = time.Minute
	// sequenceDigits start each message.
	sequenceDigits = 12
	// deliveryCostMetric is the server's CPU time.
	deliveryCostMetric = "CPU µs/delivery"
)

// fanOutEndpoint is what a client of a run needs. fail ends the run, and may be called from any goroutine.
type fanOutEndpoint struct {
	address string
	job     *lab.Job
	fail    func(error)
}

// fanOutSystem connects the clients of one system.
type fanOutSystem struct {
	// subscribe calls deliver for one message at a time, from the topic's first on.
	subscribe func(ctx context.Context, e fanOutEndpoint, deliver func(message []byte)) (disconnect func(), err error)
	// publisher's publish does not wait for acknowledgements.
	publisher func(ctx context.Context, e fanOutEndpoint) (publish func(messages [][]byte) error, disconnect func(), err error)
}

// runFanOut is lab.Run for subscribers. Its records are the deliveries.
func (e *experiment) runFanOut(ctx context.Context, s system, w lab.Workload) (lab.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, w.WarmUp.Duration+w.Duration.Duration+fanOutGrace)
	defer cancel()
	result := lab.Result{Label: s.name, Workload: w, Congestion: perf.CurrentEnvironment().Congestion, Started: time.Now()}
	result.Workload.Protocol, result.Workload.Producers, result.Workload.Scanners = "subscription", 0, w.Consumers

	c, clients := e.clusters[s.server], lineFanOut
	if s.isJetStream() {
		clients = jetStreamFanOut
	}
	err := lab.WithTopic(ctx, w, c.targetFor(s), func(job lab.Job) (err error) {
		machine := perf.StartCPUMeter(0)
		result.Sample, err = fanOutOnce(ctx, clients, c.address(0), &job)
		result.Notes = machine.Stop().Warnings()
		return err
	})
	if err == nil {
		cost := result.BrokerTotal().CPUSeconds * 1e6 / float64(result.Scan.Records)
		e.observed = map[string]float64{deliveryCostMetric: cost}
		log.Printf("  %s: %.2f %s", s.name, cost, deliveryCostMetric)
	}
	return result, err
}

// fanOutOnce connects the clients, warms them up and measures.
func fanOutOnce(ctx context.Context, clients fanOutSystem, address string, job *lab.Job) (sample lab.Sample, err error) {
	if job.Depth < burstsInFlight || job.RecordBytes < sequenceDigits || job.Consumers < 1 || job.Partitions != 1 {
		return sample, fmt.Errorf("fan-out needs one partition, a consumer, a depth of %d and records of %d bytes", burstsInFlight, sequenceDigits)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	endpoint := fanOutEndpoint{address, job, fail}
	f := &fanOut{job: job, burst: int64(job.Depth / burstsInFlight), delivered: make(chan struct{}, burstsInFlight)}
	for range job.Consumers {
		disconnect, err := clients.subscribe(ctx, endpoint, f.newSubscriber(fail))
		if err != nil {
			return sample, fmt.Errorf("subscribe: %w", err)
		}
		defer disconnect()
	}
	publish, disconnect, err := clients.publisher(ctx, endpoint)
	if err != nil {
		return sample, fmt.Errorf("connect the publisher: %w", err)
	}
	defer disconnect()
	if err := f.publishFor(ctx, job.WarmUp.Duration, publish); err != nil {
		return sample, err
	}

	before, began, usage := f.published, time.Now(), lab.WatchProcesses(job.PIDs)
	if err := f.publishFor(ctx, job.Duration.Duration, publish); err != nil {
		return sample, err
	}
	period, deliveries := time.Since(began), (f.published-before)*int64(job.Consumers)
	return lab.Sample{Seconds: period.Seconds(), Scan: jobFlow(deliveries, job.RecordBytes, period), Brokers: usage()}, nil
}

// fanOut is the progress of a run.
type fanOut struct {
	job *lab.Job
	// burst and published are numbers of messages.
	burst, published int64
	// finished counts the subscribers that have all of a burst, for each burst in flight. The last one signals delivered.
	finished  [burstsInFlight]atomic.Int64
	delivered chan struct{}
}

// newMessage returns a message for numberMessage.
func (f *fanOut) newMessage() []byte { return bytes.Repeat([]byte{'x'}, f.job.RecordBytes) }

func numberMessage(message []byte, sequence int64) {
	for i := sequenceDigits - 1; i >= 0; i-- {
		message[i] = '0' + byte(sequence%10)
		sequence /= 10
	}
}

// newSubscriber returns the function that checks and counts the messages of one subscriber.
func (f *fanOut) newSubscriber(fail func(error)) func(message []byte) {
	due, received := f.newMessage(), int64(0)
	return func(message []byte) {
		numberMessage(due, received)
		if !bytes.Equal(message, due) {
			fail(fmt.Errorf("a subscriber got %.200q in place of message %d", message, received))
			return
		}
		received++
		if received%f.burst != 0 {
			return
		}
		if finished := &f.finished[received/f.burst%burstsInFlight]; finished.Add(1) == int64(f.job.Consumers) {
			finished.Store(0)
			f.delivered <- struct{}{}
		}
	}
}

// publishFor sends at least one burst, and returns when all subscribers have all messages.
func (f *fanOut) publishFor(ctx context.Context, length time.Duration, publish func([][]byte) error) error {
	deadline := time.Now().Add(length)
	for inFlight, sending := 0, true; sending || inFlight > 0; {
		if sending && inFlight < burstsInFlight {
			if err := publish(f.nextBurst()); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
			inFlight++
		} else {
			select {
			case <-f.delivered:
				inFlight--
			case <-ctx.Done():
				return fmt.Errorf("deliver %d messages: %w", f.published, context.Cause(ctx))
			}
		}
		sending = time.Now().Before(deadline)
	}
	return context.Cause(ctx)
}

func (f *fanOut) nextBurst() [][]byte {
	messages := make([][]byte, f.burst)
	for i := range messages {
		messages[i] = f.newMessage()
		numberMessage(messages[i], f.published)
		f.published++
	}
	return messages
}
