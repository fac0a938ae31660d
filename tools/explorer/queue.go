package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The records of the first topic are also the jobs of a share group.
const (
	queueName, workerName = "queue", "worker"
	deliveryLimit         = "10"
	offsetReset           = "share.auto.offset.reset"
	acceptJob             = 1
	closeSession          = -1
)

// takeJobs fetches once from each partition, and accepts the jobs that finish selects. It drops the others with its session.
func (r *run) takeJobs(ctx context.Context, client *kgo.Client, finish func(offset int64) bool) error {
	v, err := viewOf(ctx, client)
	if err != nil {
		return err
	}
	topic := r.plan.Topics[0].Name
	if err := joinQueue(ctx, client, topic); err != nil {
		return err
	}
	for _, p := range r.used(v) {
		if p.topic == topic {
			err = errors.Join(err, r.takeFrom(ctx, client, v, p, finish))
		}
	}
	return err
}

// joinQueue sets the group's settings every time, because a restore may have taken them back.
func joinQueue(ctx context.Context, client *kgo.Client, topic string) error {
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: queueName,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: offsetReset, Value: new("earliest")}, {Name: "share.delivery.count.limit", Value: new(deliveryLimit)}}}}
	altered, err := alter.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, resource := range altered.Resources {
		err = errors.Join(err, kerr.ErrorForCode(resource.ErrorCode))
	}
	if err != nil {
		return err
	}
	join := kmsg.NewPtrShareGroupHeartbeatRequest()
	join.GroupID, join.MemberID, join.SubscribedTopicNames = queueName, workerName, []string{topic}
	joined, err := join.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(joined.ErrorCode)
}

// checkEarliest fails on a broker that does not have the group's settings yet, and would start the queue at the end.
func checkEarliest(ctx context.Context, broker kmsg.Requestor) error {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: queueName, ConfigNames: []string{offsetReset}}}
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	for _, resource := range response.Resources {
		if slices.ContainsFunc(resource.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return c.Value != nil && *c.Value == "earliest"
		}) {
			return nil
		}
	}
	return errors.New("the leader lacks the settings of the queue")
}

func (r *run) takeFrom(ctx context.Context, client *kgo.Client, v view, p partition, finish func(int64) bool) error {
	if v.partitions[p].Leader < 0 {
		return kerr.LeaderNotAvailable
	}
	leader := client.Broker(int(v.partitions[p].Leader))
	if err := checkEarliest(ctx, leader); err != nil {
		return err
	}
	wanted := kmsg.ShareFetchRequestTopicPartition{Partition: p.index}
	fetched, err := shareFetch(ctx, leader, 0, v.topicIDs[p.topic], wanted)
	if err != nil {
		return err
	}
	accepted := map[int64]bool{}
	for _, acquired := range fetched.AcquiredRecords {
		for offset := acquired.FirstOffset; offset <= acquired.LastOffset; offset++ {
			if accepted[offset] = finish(offset); accepted[offset] {
				wanted.AcknowledgementBatches = append(wanted.AcknowledgementBatches,
					kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{acceptJob}})
			}
		}
	}
	batches, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: fetched.Records}, kgo.DefaultDecompressor(), nil)
	if batches.Err != nil {
		return batches.Err
	}
	eachMarked(p, batches.Records, func(at position, m mark) {
		if finished, acquired := accepted[at.offset]; acquired {
			r.ledger.deliver(m, at.offset, finished)
		}
	})
	r.logf("  %v: the queue delivered %v, and %d are accepted", p, fetched.AcquiredRecords, len(wanted.AcknowledgementBatches))
	_, err = shareFetch(ctx, leader, closeSession, v.topicIDs[p.topic], wanted)
	return err
}

func shareFetch(ctx context.Context, broker kmsg.Requestor, epoch int32, topicID [16]byte, wanted kmsg.ShareFetchRequestTopicPartition) (fetched kmsg.ShareFetchResponseTopicPartition, err error) {
	request := kmsg.NewPtrShareFetchRequest()
	request.GroupID, request.MemberID, request.ShareSessionEpoch = new(queueName), new(workerName), epoch
	request.MaxWaitMillis, request.MaxBytes, request.MaxRecords, request.BatchSize = int32(5*pollInterval.Milliseconds()), 16<<20, 1000, 1000
	request.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{wanted}}}
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return fetched, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return fetched, fmt.Errorf("share fetch response without the partition (error code %d)", response.ErrorCode)
	}
	fetched = response.Topics[0].Partitions[0]
	return fetched, errors.Join(kerr.ErrorForCode(fetched.ErrorCode), kerr.ErrorForCode(fetched.AcknowledgeErrorCode))
}

// drainQueue accepts jobs for as long as some are owed and more arrive.
func (r *run) drainQueue(end ending) (err error) {
	for before := -1; err == nil; {
		owed := len(r.ledger.unfinished(end))
		if owed == 0 || owed == before {
			break
		}
		before, err = owed, r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) error {
			return r.takeJobs(ctx, client, func(int64) bool { return true })
		})
	}
	return err
}
