package txntest

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ringlog/admin/drill/devcluster"
	"ringlog/client"
)

func TestIsolationSurvivesRestarts(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"old": kversion.V2_4_0(), "new": kversion.Stable()} {
		t.Run(name, func(t *testing.T) {
			r := start(t)
			a, b := r.producer("a", kgo.MaxVersions(versions)), r.producer("b")
			r.transact(a, "aborted", kgo.TryAbort)
			r.transact(a, "first", kgo.TryCommit)
			r.begin(a, "open")
			r.transact(b, "later", kgo.TryCommit)
			r.expect("first")
			r.crash()
			r.expect("first")
			check(t, r.node.Stop())
			check(t, r.node.Start(r.ctx))
			r.expect("first")
			check(t, a.EndTransaction(r.ctx, kgo.TryCommit))
			r.expect("first", "open", "later")
			if got := r.run("consume out --until end --isolation read_uncommitted"); got != "aborted\nfirst\nopen\nlater\n" {
				t.Errorf("read uncommitted: %q", got)
			}
		})
	}
}

func TestOperatorFindsAndAbortsTransaction(t *testing.T) {
	r := start(t)
	stuck := r.producer("stuck")
	r.transact(stuck, "first", kgo.TryCommit)
	r.expect("first")
	r.run("consume out --group billing --count 1")
	if got := r.run("lag billing --json"); !strings.Contains(got, `"lag": 0,`) {
		t.Errorf("a marker counts as lag: %s", got)
	}
	r.begin(stuck, "never")
	r.transact(r.producer("other"), "later", kgo.TryCommit)
	for line, pattern := range map[string]string{"txn list": `stuck +Ongoing .* billing`, "txn describe stuck": `out +0 +2 +billing`} {
		if got := r.run(line); !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("%s:\n%s", line, got)
		}
	}
	r.run("txn abort stuck")
	r.expect("first", "later")
	if err := stuck.EndTransaction(r.ctx, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("commit after abort: %v", err)
	}
}

func TestWriteTxnMarkersUnblocksPartition(t *testing.T) {
	r := start(t)
	stuck := r.producer("stuck")
	r.begin(stuck, "never")
	r.transact(r.producer("other"), "later", kgo.TryCommit)
	id, epoch, err := stuck.ProducerID(r.ctx)
	check(t, err)
	_, err = kadm.NewClient(stuck).WriteTxnMarkers(r.ctx, kadm.TxnMarkers{ProducerID: id, ProducerEpoch: epoch, Topics: kadm.TopicsSet{"out": {0: {}}}})
	check(t, err)
	r.expect("later")
}

func TestPendingOffsetsSurviveCrash(t *testing.T) {
	r := start(t)
	p := r.producer("a")
	for i, outcome := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		r.begin(p, "x")
		id, epoch, err := p.ProducerID(r.ctx)
		check(t, err)
		topics, err := kadm.NewClient(p).ListTopics(r.ctx, "in")
		check(t, err)
		request := kmsg.TxnOffsetCommitRequest{TransactionalID: "a", Group: "g", ProducerID: id, ProducerEpoch: epoch, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "in", TopicID: topics["in"].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(7 + i)}}}}}
		commit := func() error {
			response, err := request.RequestWith(r.ctx, p)
			check(t, err)
			return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
		}
		check(t, commit())
		r.crash()
		r.awaitOffset(-1, kerr.UnstableOffsetCommit.Code)
		check(t, p.EndTransaction(r.ctx, outcome))
		if err := commit(); err != kerr.InvalidProducerEpoch {
			t.Errorf("replayed commit: %v", err)
		}
		r.awaitOffset(7, 0)
	}
}

func (r rig) awaitOffset(offset int64, code int16) {
	r.Helper()
	broker := connect(r, r.node.Kafka, kgo.MaxVersions(kversion.V2_8_0())).SeedBrokers()[0]
	check(r, devcluster.Await(r.ctx, "the offset", func(ctx context.Context) error {
		request := kmsg.OffsetFetchRequest{Group: "g", RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "in", Partitions: []int32{0}}}}
		got, err := request.RequestWith(ctx, broker)
		if err == nil && (len(got.Topics) == 0 || got.Topics[0].Partitions[0].Offset != offset || got.Topics[0].Partitions[0].ErrorCode != code) {
			err = fmt.Errorf("got %+v", got)
		}
		return err
	}))
}

func TestCompactionDropsAbortedRecordsAndMarkers(t *testing.T) {
	r := start(t)
	r.run("topic alter out --set cleanup.policy=compact --set segment.ms=20 --set delete.retention.ms=1ms --set min.cleanable.dirty.ratio=0.01 --yes")
	p := r.producer("a")
	r.transact(p, "k-old", kgo.TryCommit)
	r.transact(p, "k-new", kgo.TryCommit)
	r.transact(p, "k-aborted", kgo.TryAbort)
	check(t, devcluster.Await(r.ctx, "compaction", func(ctx context.Context) error {
		r.transact(p, "filler", kgo.TryAbort)
		reader := connect(t, r.node.Kafka, kgo.ConsumeTopics("out"), kgo.KeepControlRecords())
		defer reader.Close()
		var stored []*kgo.Record
		for len(stored) < 2 && ctx.Err() == nil {
			stored = append(stored, reader.PollFetches(ctx).Records()...)
		}
		if len(stored) < 2 || stored[0].Offset != 2 || stored[1].Offset < 6 {
			return errors.New("more than k-new is left of the first three transactions")
		}
		return nil
	}))
	r.transact(p, "last", kgo.TryCommit)
	r.expect("k-new", "last")
	r.crash()
	r.expect("k-new", "last")
}

func TestNativeClientCopiesExactlyOnce(t *testing.T) {
	r := start(t)
	values := strings.Fields("a b c d e f")
	source := connect(t, r.node.Kafka, kgo.DefaultProduceTopic("in"))
	for _, value := range values {
		check(t, source.ProduceSync(r.ctx, kgo.StringRecord(value)).FirstErr())
	}
	c, err := client.Dial(r.ctx, client.Config{Brokers: []string{r.node.Native}})
	check(t, err)
	defer c.Close()
	consumer, err := c.NewConsumer(r.ctx, client.ConsumerConfig{Topics: []string{"in"}, Group: "g", ManualCommit: true, MaxPollRecords: 1})
	check(t, err)
	producer, err := c.NewProducer(r.ctx, client.ProducerConfig{TransactionalID: "copier"})
	check(t, err)
	check(t, producer.CommitTransaction(r.ctx, consumer)) // empty
	for round := range 2 * len(values) {
		records, err := consumer.Poll(r.ctx)
		check(t, err)
		check(t, producer.ProduceAsync(r.ctx, client.Record{Topic: "out", Value: records[0].Value}, nil))
		if round == 5 {
			r.crash()
		}
		if round%2 == 0 {
			check(t, producer.AbortTransaction(r.ctx, consumer))
		} else {
			check(t, producer.CommitTransaction(r.ctx, consumer))
		}
	}
	r.awaitOffset(int64(len(values)), 0)
	_, err = producer.Produce(r.ctx, client.Record{Topic: "out", Value: []byte("zombie")})
	check(t, err)
	r.transact(r.producer("copier"), "successor", kgo.TryCommit)
	if err := producer.CommitTransaction(r.ctx); !errors.Is(err, client.ErrProducerFenced) {
		t.Errorf("commit of a replaced producer: %v", err)
	}
	r.expect(append(values, "successor")...)
}
