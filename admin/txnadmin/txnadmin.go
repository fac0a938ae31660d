// Package txnadmin inspects and aborts transactions through the Kafka protocol.
//
// This package is implementation, and can change in any release.
package txnadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group/groupadmin"
	"ringlog/group/txn"
	"ringlog/internal/base/bulk"
)

var openStates = []string{"Ongoing", "PrepareCommit", "PrepareAbort"}

// Transaction is the state of a transactional id.
type Transaction struct {
	ID            string      `json:"transactional_id"`
	State         string      `json:"state"`
	Coordinator   int32       `json:"coordinator"`
	ProducerID    int64       `json:"producer_id"`
	ProducerEpoch int16       `json:"producer_epoch"`
	AgeMillis     *int64      `json:"age_ms"` // nil unless it is open
	TimeoutMillis int32       `json:"timeout_ms"`
	Partitions    []Partition `json:"partitions"`
}

// Partition is one partition of an open transaction.
type Partition struct {
	Topic       string   `json:"topic"`
	Partition   int32    `json:"partition"`
	FirstOffset *int64   `json:"first_offset"` // nil if it has no records or its leader did not respond
	Groups      []string `json:"blocked_groups,omitempty"`
}

// List describes the open transactions, or all ids.
func List(ctx context.Context, client *kgo.Client, all bool) ([]Transaction, error) {
	states := openStates
	if all {
		states = nil
	}
	listed, err := kadm.NewClient(client).ListTransactions(ctx, nil, states)
	if err != nil {
		return nil, fmt.Errorf("listing transactions: %w", err)
	}
	return describe(ctx, client, listed.TransactionalIDs(), true)
}

// Describe describes ids, the oldest transaction first.
func Describe(ctx context.Context, client *kgo.Client, ids []string) ([]Transaction, error) {
	return describe(ctx, client, ids, false)
}

// describe leaves out the ids that do not exist if skipExpired is set.
func describe(ctx context.Context, client *kgo.Client, ids []string, skipExpired bool) ([]Transaction, error) {
	var all []kadm.DescribedTransaction
	topics := kadm.TopicsSet{}
	for chunk := range slices.Chunk(ids, bulk.NamesMax) {
		described, err := kadm.NewClient(client).DescribeTransactions(ctx, chunk...)
		if err != nil {
			return nil, fmt.Errorf("describing transactions: %w", err)
		}
		for _, d := range described.Sorted() {
			if skipExpired && bulk.IsDeleted(d.Err) {
				continue
			}
			if d.Err != nil {
				return nil, fmt.Errorf("transactional id %q: %w", d.TxnID, d.Err)
			}
			all = append(all, d)
			topics.Merge(d.Topics)
		}
	}
	slices.SortStableFunc(all, func(a, b kadm.DescribedTransaction) int { return cmp.Compare(a.StartTimestamp, b.StartTimestamp) })
	usage, list := lookUpUsage(ctx, client, topics), []Transaction{}
	for _, d := range all {
		t := Transaction{d.TxnID, d.State, d.Coordinator, d.ProducerID, d.ProducerEpoch, nil, d.TimeoutMillis, usage.partitions(d)}
		if slices.Contains(openStates, d.State) {
			t.AgeMillis = new(max(time.Now().UnixMilli()-d.StartTimestamp, 0))
		}
		list = append(list, t)
	}
	return list, nil
}

// usage says who writes and who reads partitions.
type usage struct {
	producers kadm.DescribedProducersTopics
	readers   map[string]kadm.TopicsSet // by group
}

// lookUpUsage is best effort: stuck transactions and unavailable partitions often come together.
func lookUpUsage(ctx context.Context, client *kgo.Client, topics kadm.TopicsSet) (u usage) {
	if len(topics) == 0 {
		return u
	}
	admin := kadm.NewClient(client)
	u.producers, _ = admin.DescribeProducers(ctx, topics)
	listed, _ := admin.ListGroups(ctx)
	if len(listed) == 0 {
		return u
	}
	members := groupadmin.Describe(ctx, client, listed.Sorted())
	u.readers = map[string]kadm.TopicsSet{}
	for group, offsets := range bulk.FetchOffsets(ctx, admin, listed.Groups()) {
		read := kadm.TopicsSet{}
		read.Merge(offsets.CommittedPartitions())
		for topic, owners := range members[group].Owners {
			for partition := range owners {
				read.Add(topic, partition)
			}
		}
		u.readers[group] = read
	}
	return u
}

func (u usage) partitions(d kadm.DescribedTransaction) []Partition {
	partitions := []Partition{}
	d.Topics.Sorted().Each(func(topic string, number int32) {
		p := Partition{Topic: topic, Partition: number}
		if producer, ok := u.producers[topic].Partitions[number].ActiveProducers[d.ProducerID]; ok && producer.CurrentTxnStartOffset >= 0 {
			p.FirstOffset = &producer.CurrentTxnStartOffset
		}
		for group, read := range u.readers {
			if p.FirstOffset != nil && read.Lookup(topic, number) {
				p.Groups = append(p.Groups, group)
			}
		}
		slices.Sort(p.Groups)
		partitions = append(partitions, p)
	})
	return partitions
}

// Abort aborts the open transaction of id by bumping its producer's epoch, and returns the new state.
func Abort(ctx context.Context, client *kgo.Client, id string) (Transaction, error) {
	admin := kadm.NewClient(client)
	described, err := admin.DescribeTransactions(ctx, id)
	d := described[id]
	if err = cmp.Or(err, d.Err); err != nil {
		return Transaction{}, fmt.Errorf("transactional id %q: %w", id, err)
	}
	if d.State != "Ongoing" {
		return Transaction{}, fmt.Errorf("transactional id %q has no transaction to abort: its state is %s", id, d.State)
	}
	request := kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: d.TimeoutMillis, ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch}
	request.UnknownTags.Set(txn.AbortOnlyTag, nil)
	response, err := request.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if errors.Is(err, kerr.InvalidTxnState) || errors.Is(err, kerr.ProducerFenced) {
		return Transaction{}, fmt.Errorf("the transaction of %q has already ended and may have committed", id)
	}
	if err != nil && !errors.Is(err, kerr.ConcurrentTransactions) { // decided, with markers still to be written
		return Transaction{}, fmt.Errorf("aborting the transaction of %q: %w", id, err)
	}
	list, err := Describe(ctx, client, []string{id})
	if len(list) == 0 {
		return Transaction{ID: id}, err
	}
	return list[0], nil
}
