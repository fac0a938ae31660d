package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/pacing"
)

const pollInterval = 50 * time.Millisecond

var errNoBroker = errors.New("no broker is running")

func addresses(nodes []*node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.Kafka)
	}
	return list
}

// withClient calls use with a new client. No client outlives a step, so none retries a request in a later one.
func (r *run) withClient(timeout time.Duration, use func(context.Context, *kgo.Client) error, options ...kgo.Opt) error {
	return r.connect(addresses(r.serving()), timeout, use, options...)
}

func (r *run) connect(seeds []string, timeout time.Duration, use func(context.Context, *kgo.Client) error, options ...kgo.Opt) error {
	if len(seeds) == 0 {
		return errNoBroker
	}
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.WithContext(ctx), kgo.MetadataMinAge(pollInterval), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return pollInterval }), kgo.RequestRetries(5))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return use(ctx, client)
}

// view is one broker's metadata.
type view struct {
	*kmsg.MetadataResponse
	partitions map[partition]kmsg.MetadataResponseTopicPartition
	topicIDs   map[string][16]byte
}

func viewOf(ctx context.Context, broker kmsg.Requestor) (view, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	if err != nil {
		return view{}, err
	}
	v := view{response, map[partition]kmsg.MetadataResponseTopicPartition{}, map[string][16]byte{}}
	for _, t := range response.Topics {
		v.topicIDs[*t.Topic] = t.TopicID
		for _, p := range t.Partitions {
			v.partitions[partition{*t.Topic, p.Partition}] = p
		}
	}
	return v, nil
}

// view returns the metadata of the first broker that knows a controller, or an empty view.
func (r *run) view() (v view) {
	_ = r.withClient(sessionTimeout, func(ctx context.Context, client *kgo.Client) (err error) {
		for _, broker := range client.SeedBrokers() {
			if v, err = viewOf(ctx, broker); err == nil && v.ControllerID >= 0 {
				break
			}
		}
		return err
	})
	return v
}

// used lists the partitions of the workload that a view has.
func (r *run) used(v view) (used []partition) {
	for _, t := range r.plan.Topics {
		for _, index := range t.active() {
			if _, found := v.partitions[partition{t.Name, index}]; found {
				used = append(used, partition{t.Name, index})
			}
		}
	}
	return used
}

// settle waits until the serving brokers lead every partition and are in sync. Faults may prevent that, so it gives up
// silently: if most voters are down, or if nothing has changed for longer than an election takes.
func (r *run) settle() {
	_ = pacing.Sleep(r.ctx, time.Until(r.noticed)) // the caller checks the context
	var previous view
	began, patience := time.Now(), 2*sessionTimeout
	for changed := began; time.Since(changed) < patience && time.Since(began) < 6*sessionTimeout && len(r.serving()) > 0; {
		v := r.view()
		if r.settled(v) || !r.hasMajority() || pacing.Sleep(r.ctx, 2*pollInterval) != nil {
			return
		}
		if v.MetadataResponse != nil && !reflect.DeepEqual(v.partitions, previous.partitions) {
			previous, changed, patience = v, time.Now(), 3*sessionTimeout/2
			for _, p := range v.partitions {
				if p.Leader < 0 { // an election waits for absent replicas
					patience = 4 * sessionTimeout
				}
			}
		}
	}
}

func (r *run) hasMajority() bool {
	voters := r.filter(func(n *node) bool { return r.plan.Deployment.Controllers == 0 || !n.isBroker() })
	count := len(voters)
	return 2*len(slices.DeleteFunc(voters, func(n *node) bool { return !n.Running() || n.frozen })) >= count
}

func (r *run) settled(v view) bool {
	serving := r.serving()
	if v.MetadataResponse == nil || v.ControllerID < 0 || len(v.Brokers) != len(serving) {
		return false
	}
	isServing := func(id int32) bool { return slices.ContainsFunc(serving, func(n *node) bool { return n.ID == id }) }
	for _, p := range v.partitions {
		for _, id := range without(p.Replicas, p.OfflineReplicas) {
			if isServing(id) && (!isServing(p.Leader) || !slices.Contains(p.ISR, id)) {
				return false
			}
		}
	}
	return true
}

// fetch reads a partition from an offset up to its high watermark or, if isolated, as a read-committed consumer up to its
// last stable offset. It returns the first offset that it has not read.
func (r *run) fetch(ctx context.Context, client *kgo.Client, v view, p partition, offset int64, isolated bool, served func(position, mark)) (int64, error) {
	if v.partitions[p].Leader < 0 {
		return offset, kerr.LeaderNotAvailable
	}
	for {
		wanted := kmsg.NewFetchRequestTopicPartition()
		wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.index, offset, 8<<20
		request := kmsg.NewPtrFetchRequest()
		options := kgo.ProcessFetchPartitionOpts{Offset: offset}
		if isolated {
			request.IsolationLevel, options.IsolationLevel = 1, kgo.ReadCommitted()
		}
		request.MinBytes, request.MaxWaitMillis = 1, int32(pollInterval.Milliseconds())
		request.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, TopicID: v.topicIDs[p.topic], Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
		response, err := request.RequestWith(ctx, client.Broker(int(v.partitions[p].Leader)))
		if err != nil {
			return offset, err
		}
		if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
			return offset, fmt.Errorf("fetch response without the partition (error code %d)", response.ErrorCode)
		}
		fetched, next := kgo.ProcessFetchPartition(options, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		eachMarked(p, fetched.Records, served)
		if offset = max(offset, next); fetched.Err != nil || offset >= fetched.HighWatermark || isolated && offset >= fetched.LastStableOffset {
			return offset, fetched.Err
		}
	}
}

func eachMarked(p partition, records []*kgo.Record, found func(position, mark)) {
	for _, record := range records {
		marked := record.Value // as in an adopted offset commit
		if len(record.Headers) > 0 {
			marked = record.Headers[0].Value
		}
		eachMark(marked, func(m mark, _ int) { found(position{p, record.Offset}, m) })
	}
}

// startOffset returns the first offset of a partition.
func startOffset(ctx context.Context, client *kgo.Client, v view, p partition) (int64, error) {
	if v.partitions[p].Leader < 0 {
		return 0, kerr.LeaderNotAvailable
	}
	wanted := kmsg.NewListOffsetsRequestTopicPartition()
	wanted.Partition, wanted.Timestamp = p.index, -2
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{wanted}}}
	response, err := request.RequestWith(ctx, client.Broker(int(v.partitions[p].Leader)))
	if err != nil {
		return 0, err
	}
	listed := response.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}

// subjectsOf returns the names of the topics, settings, users and ACLs that a broker has.
func subjectsOf(ctx context.Context, broker kmsg.Requestor) (map[string]bool, error) {
	v, err := viewOf(ctx, broker)
	if err != nil {
		return nil, err
	}
	subjects := map[string]bool{}
	for topic := range v.topicIDs {
		subjects[topic] = true
	}
	users, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, user := range users.Results {
		subjects[user.User] = true
	}
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType, request.ResourcePatternType = kmsg.ACLResourceTypeAny, kadm.ACLPatternAny
	request.Operation, request.PermissionType = kadm.OpAny, kmsg.ACLPermissionTypeAny
	acls, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, resource := range acls.Resources {
		subjects[resource.ResourceName] = true
	}
	return subjects, errors.Join(kerr.ErrorForCode(users.ErrorCode), kerr.ErrorForCode(acls.ErrorCode), addSettings(ctx, broker, v, subjects))
}
