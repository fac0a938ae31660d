package client_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

const copiedRecords = 3

// copier is a program that copies f.topic to out, one record per Poll.
type copier struct {
	*fixture
	address, out string
	elsewhere    string // a second output topic, once it exists
	consumer     *client.Consumer
	producer     *client.Producer
	spare        *client.Producer
	polled       []client.Record
	dropped      *client.Consumer
	neighbor     *client.Consumer // of another group
	closeClient  func()
}

func (c *copier) newProducer(suffix string) *client.Producer {
	return c.fixture.producer(client.ProducerConfig{TransactionalID: c.topic + suffix})
}

func (c *copier) inOtherClient(suffix string) *client.Producer {
	other := newFixture(c.TB, c.kafka, quietConfig(c.address), client.TopicConfig{Partitions: 1})
	return other.producer(client.ProducerConfig{TransactionalID: c.topic + suffix})
}

func (c *copier) newConsumer() *client.Consumer {
	return c.fixture.consumer(client.ConsumerConfig{Group: c.topic, ManualCommit: true, MaxPollRecords: 1})
}

func (c *copier) write(p *client.Producer, r client.Record) {
	r.Topic = c.out
	_, err := p.Produce(c.ctx, r)
	c.check(err)
}

// writeElsewhere writes a record that is not part of the copy.
func (c *copier) writeElsewhere(p *client.Producer) {
	if c.elsewhere == "" {
		c.elsewhere = c.topic + "-elsewhere"
		c.check(c.CreateTopic(c.ctx, c.elsewhere, client.TopicConfig{Partitions: 1}))
	}
	_, err := p.Produce(c.ctx, client.Record{Topic: c.elsewhere})
	c.check(err)
}

