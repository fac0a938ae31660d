package txntest

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/client"
)

// stage opens a transaction with an offset of group "g" in topic "in".
func (r rig) stage(name string, offset int64) *kgo.Client {
	p := r.producer(name)
	r.begin(p, "x")
	id, epoch, err := p.ProducerID(r.ctx)
	check(r, err)
	topics, err := kadm.NewClient(p).ListTopics(r.ctx, "in")
	check(r, err)
	request := kmsg.TxnOffsetCommitRequest{TransactionalID: name, Group: "g", ProducerID: id, ProducerEpoch: epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "in", TopicID: topics["in"].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}}
	response, err := request.RequestWith(r.ctx, p)
	check(r, err)
	check(r, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	return p
}

func TestLaterOffsetWriteWins(t *testing.T) {
	r := start(t)
	const commitZero = "group reset g --topic in --to earliest --execute"
	for _, test := range []struct {
		command string
		want    int64
	}{{commitZero, 0}, {"group offset-delete g --topic in", -1}, {"group delete g", -1}} {
		r.run(commitZero)
		p := r.stage("a", 7)
		r.run(test.command)
		r.crash()
		check(t, p.EndTransaction(r.ctx, kgo.TryCommit))
		r.awaitOffset(test.want, 0)
	}
}

func TestLaterTransactionalOffsetWins(t *testing.T) {
	r := start(t)
	first, second, third, fourth := r.stage("a", 1), r.stage("b", 2), r.stage("c", 3), r.stage("d", 4)
	r.crash()
	check(t, fourth.EndTransaction(r.ctx, kgo.TryAbort))
	for _, p := range []*kgo.Client{first, third, second} {
		check(t, p.EndTransaction(r.ctx, kgo.TryCommit))
	}
	r.awaitOffset(3, 0)
}

func TestRejectedRecordFailsTheNativeCommit(t *testing.T) {
	r := start(t)
	c, err := client.Dial(r.ctx, client.Config{Brokers: []string{r.node.Native}})
	check(t, err)
	defer c.Close()
	p, err := c.NewProducer(r.ctx, client.ProducerConfig{TransactionalID: "a", ManualPartition: true, BufferBytes: 1 << 20})
	check(t, err)
	canceled, cancel := context.WithCancel(r.ctx)
	cancel()
	for _, test := range []struct {
		ctx    context.Context
		record client.Record
	}{
		{r.ctx, client.Record{Topic: "out", Partition: 9}},
		{r.ctx, client.Record{Topic: "out", Value: make([]byte, 2<<20)}},
		{canceled, client.Record{Topic: "out"}},
	} {
		check(t, p.ProduceAsync(r.ctx, client.Record{Topic: "out", Value: []byte("half")}, nil))
		rejected := p.ProduceAsync(test.ctx, test.record, nil)
		if err := p.CommitTransaction(r.ctx); rejected == nil || !errors.Is(err, rejected) {
			t.Fatalf("commit after %v: %v", rejected, err)
		}
		check(t, p.AbortTransaction(r.ctx))
	}
	check(t, p.ProduceAsync(r.ctx, client.Record{Topic: "out", Value: []byte("whole")}, nil))
	check(t, p.CommitTransaction(r.ctx))
	r.expect("whole")
}
