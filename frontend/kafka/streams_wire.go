package kafka

// Conversions between the messages of streams groups and the coordinator's types.

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/group"
	"ringlog/group/streams"
)

// convertList keeps the difference between a null list and an empty one.
func convertList[From, To any](list []From, convert func(From) To) []To {
	if list == nil {
		return nil
	}
	converted := make([]To, len(list))
	for i, element := range list {
		converted[i] = convert(element)
	}
	return converted
}

type wireKeyValue = struct {
	Key, Value  string
	UnknownTags kmsg.Tags
}

func decodeKeyValue[T ~wireKeyValue](pair T) streams.KeyValue {
	return streams.KeyValue{Key: wireKeyValue(pair).Key, Value: wireKeyValue(pair).Value}
}

func encodeKeyValue[T ~wireKeyValue](pair streams.KeyValue) T {
	return T{Key: pair.Key, Value: pair.Value}
}

func decodeTopicInfo(t kmsg.TopicInfo) streams.TopicInfo {
	return streams.TopicInfo{Name: t.Topic, Partitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor, Configs: convertList(t.Configs, decodeKeyValue)}
}

func encodeTopicInfo(t streams.TopicInfo) kmsg.TopicInfo {
	return kmsg.TopicInfo{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.ReplicationFactor, Configs: convertList(t.Configs, encodeKeyValue[kmsg.TopicInfoConfig])}
}

func decodeTopology(t *kmsg.StreamsGroupHeartbeatRequestTopology) *streams.Topology {
	if t == nil {
		return nil
	}
	return &streams.Topology{Epoch: t.Epoch, Subtopologies: convertList(t.Subtopologies, decodeSubtopology)}
}

func decodeSubtopology(s kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) streams.Subtopology {
	return streams.Subtopology{ID: s.SubtopologyID, SourceTopics: s.SourceTopics, SourceTopicRegex: s.SourceTopicRegex, RepartitionSinkTopics: s.RepartitionSinkTopics,
		StateChangelogTopics: convertList(s.StateChangelogTopics, decodeTopicInfo), RepartitionSourceTopics: convertList(s.RepartitionSourceTopics, decodeTopicInfo),
		CopartitionGroups: convertList(s.CopartitionGroups, func(g kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup) streams.CopartitionGroup {
			return streams.CopartitionGroup{SourceTopics: g.SourceTopics, SourceTopicRegex: g.SourceTopicRegex, RepartitionSourceTopics: g.RepartitionSourceTopics}
		})}
}

func decodeTasks(list []kmsg.TaskIDs) streams.Tasks {
	var tasks []streams.Task
	for _, of := range list {
		const idBytesMax = 256 // longer than any valid id; bounds the cost of sorting
		id := of.SubtopologyID[:min(len(of.SubtopologyID), idBytesMax)]
		for _, partition := range of.Partitions {
			tasks = append(tasks, streams.Task{Subtopology: id, Partition: partition})
		}
	}
	return streams.NewTasks(tasks...)
}

func encodeTasks(tasks streams.Tasks) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for id, partitions := range tasks.BySubtopology() {
		list = append(list, kmsg.TaskIDs{SubtopologyID: id, Partitions: partitions})
	}
	return list
}

func decodeTaskOffset(o kmsg.TaskOffset) group.StreamsTaskOffset {
	return group.StreamsTaskOffset{Task: streams.Task{Subtopology: o.SubtopologyID, Partition: o.Partition}, Offset: o.Offset}
}

func encodeTaskOffset(o group.StreamsTaskOffset) kmsg.TaskOffset {
	return kmsg.TaskOffset{SubtopologyID: o.Task.Subtopology, Partition: o.Task.Partition, Offset: o.Offset}
}

func encodeEndpointPartitions(e group.StreamsEndpointPartitions) (to kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint) {
	to.UserEndpoint = kmsg.Endpoint{Host: e.Endpoint.Host, Port: e.Endpoint.Port}
	for _, of := range e.Active {
		to.ActivePartitions = append(to.ActivePartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{Topic: of.Topic, Partitions: of.Partitions})
	}
	for _, of := range e.Standby {
		to.StandbyPartitions = append(to.StandbyPartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{Topic: of.Topic, Partitions: of.Partitions})
	}
	return to
}
