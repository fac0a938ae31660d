package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/security"
	"ringlog/meta"
)

func guardMetadata(g guard, q *kmsg.MetadataRequest, r *kmsg.MetadataResponse) {
	denied := withhold[kmsg.MetadataResponseTopic](g, &q.Topics, func(t kmsg.MetadataRequestTopic) error {
		return g.topicByEither(meta.OpDescribe, orEmpty(t.Topic), t.TopicID)
	})
	if g.serve(); len(q.Topics) == 0 && len(denied) > 0 { // version 0 takes the emptied list for all topics
		r.Topics = nil
	}
	r.Topics = slices.DeleteFunc(r.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == 0 && g.hidden(meta.ACLTopic, *t.Topic) })
	for i := range r.Topics {
		g.restrict(&r.Topics[i].AuthorizedOperations, meta.ACLTopic, orEmpty(r.Topics[i].Topic))
	}
	g.restrict(&r.AuthorizedOperations, meta.ACLCluster, meta.ClusterResourceName)
	r.Topics = append(r.Topics, denied...)
}

// guardDescribeTopicPartitions leaves filtering a full listing to the handler, whose cursor must not name a hidden topic.
func guardDescribeTopicPartitions(g guard, q *kmsg.DescribeTopicPartitionsRequest, r *kmsg.DescribeTopicPartitionsResponse) {
	each(g, &q.Topics, &r.Topics, func(t kmsg.DescribeTopicPartitionsRequestTopic) error { return g.topic(meta.OpDescribe, t.Topic) })
	for i := range r.Topics {
		g.restrict(&r.Topics[i].AuthorizedOperations, meta.ACLTopic, orEmpty(r.Topics[i].Topic))
	}
}

// mutate charges partitions to controller_mutation_rate. Versions before strictFrom are only muted (KIP-599).
func (g guard) mutate(partitions int, strictFrom int16) error {
	partitions = min(max(partitions, 1), partitionCountMax)
	if g.version >= strictFrom {
		return g.Reserve(security.MutationRate, g.clientID, partitions)
	}
	g.Charge(security.MutationRate, g.clientID, partitions)
	return nil
}

func (g guard) partitionCount(name string, id meta.TopicID) int {
	image := g.session.protocol.broker.Image()
	if topic, ok := image.Topic(name); ok {
		return len(topic.Partitions)
	}
	if topic, ok := image.TopicByID(id); ok {
		return len(topic.Partitions)
	}
	return 0
}

func guardCreateTopics(g guard, q *kmsg.CreateTopicsRequest, r *kmsg.CreateTopicsResponse) {
	each(g, &q.Topics, &r.Topics, func(t kmsg.CreateTopicsRequestTopic) error {
		if err := g.CheckCreate(t.Topic); err != nil || q.ValidateOnly {
			return err
		}
		return g.mutate(max(int(t.NumPartitions), len(t.ReplicaAssignment)), 6)
	})
	for i := range r.Topics {
		if t := &r.Topics[i]; !g.Allows(meta.OpDescribeConfigs, meta.ACLTopic, t.Topic) {
			t.Configs, t.ConfigErrorCode = nil, code(security.ErrTopicDenied)
		}
	}
}

func guardCreatePartitions(g guard, q *kmsg.CreatePartitionsRequest, r *kmsg.CreatePartitionsResponse) {
	each(g, &q.Topics, &r.Topics, func(t kmsg.CreatePartitionsRequestTopic) error {
		if err := g.topic(meta.OpAlter, t.Topic); err != nil || q.ValidateOnly {
			return err
		}
		return g.mutate(int(t.Count)-g.partitionCount(t.Topic, meta.TopicID{}), 3)
	})
}

func guardDeleteTopics(g guard, q *kmsg.DeleteTopicsRequest, r *kmsg.DeleteTopicsResponse) {
	for _, name := range q.TopicNames {
		q.Topics = append(q.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	q.TopicNames = nil
	each(g, &q.Topics, &r.Topics, func(t kmsg.DeleteTopicsRequestTopic) error {
		if err := g.topicByEither(meta.OpDelete, orEmpty(t.Topic), t.TopicID); err != nil {
			return err
		}
		return g.mutate(g.partitionCount(orEmpty(t.Topic), t.TopicID), 5)
	})
}