func (c *copier) step(step string) {
	at := client.TopicPartition{Topic: c.topic}
	switch step {
	case "poll":
		c.polled = append(c.polled, c.read(c.consumer, 1)...)
	case "send":
		c.write(c.producer, c.polled[len(c.polled)-1])
	case "send-rejected":
		c.wantErr(c.producer.ProduceAsync(c.ctx, client.Record{Topic: c.out + "-missing"}, nil), client.ErrUnknownTopic)
	case "send-all":
		for _, r := range c.polled {
			c.write(c.producer, r)
		}
	case "send-first":
		c.write(c.producer, c.polled[0])
	case "send-elsewhere":
		c.writeElsewhere(c.producer)
	case "send-reversed":
		for _, r := range slices.Backward(c.polled) {
			c.write(c.producer, r)
		}
	case "new-consumer":
		c.check(c.consumer.Close(c.ctx))
		c.consumer = c.newConsumer()
	case "close-consumer":
		c.check(c.consumer.Close(c.ctx))
	case "open-consumer":
		c.consumer = c.newConsumer()
	case "consumer-in-other-client":
		other := newFixture(c.TB, c.kafka, quietConfig(c.address), client.TopicConfig{Partitions: 1})
		other.topic = c.topic
		c.consumer = other.consumer(client.ConsumerConfig{Group: c.topic, ManualCommit: true, MaxPollRecords: 1})
		c.closeClient = other.Client.Close
	case "close-client":
		c.closeClient()
	case "drop-consumer":
		c.dropped, c.consumer = c.consumer, c.newConsumer()
	case "close-dropped":
		c.check(c.dropped.Close(c.ctx))
	case "commit-both":
		c.check(c.producer.CommitTransaction(c.ctx, c.consumer, c.dropped))
	case "neighbor-poll":
		if c.neighbor == nil {
			c.neighbor = c.fixture.consumer(client.ConsumerConfig{Group: c.topic + "-neighbor", ManualCommit: true, MaxPollRecords: 1})
		}
		c.read(c.neighbor, 1)
	case "neighbor-commit":
		c.check(c.producer.CommitTransaction(c.ctx, c.neighbor))
	case "neighbor-rewind":
		c.check(c.producer.AbortTransaction(c.ctx, c.neighbor))
	case "pool": // both consumers get to know both producers
		for _, p := range []*client.Producer{c.producer, c.spare} {
			c.step("neighbor-poll")
			c.check(p.AbortTransaction(c.ctx, c.consumer, c.neighbor))
		}
	case "neighbor-close":
		c.check(c.neighbor.Close(c.ctx))
	case "commit-neighbor-fails":
		c.wantErr(c.producer.CommitTransaction(c.ctx, c.neighbor), client.ErrTransactionState)
	case "commit-output-fails":
		c.wantErr(c.producer.CommitTransaction(c.ctx), client.ErrTransactionState)
	case "commit":
		c.check(c.producer.CommitTransaction(c.ctx, c.consumer))
		c.polled = nil
	case "commit-fails":
		c.wantErr(c.producer.CommitTransaction(c.ctx, c.consumer), client.ErrTransactionState)
	case "commit-repeats":
		c.wantErr(c.producer.CommitTransaction(c.ctx, c.consumer), client.ErrInvalidRequest)
	case "commit-output-repeats":
		c.wantErr(c.producer.CommitTransaction(c.ctx), client.ErrInvalidRequest)
	case "commit-loses-topic":
		err := c.producer.CommitTransaction(c.ctx, c.consumer)
		c.wantErr(err, client.ErrTransactionState)
		c.wantErr(err, client.ErrUnknownTopic)
	case "delete-output":
		c.check(c.DeleteTopic(c.ctx, c.out))
	case "create-output":
		c.check(c.CreateTopic(c.ctx, c.out, client.TopicConfig{Partitions: 1}))
	case "delete-elsewhere":
		c.check(c.DeleteTopic(c.ctx, c.elsewhere))
	case "commit-output":
		c.check(c.producer.CommitTransaction(c.ctx))
	case "abort":
		c.check(c.producer.AbortTransaction(c.ctx))
	case "rewind":
		c.check(c.producer.AbortTransaction(c.ctx, c.consumer))
		c.polled = nil
	case "close":
		c.check(c.producer.Close(c.ctx))
	case "same-id":
		c.producer = c.newProducer("")
	case "other-id":
		c.producer = c.newProducer("-other")
	case "swap":
		c.producer, c.spare = c.spare, c.producer
	case "other-client":
		c.producer = c.inOtherClient("")
	case "other-client-and-id":
		c.producer = c.inOtherClient("-other")
	case "spare-in-other-client":
		c.spare = c.inOtherClient("-spare")
	case "unrelated-write-elsewhere":
		c.writeElsewhere(c.spare)
	case "unrelated-write":
		c.write(c.spare, c.numbered(99))
	case "unrelated-abort":
		c.check(c.spare.AbortTransaction(c.ctx))
	case "plain-commit":
		c.check(c.consumer.Commit(c.ctx))
	case "plain-commit-rejected":
		c.wantErr(c.commitAt(c.ctx, c.consumer, 1000), client.ErrOffsetOutOfRange)
	case "plain-commit-fails":
		c.wantErr(c.consumer.Commit(c.ctx), client.ErrTransactionState)
	case "commit-offsets-fails":
		offsets := map[client.TopicPartition]int64{at: copiedRecords}
		c.wantErr(c.consumer.CommitOffsets(c.ctx, offsets), client.ErrTransactionState)
	case "seek-2":
		c.check(c.consumer.Seek(c.ctx, at, client.AtOffset(2)))
	case "seek-1":
		c.check(c.consumer.Seek(c.ctx, at, client.AtOffset(1)))
	case "rewind-and-resend":
		c.check(c.producer.AbortTransaction(c.ctx, c.consumer))
		c.step("send-all")
	case "send-closed":
		c.wantErr(c.producer.ProduceAsync(c.ctx, client.Record{Topic: c.out}, nil), client.ErrClosed)
	case "seek-past-end":
		c.check(c.consumer.Seek(c.ctx, at, client.AtOffset(1000)))
		c.wantErr(c.producer.CommitTransaction(c.ctx, c.consumer), client.ErrOffsetOutOfRange)
	case "give-up-commit":
		ended, cancel := context.WithCancel(c.ctx)
		cancel()
		c.wantErr(c.producer.CommitTransaction(ended), context.Canceled)
	case "send-too-late":
		r := c.polled[len(c.polled)-1]
		r.Topic = c.out
		c.wantErr(c.producer.ProduceAsync(c.ctx, r, nil), client.ErrTransactionState)
	case "seek-0":
		c.check(c.consumer.Seek(c.ctx, at, client.AtOffset(0)))
	case "assigned":
		c.step("poll")
		c.step("rewind")
	default:
		c.Fatalf("unknown step %q", step)
	}
}

