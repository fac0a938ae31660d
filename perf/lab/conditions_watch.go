package lab

// A watch polls the metadata of a run's topics, because an ISR can shrink and recover within the run. It reads the
// brokers' storage at the start, so that a run that fails or is interrupted still knows what it wrote to.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/stalladmin"
	"ringlog/internal/base/resources"
)

const (
	// Polls are watchInterval apart, or watchIntervalPerPartition for each partition if that is longer.
	watchInterval, watchIntervalPerPartition = 500 * time.Millisecond, time.Millisecond
	watchTimeout                             = 2 * time.Second
)

// ClusterState is the worst that was seen of a cluster during a run.
type ClusterState struct {
	// Partitions were watched. UnderReplicated and LeaderChanges count those that were ever affected.
	Partitions      int `json:"partitions"`
	UnderReplicated int `json:"under_replicated,omitempty"`
	LeaderChanges   int `json:"leader_changes,omitempty"`
	// InSync and Replicas describe the partition that lacked the most replicas.
	InSync   int `json:"in_sync,omitempty"`
	Replicas int `json:"replicas,omitempty"`
	// BrokersDown counts the brokers that were registered and fenced.
	BrokersDown int `json:"brokers_down,omitempty"`
	// InMemory names the brokers with a data directory on tmpfs or ramfs. It is complete if StorageKnown is set.
	InMemory     []string `json:"in_memory,omitempty"`
	StorageKnown bool     `json:"storage_known,omitempty"`
}

// merge adds other partitions of the same cluster.
func (s *ClusterState) merge(other ClusterState) {
	s.Partitions += other.Partitions
	s.UnderReplicated += other.UnderReplicated
	s.LeaderChanges += other.LeaderChanges
	s.BrokersDown = max(s.BrokersDown, other.BrokersDown)
	s.keepFewest(other.InSync, other.Replicas)
	s.StorageKnown = s.StorageKnown || other.StorageKnown
	if len(other.InMemory) > len(s.InMemory) {
		s.InMemory = other.InMemory
	}
}

func (s *ClusterState) keepFewest(inSync, replicas int) {
	if replicas-inSync > s.Replicas-s.InSync {
		s.InSync, s.Replicas = inSync, replicas
	}
}

func (s ClusterState) describeReplicas() string {
	return fmt.Sprintf("%d of %d replicas in sync", s.InSync, s.Replicas)
}

type topicPartition struct {
	topic     string
	partition int32
}

// partitionHistory has the first leader of a partition, and the state of that partition alone.
type partitionHistory struct {
	leader, epoch int32
	state         ClusterState
}

type partitionHistories map[topicPartition]partitionHistory

func (all partitionHistories) observe(topic string, p kmsg.MetadataResponseTopicPartition) {
	key := topicPartition{topic, p.Partition}
	h, seen := all[key]
	if !seen && p.Leader < 0 { // still being created
		return
	}
	if !seen {
		h = partitionHistory{p.Leader, p.LeaderEpoch, ClusterState{Partitions: 1}}
	}
	if p.Leader != h.leader || p.LeaderEpoch > h.epoch {
		h.state.LeaderChanges = 1
	}
	if len(p.ISR) < len(p.Replicas) {
		h.state.UnderReplicated = 1
		h.state.keepFewest(len(p.ISR), len(p.Replicas))
	}
	all[key] = h
}

func metadataRequest(topics []string) *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return request
}

// poll ignores a failure: the client asks another broker next time.
func (all partitionHistories) poll(ctx context.Context, client *kgo.Client, topics []string) {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	response, err := metadataRequest(topics).RequestWith(ctx, client)
	if err != nil {
		return
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if t.Topic != nil {
				all.observe(*t.Topic, p)
			}
		}
	}
}

func (all partitionHistories) state() (sum ClusterState) {
	for _, h := range all {
		sum.merge(h.state)
	}
	return sum
}

// watchPartitions polls until stop is called, and once more then unless ctx has ended.
func watchPartitions(ctx context.Context, client *kgo.Client, topics []string) (stop func() ClusterState) {
	stopped, result := make(chan struct{}), make(chan ClusterState, 1)
	go func() {
		all := partitionHistories{}
		all.poll(ctx, client, topics)
		for last := false; !last; {
			select {
			case <-stopped:
				last = true
			case <-time.After(max(watchInterval, time.Duration(len(all))*watchIntervalPerPartition)):
			}
			all.poll(ctx, client, topics)
		}
		state := all.state()
		state.BrokersDown = countFenced(ctx, client)
		result <- state
	}()
	return func() ClusterState {
		close(stopped)
		return <-result
	}
}

// countFenced returns 0 if the cluster does not say.
func countFenced(ctx context.Context, client *kgo.Client) (fenced int) {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return 0
	}
	for _, b := range response.Brokers {
		if b.IsFenced {
			fenced++
		}
	}
	return fenced
}

// readStorage returns the readings of the brokers that respond, and what those say of their storage.
func readStorage(ctx context.Context, client *kgo.Client) (map[int32]resources.Reading, ClusterState) {
	ctx, cancel := context.WithTimeout(ctx, stallsTimeout)
	defer cancel()
	readings, missing, err := stalladmin.Resources(ctx, client, stallsTimeout)
	state := ClusterState{StorageKnown: err == nil && len(missing) == 0}
	for _, id := range slices.Sorted(maps.Keys(readings)) {
		storage := readings[id].Storage
		if state.StorageKnown = state.StorageKnown && storage.Counted; storage.Volatile {
			state.InMemory = append(state.InMemory, fmt.Sprint("broker ", id))
		}
	}
	return readings, state
}

// watchCluster sets the result's Cluster when stop is called. Of many topics it watches the first, to add little load.
func (r *run) watchCluster(ctx context.Context) (stop func()) {
	if _, speaksKafka := r.job.Driver.(brokerWatcher); !speaksKafka {
		return func() {}
	}
	client, err := r.observerJob().observerClient(ctx)
	if err != nil {
		return func() {} // the run is reported as unchecked
	}
	topics, storage := r.job.topics(), make(chan ClusterState, 1)
	partitions := watchPartitions(ctx, client, topics[:min(len(topics), r.job.topicsPerRequest())])
	go func() {
		_, state := readStorage(ctx, client)
		storage <- state
	}()
	return func() {
		defer client.Close()
		r.result.Cluster = partitions()
		r.result.Cluster.merge(<-storage)
	}
}
