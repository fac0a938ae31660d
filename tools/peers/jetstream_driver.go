package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"ringlog/perf/lab"
)

// jetStreamDriver maps each partition to a file-backed stream. It publishes
// asynchronously, with as many records in flight as the Kafka drivers have.
type jetStreamDriver struct{ retention jetstream.RetentionPolicy }

func connectJetStream(job *lab.Job) (jetstream.JetStream, error) {
	connection, err := nats.Connect(strings.Join(job.Brokers, ","))
	if err != nil {
		return nil, err
	}
	return jetstream.New(connection, jetstream.WithPublishAsyncMaxPending(2*job.Window()), jetstream.WithPublishAsyncTimeout(time.Minute))
}

// streamNames are also the streams' subjects.
func streamNames(job *lab.Job) (names []string) {
	for partition := range job.Partitions {
		names = append(names, fmt.Sprint(job.Topic, "-", partition))
	}
	return names
}

func eachStream(ctx context.Context, job *lab.Job, call func(context.Context, jetstream.JetStream, string) error) error {
	client, err := connectJetStream(job)
	if err != nil {
		return err
	}
	defer client.Conn().Close()
	for _, name := range streamNames(job) {
		ctx, cancel := context.WithTimeout(ctx, 15*time.Second) // a cluster without a leader does not respond
		err := call(ctx, client, name)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (d jetStreamDriver) CreateTopic(ctx context.Context, job lab.Job) error {
	return eachStream(ctx, &job, func(ctx context.Context, client jetstream.JetStream, name string) error {
		_, err := client.CreateStream(ctx, jetstream.StreamConfig{Name: name, Storage: jetstream.FileStorage, Retention: d.retention, Replicas: job.Replicas, MaxBytes: job.PartitionRetention()})
		return err
	})
}

func (jetStreamDriver) DeleteTopic(ctx context.Context, job lab.Job) error {
	return eachStream(ctx, &job, func(ctx context.Context, client jetstream.JetStream, name string) error {
		return client.DeleteStream(ctx, name)
	})
}

func (jetStreamDriver) DeletedRecords(ctx context.Context, job lab.Job) (deleted int64, err error) {
	err = eachStream(ctx, &job, func(ctx context.Context, client jetstream.JetStream, name string) error {
		stream, err := client.Stream(ctx, name)
		if err == nil {
			state := stream.CachedInfo().State
			deleted += int64(state.LastSeq - state.Msgs)
		}
		return err
	})
	return deleted, err
}

func (jetStreamDriver) Produce(ctx context.Context, job lab.Job) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var senders []lab.Sender
	for index := range job.Producers {
		client, err := connectJetStream(&job)
		if err != nil {
			return err
		}
		defer client.Conn().Close()
		p := &publisher{client: client, subjects: streamNames(&job), batch: max(1, job.Window()/job.Depth)}
		p.sent = index * job.Partitions / job.Producers * p.batch
		for range p.subjects {
			queue := make(chan publication, job.Window())
			p.pending = append(p.pending, queue)
			go acknowledge(ctx, queue)
		}
		senders = append(senders, p.send)
	}
	return job.Generate(ctx, senders)
}

// publisher chooses a stream by key, or else moves on after each batch's worth of records.
type publisher struct {
	client      jetstream.JetStream
	subjects    []string
	pending     []chan publication // per stream, which acknowledges in order
	sent, batch int
}

type publication struct {
	jetstream.PubAckFuture
	done func(error)
}

func (p *publisher) send(key, value []byte, done func(error)) {
	stream := p.sent / p.batch % len(p.subjects)
	if p.sent++; key != nil {
		stream = int(crc32.ChecksumIEEE(key) % uint32(len(p.subjects)))
	}
	future, err := p.client.PublishAsync(p.subjects[stream], value)
	if err != nil {
		done(err)
		return
	}
	p.pending[stream] <- publication{future, done}
}

func acknowledge(ctx context.Context, queue <-chan publication) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-queue:
			select {
			case <-p.Ok():
				p.done(nil)
			case err := <-p.Err():
				p.done(err)
			case <-ctx.Done():
			}
		}
	}
}

func (jetStreamDriver) Consume(ctx context.Context, job lab.Job) error {
	group, ctx := errgroup.WithContext(ctx)
	var clients []jetstream.JetStream
	for range min(job.Consumers, job.Partitions) {
		client, err := connectJetStream(&job)
		if err != nil {
			return err
		}
		defer client.Conn().Close()
		clients = append(clients, client)
	}
	for i, name := range streamNames(&job) {
		stream, err := clients[i%len(clients)].Stream(ctx, name)
		if err != nil {
			return err
		}
		end := stream.CachedInfo().State.LastSeq
		group.Go(func() (err error) {
			for err == nil {
				err = readStream(ctx, &job, stream, end)
			}
			return err
		})
	}
	job.Started(0)
	return group.Wait()
}

// readStream reads what follows sequence number end or, for a scan, what leads up to it.
func readStream(ctx context.Context, job *lab.Job, stream jetstream.Stream, end uint64) error {
	next := end + 1
	if job.Scan {
		next = 1
	}
	consumer, err := stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: next})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages(jetstream.PullMaxBytes(4 << 20))
	if err != nil {
		return err
	}
	defer messages.Stop()
	defer context.AfterFunc(ctx, messages.Stop)()
	for ; ; next++ {
		message, err := messages.Next()
		if err != nil {
			return errors.Join(err, ctx.Err())
		}
		if job.Received(message.Data(), time.Now()); next == end {
			return nil
		}
	}
}