// finish copies the rest, and checks that the output has each record once.
func (c *copier) finish() {
	for {
		offsets, err := c.CommittedOffsets(c.ctx, c.topic, c.topic)
		c.check(err)
		if offsets[0] == copiedRecords {
			break
		}
		for _, step := range []string{"poll", "send", "commit"} {
			c.step(step)
		}
	}
	c.write(c.fixture.producer(client.ProducerConfig{}), c.numbered(copiedRecords))
	out, err := c.NewConsumer(c.ctx, client.ConsumerConfig{Topics: []string{c.out}})
	c.check(err)
	var all []client.Record
	for len(all) == 0 || string(all[len(all)-1].Key) != string(c.numbered(copiedRecords).Key) {
		all = append(all, c.read(out, 1)...)
	}
	c.wantNumbers(all, 0, copiedRecords+1)
}

func quietConfig(address string) client.Config {
	return client.Config{Brokers: []string{address}, Logger: slog.New(slog.DiscardHandler)}
}

func newCopier(t *testing.T, kafka, address string) *copier {
	f := newFixture(t, kafka, quietConfig(address), client.TopicConfig{Partitions: 1})
	c := &copier{fixture: f, address: address, out: f.topic + "-out"}
	f.check(f.CreateTopic(f.ctx, c.out, client.TopicConfig{Partitions: 1}))
	f.sendTo(client.TopicPartition{Topic: f.topic}, 0, copiedRecords)
	c.producer, c.spare = c.newProducer(""), c.newProducer("-spare")
	c.consumer = c.newConsumer()
	return c
}

