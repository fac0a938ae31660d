package main

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/quotafetch"
)

// fetchOnce sends one fetch request for the partition and offset in options. It returns the records, and the offset after
// the batches that it received. A broker sends the first batch whole, whatever bytesMax is (KIP-74).
func fetchOnce(ctx context.Context, leader *kgo.Broker, topic kadm.TopicID, options kgo.ProcessFetchPartitionOpts, bytesMax int32) (_ []*kgo.Record, next int64, err error) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = options.Partition, options.Offset, bytesMax
	asked := kmsg.NewFetchRequestTopic()
	asked.Topic, asked.TopicID = options.Topic, topic
	asked.Partitions = append(asked.Partitions, partition)
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes = bytesMax
	request.Topics = append(request.Topics, asked)
	if options.IsolationLevel == kgo.ReadCommitted() {
		request.IsolationLevel = 1
	}
	response, err := quotafetch.Do(ctx, leader.RetriableRequest, request)
	if err != nil {
		return nil, 0, err
	}
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return nil, 0, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return nil, 0, errors.New("the response is for a different partition")
	}
	fetched, next := kgo.ProcessFetchPartition(options, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	return fetched.Records, next, fetched.Err
}
