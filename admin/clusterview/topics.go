package clusterview

import (
	"context"
	"iter"
	"maps"
	"slices"

	"ringlog/broker"
)

// Topic has the figures of a topic.
type Topic struct {
	Rates
	// StoredBytes is the local storage of all replicas, and LeaderBytes that of the leaders.
	StoredBytes int64 `json:"stored_bytes"`
	LeaderBytes int64 `json:"leader_bytes"`
	// Records is the sum of end minus start offsets, including tiered storage.
	Records int64 `json:"records"`
}

// Partition has the figures of a partition.
type Partition struct {
	Partition int32 `json:"partition"`
	// Known says that the leader responded. Start, End and StoredBytes are its figures.
	Known       bool  `json:"known"`
	Start       int64 `json:"start_offset"`
	End         int64 `json:"end_offset"`
	StoredBytes int64 `json:"stored_bytes"`
	Rates
	// Replicas are those that responded and are online, by broker id.
	Replicas []Replica `json:"replicas"`
}

// Replica is one broker's copy of a partition. It holds the offsets from LocalStart to below End.
type Replica struct {
	Node          int32 `json:"node"`
	LocalStart    int64 `json:"local_start_offset"`
	End           int64 `json:"log_end_offset"`
	HighWatermark int64 `json:"high_watermark"`
	StoredBytes   int64 `json:"stored_bytes"`
}

type replicaReport struct {
	Replica
	Partition int32
	Leads     bool
	Start     int64
	Rates     Rates `json:",omitzero"`
}

// Topics returns the topics of which some broker reported a replica, by name.
func (v *View) Topics(ctx context.Context) (map[string]Topic, []Missing) {
	return merged(ctx, v.topics, struct{}{}, func(reports map[int32]map[string]Topic) map[string]Topic {
		all := map[string]Topic{}
		for _, report := range reports {
			for name, part := range report {
				topic := all[name]
				topic.add(part)
				all[name] = topic
			}
		}
		return all
	})
}

func (t *Topic) add(other Topic) {
	t.Rates.Add(other.Rates, 1)
	t.StoredBytes += other.StoredBytes
	t.LeaderBytes += other.LeaderBytes
	t.Records += other.Records
}

func (v *View) serveTopics(context.Context, struct{}) (map[string]Topic, error) {
	all := map[string]Topic{}
	for topic := range v.broker().Topics() {
		var sum Topic
		local := false
		for replica := range v.localReplicas(topic) {
			part := Topic{Rates: replica.Rates, StoredBytes: replica.StoredBytes}
			if replica.Leads {
				part.LeaderBytes, part.Records = replica.StoredBytes, replica.HighWatermark-replica.Start
			}
			sum.add(part)
			local = true
		}
		if local {
			all[topic.Name] = sum
		}
	}
	return all, nil
}

// Partitions returns the partitions of a topic in order, or nil if there is no such topic.
func (v *View) Partitions(ctx context.Context, topic string) ([]Partition, []Missing) {
	found, exists := v.broker().Image().Topic(topic)
	if !exists {
		return nil, nil
	}
	reports, missing := v.replicas.All(ctx, topic)
	partitions := make([]Partition, len(found.Partitions))
	for i := range partitions {
		partitions[i].Partition = int32(i)
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, report := range reports[node] {
			if report.Partition < 0 || int(report.Partition) >= len(partitions) { // that broker has newer metadata
				continue
			}
			p := &partitions[report.Partition]
			p.Replicas = append(p.Replicas, report.Replica)
			p.Rates.Add(report.Rates, 1)
			if report.Leads && (!p.Known || found.Partitions[report.Partition].Leader == node) {
				p.Known, p.Start, p.End, p.StoredBytes = true, report.Start, report.HighWatermark, report.StoredBytes
			}
		}
	}
	return partitions, missing
}

func (v *View) serveReplicas(_ context.Context, name string) ([]replicaReport, error) {
	if topic, err := v.broker().Topic([]byte(name)); err == nil {
		return slices.Collect(v.localReplicas(topic)), nil
	}
	return nil, nil
}

func (v *View) localReplicas(topic *broker.Topic) iter.Seq[replicaReport] {
	return func(yield func(replicaReport) bool) {
		b := v.broker()
		for i := range topic.Partitions {
			partition := int32(i)
			frontiers, open := topic.LocalFrontiers(partition)
			if !open {
				continue
			}
			usage, _ := topic.Usage(partition)
			if !yield(replicaReport{
				Replica:   Replica{b.NodeID(), frontiers.Start, frontiers.Next, frontiers.HighWatermark, usage.StoredBytes},
				Partition: partition, Leads: topic.Partitions[i].Leader == b.NodeID(),
				Start: b.Tiers().LogStart(topic, partition, frontiers.Start), Rates: v.meters.rates(topic.ID, i),
			}) {
				return
			}
		}
	}
}