// The programs run side by side, which must not disturb them.
func TestInputOfAbortedOutputIsNotCommitted(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	var running sync.WaitGroup
	defer running.Wait()
	start := func(name string, run func(*copier)) {
		running.Go(func() { t.Run(name, func(t *testing.T) { run(newCopier(t, broker.Address, address)) }) })
	}
	for _, program := range []string{
		// Mistakes.
		"poll send close same-id poll send commit-fails rewind",
		"poll send close poll other-id send commit-fails rewind",
		"poll send close same-id commit-fails rewind",
		"poll send same-id poll send commit-fails rewind",
		"give-up-commit poll send-too-late commit-output poll send commit-fails rewind",
		"give-up-commit poll send-too-late commit-output commit-fails rewind",
		"poll seek-past-end rewind",
		"poll send-rejected abort commit-fails rewind",
		"poll send-rejected close same-id commit-fails rewind",
		"poll send send-rejected abort send commit-fails rewind",
		"assigned poll send-rejected close plain-commit-fails same-id rewind",
		"assigned poll close send-closed same-id poll send commit-fails rewind",
		"poll send rewind-and-resend commit-fails rewind",
		"poll send-rejected same-id poll send commit-fails rewind",
		"poll send-rejected other-id poll send commit-fails rewind same-id",
		"poll send other-client poll send commit-fails rewind",
		"poll send other-id poll send commit-fails rewind same-id",
		"poll send abort swap poll send commit-fails rewind",
		"poll send abort poll send abort send commit-fails rewind",
		"poll send poll abort send commit-fails rewind",
		"poll send abort poll send-all commit-fails rewind",
		"poll send abort commit-fails commit-output poll send commit-fails rewind",
		"poll send abort poll send commit-fails abort send commit-fails rewind",
		"assigned poll send swap send commit-fails rewind swap abort",
		"assigned poll send plain-commit-fails abort plain-commit-fails commit-offsets-fails rewind commit-offsets-fails",
		"assigned poll send close same-id poll plain-commit-fails rewind",
		"assigned seek-1 poll seek-0 poll send rewind",
		"poll poll send-first abort send commit-fails rewind",
		"poll poll send-all abort send-first send-first commit-fails rewind",
		"spare-in-other-client assigned poll send abort send-elsewhere commit-output plain-commit-fails rewind",
		"poll send commit new-consumer poll send close other-id poll send commit-fails rewind",
		"other-client poll send close other-client-and-id poll send commit-fails rewind",
		"spare-in-other-client poll send abort send-elsewhere commit-fails rewind",
		"poll send commit poll send new-consumer poll send commit-fails commit-fails rewind",
		"poll send new-consumer poll send commit-fails rewind",
		"poll send new-consumer commit-fails rewind",
		"poll new-consumer send poll send commit-fails rewind",
		"poll send new-consumer commit-output-fails abort",
		"poll send commit poll send new-consumer commit-output-fails abort",
		"poll send close-consumer neighbor-poll commit-neighbor-fails abort open-consumer",
		"assigned neighbor-poll poll send new-consumer commit-neighbor-fails abort",
		"poll send drop-consumer commit-fails rewind close-dropped",
		"poll send close-consumer consumer-in-other-client poll send commit-fails rewind",
		"close-consumer consumer-in-other-client poll send close-client open-consumer poll send commit-fails rewind",
		"assigned poll send swap rewind swap poll send commit-fails rewind",
		"poll send swap rewind swap poll send commit-fails rewind",
		"poll send rewind-and-resend poll send commit-fails rewind",
		"poll send send-elsewhere close other-id send-elsewhere commit-fails rewind",
		"poll send abort swap commit-fails rewind",
		"poll send commit-output poll send rewind poll send commit-repeats rewind seek-1",
		"poll send commit-output poll send commit-output rewind poll send rewind poll send commit-output-repeats rewind seek-2",
		"pool neighbor-poll poll send neighbor-rewind send-elsewhere commit-fails rewind",
		"pool neighbor-poll poll send neighbor-rewind swap poll send commit-fails rewind",
		"pool neighbor-poll poll send neighbor-rewind other-id send-elsewhere commit-fails rewind",
		"pool neighbor-poll poll send abort swap send-elsewhere commit-fails rewind",
		"pool neighbor-poll poll send rewind poll send-elsewhere commit-neighbor-fails send-too-late neighbor-rewind send commit-fails rewind",
		// Faults.
		"poll send delete-output commit-loses-topic rewind create-output",
		"poll send delete-output create-output poll send commit-loses-topic rewind",
		// A pool of producers.
		"pool neighbor-poll poll send-elsewhere neighbor-rewind swap send commit",
		"pool neighbor-poll poll send-elsewhere swap send commit swap neighbor-commit",
		"pool neighbor-poll poll send-elsewhere swap rewind swap neighbor-commit",
		"pool neighbor-poll poll send rewind poll send-elsewhere commit-neighbor-fails neighbor-rewind send commit",
		// Correct programs.
		"poll unrelated-write-elsewhere unrelated-abort poll send-all commit",
		"poll unrelated-write-elsewhere unrelated-abort other-id send commit",
		"swap send-elsewhere commit-output poll send-elsewhere abort swap poll send-elsewhere send-all commit",
		"send-elsewhere poll send rewind send-elsewhere poll send commit",
		"send-elsewhere poll rewind send-elsewhere poll send commit",
		"poll send rewind send-elsewhere poll send commit",
		"poll send-elsewhere commit-output plain-commit-rejected rewind poll send-elsewhere send commit",
		"poll send-elsewhere commit-output send rewind poll send commit",
		"poll send-elsewhere commit-output send commit poll send-elsewhere send rewind poll send-elsewhere send commit",
		"poll send-elsewhere send commit poll send delete-elsewhere commit",
		"spare-in-other-client assigned poll send-elsewhere swap send rewind swap commit-output",
		"assigned poll swap rewind swap poll send commit",
		"poll send commit new-consumer poll send commit",
		"assigned poll new-consumer poll send commit",
		"poll send abort new-consumer poll send commit",
		"poll send plain-commit new-consumer commit-output",
		"poll send drop-consumer commit-both close-dropped",
		"neighbor-poll poll send neighbor-close commit",
		"poll send commit neighbor-poll poll send neighbor-close commit-output plain-commit",
		"poll poll send-reversed abort send-all commit",
		"spare-in-other-client poll unrelated-write-elsewhere unrelated-abort poll send-all commit",
		"spare-in-other-client poll unrelated-write-elsewhere other-id poll send-all commit unrelated-abort",
		"poll send abort send commit",
		"poll send abort send abort send commit",
		"poll send poll send abort send-all commit",
		"poll send close same-id send commit",
		"poll send same-id send commit",
		"poll send close other-id send commit",
		"poll poll close same-id send-all commit",
		"assigned poll close poll same-id send-all commit",
		"assigned poll send abort send commit-output plain-commit poll send commit",
		"poll unrelated-write unrelated-abort send poll send commit",
		"poll unrelated-write poll send-all commit unrelated-abort",
		"assigned poll unrelated-write unrelated-abort poll send-all commit",
		"poll send commit-output unrelated-write unrelated-abort plain-commit",
	} {
		start(program, func(c *copier) {
			for step := range strings.FieldsSeq(program) {
				c.step(step)
			}
			c.finish()
		})
	}
	for name, run := range map[string]func(*copier){
		"lost commit": commitWithUnknownOutcome, "timeout": transactionTimesOut, "fenced": replacedProducerCannotAbort,
		"automatic commits": automaticCommitsStopAtAbortedOutput, "pending offsets": pendingOffsetsAreNamed,
		"commit when revoked": commitsOutsideWhenRevoked,
	} {
		start(name, run)
	}
}

// The producer's Client is cut off and closed after the offsets are sent, once before and once after the commit.
func commitWithUnknownOutcome(c *copier) {
	for _, committed := range []bool{false, true} {
		other := newFixture(c.TB, c.kafka, quietConfig(c.address), client.TopicConfig{Partitions: 1})
		c.producer = other.producer(client.ProducerConfig{TransactionalID: c.topic})
		c.step("poll")
		c.step("send")
		ctx, cancel := context.WithCancel(c.ctx)
		failed := make(chan error)
		if committed {
			other.held.Lock()
			go func() { failed <- c.producer.CommitTransaction(ctx, c.consumer) }()
			c.awaitCommitted(c.topic, 1)
		} else {
			closed := c.fixture.consumer(client.ConsumerConfig{Group: c.topic + "-closed", ManualCommit: true})
			c.read(closed, 1)
			c.check(closed.Close(c.ctx))
			c.wantErr(c.producer.CommitTransaction(ctx, c.consumer, closed), client.ErrClosed)
			other.held.Lock()
			go func() { failed <- context.Canceled }()
		}
		cancel()
		c.wantErr(<-failed, context.Canceled)
		_, err := c.consumer.Poll(c.ctx)
		c.wantErr(err, client.ErrTransactionState)
		c.wantErr(c.spare.CommitTransaction(c.ctx, c.consumer), client.ErrTransactionState)
		other.deaf.Store(true)
		other.held.Unlock()
		ctx, cancel = context.WithTimeout(c.ctx, 10*time.Millisecond)
		c.wantErr(c.producer.Close(ctx), context.DeadlineExceeded)
		cancel()
		c.step("same-id")
	}
	c.finish()
}

func (f *fixture) awaitCommitted(group string, want int64) {
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		offsets, err := f.CommittedOffsets(f.ctx, group, f.topic)
		f.check(err)
		if offsets[0] == want {
			return
		}
	}
}

func transactionTimesOut(c *copier) {
	c.producer = c.fixture.producer(client.ProducerConfig{TransactionalID: c.topic, TransactionTimeout: 100 * time.Millisecond})
	c.step("poll")
	var err error
	for tick := time.Tick(50 * time.Millisecond); err == nil; <-tick {
		_, err = c.producer.Produce(c.ctx, client.Record{Topic: c.out})
	}
	c.wantErr(c.producer.CommitTransaction(c.ctx, c.consumer), client.ErrProducerFenced)
	c.step("rewind")
	c.step("same-id")
	c.finish()
}

func replacedProducerCannotAbort(c *copier) {
	c.step("poll")
	c.step("send")
	old := c.producer
	c.step("same-id")
	c.wantErr(old.CommitTransaction(c.ctx, c.consumer), client.ErrProducerFenced)
	c.wantErr(old.AbortTransaction(c.ctx, c.consumer), client.ErrProducerFenced)
	_, err := c.consumer.Poll(c.ctx)
	c.wantErr(err, client.ErrTransactionState)
	c.wantErr(old.Close(c.ctx), client.ErrProducerFenced)
	c.finish()
}

func automaticCommitsStopAtAbortedOutput(c *copier) {
	c.consumer = c.fixture.consumer(client.ConsumerConfig{Group: c.topic + "-automatic", MaxPollRecords: 1})
	c.step("poll")
	c.step("send")
	c.wantErr(c.producer.CommitTransaction(c.ctx, c.consumer), client.ErrInvalidRequest)
	c.step("abort")
	c.step("poll")
	c.wantErr(c.consumer.Close(c.ctx), client.ErrTransactionState)
	// On a slow machine, a periodic commit can store offset 0, which is still before the aborted input.
	offsets, err := c.CommittedOffsets(c.ctx, c.topic+"-automatic", c.topic)
	c.check(err)
	if offsets[0] > 0 {
		c.Errorf("the group has committed offset %d, after input whose output was aborted", offsets[0])
	}
}

// The offsets stay pending because the commit fails at its second consumer.
func pendingOffsetsAreNamed(c *copier) {
	c.step("poll")
	c.step("neighbor-poll")
	c.check(c.neighbor.Seek(c.ctx, c.first(), client.AtOffset(1000)))
	c.wantErr(c.producer.CommitTransaction(c.ctx, c.consumer, c.neighbor), client.ErrOffsetOutOfRange)
	for wait := 100 * time.Millisecond; ; wait *= 2 { // until an attempt gets its response in time
		ctx, cancel := context.WithTimeout(c.ctx, wait)
		_, err := c.CommittedOffsets(ctx, c.topic, c.topic)
		cancel()
		c.wantErr(err, context.DeadlineExceeded)
		if errors.Is(err, client.ErrUnavailable) {
			if !strings.Contains(err.Error(), "open transaction") {
				c.Errorf("the error does not name its cause: %v", err)
			}
			break
		}
	}
	_, err := c.NewConsumer(c.ctx, client.ConsumerConfig{Topics: []string{c.topic}, Group: c.topic, Start: client.AtOffset(1000)})
	c.wantErr(err, client.ErrOffsetOutOfRange)
}

// A Commit in OnRevoked passes during the first transaction. The input is then not read again, so its output must stay.
func commitsOutsideWhenRevoked(c *copier) {
	c.topic += "-wide"
	c.check(c.CreateTopic(c.ctx, c.topic, client.TopicConfig{Partitions: 2}))
	for partition := range 2 {
		c.sendTo(client.TopicPartition{Topic: c.topic, Partition: int32(partition)}, partition, partition+1)
	}
	c.consumer = c.fixture.consumer(client.ConsumerConfig{Group: c.topic, ManualCommit: true,
		OnRevoked: func(ctx context.Context, consumer *client.Consumer, _ []client.TopicPartition) {
			_ = consumer.Commit(ctx)
		},
	})
	c.polled = c.read(c.consumer, 2)
	c.step("send-all")
	c.newConsumer()
	c.pollUntil(c.consumer, func() bool { return len(c.consumer.Assignment()) == 1 })
	c.step("commit")
}

func TestTransactionalProducersOutliveTheirCluster(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	c := newCopier(t, broker.Address, address)
	c.write(c.producer, c.numbered(99))
	broker.Kill()
	c.check(os.RemoveAll(broker.DataDirectory))
	broker.Restart()
	c.check(c.spare.Close(c.ctx))
	c.check(c.producer.AbortTransaction(c.ctx))
	other := newFixture(t, broker.Address, quietConfig(address), client.TopicConfig{Partitions: 1})
	c.out = other.topic
	c.write(c.producer, c.numbered(0))
	c.check(c.producer.CommitTransaction(c.ctx))
	c.wantNumbers(other.read(other.consumer(client.ConsumerConfig{}), 1), 0, 1)
}
