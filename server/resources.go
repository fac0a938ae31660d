package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"ringlog/admin/endpoint"
	"ringlog/broker"
	"ringlog/group"
	"ringlog/internal/base/params"
	"ringlog/meta"
)

// resources is the JSON API: its shapes are in resource_shapes.go.
func (s *Server) resources() []endpoint.Resource {
	return s.whenReady([]endpoint.Resource{
		{Name: "broker", Get: s.brokerResource, Public: true},
		{Name: "topics", Get: s.topicsResource, Parameters: endpoint.ListParameters},
		{Name: "partitions", Get: s.partitionsResource, Parameters: endpoint.ListParameters.Texts("topic")},
		{Name: "groups", Get: s.groupsResource, Parameters: endpoint.ListParameters},
		{Name: "lag", Get: s.lagResource, Parameters: endpoint.ListParameters.Texts("group").Switches("partitions", "cluster")},
		{Name: "rebalances", Get: s.rebalancesResource, Parameters: params.Texts("group")},
	})
}

// whenReady makes resources fail unless the broker is ready.
func (s *Server) whenReady(list []endpoint.Resource) []endpoint.Resource {
	for i := range list {
		get := list[i].Get
		list[i].Get = func(ctx context.Context, question endpoint.Question) (any, error) {
			if !s.started.Load() || state(s.state.Load()) != stateReady {
				return nil, fmt.Errorf("the broker is not ready: %s", s.health(ctx).Sentence)
			}
			return get(ctx, question)
		}
	}
	return list
}

func (s *Server) brokerResource(ctx context.Context, _ endpoint.Question) (any, error) {
	health, stored, image := s.diagnose(ctx), s.engine.Metrics(), s.broker.Image()
	partitions := s.topics.look(s.broker, time.Now()).partitions
	return &brokerShape{
		Node: s.config.nodeID, Cluster: s.identity.clusterID, Kafka: s.Addr().String(), Advertised: s.advertised().String(),
		Ready: health.Ready, Healthy: health.Healthy, Sentence: health.Sentence,
		Controller: s.controller.Status().LeaderID, Topics: image.TopicCount(), Partitions: image.PartitionCount(), PartitionsLed: partitions.led,
		UnderReplicated: partitions.underReplicated, OfflineLogs: s.broker.OfflineLogs(), PoisonedLogs: stored.PoisonedLogs,
		CacheWindowSeconds: stored.CacheWindow.Seconds(), DiskBytes: stored.DiskBytes, DiskFreeBytes: stored.DiskFreeBytes, DiskKeptFreeBytes: stored.DiskFreeMin,
	}, nil
}

func (s *Server) topicsResource(_ context.Context, question endpoint.Question) (any, error) {
	s.topics.look(s.broker, time.Now())
	answer := topicsShape{Topics: []topicShape{}}
	for topic := range s.broker.Image().TopicsFrom(question.After) {
		if topic.Name == question.After {
			continue
		}
		if len(answer.Topics) == question.Limit {
			answer.Next = answer.Topics[len(answer.Topics)-1].Name
			break
		}
		if row, ok := s.topics.row(topic.ID); ok {
			answer.Topics = append(answer.Topics, shapeTopic(topic, &row))
		}
	}
	return &answer, nil
}

func shapeTopic(topic *meta.Topic, row *topicRow) topicShape {
	return topicShape{
		Name: topic.Name, ID: topic.ID.String(), Internal: topic.Internal, Partitions: len(topic.Partitions), ReplicationFactor: topic.ReplicationFactor(),
		usageShape: shapeUsage(&row.usage), ReceivedBatches: row.usage.Batches, RecordsPerBatch: row.recordsPerBatch(), BusiestPartition: row.busiest, BusiestRatio: row.busiestRatio, Advice: row.advice(),
	}
}

func shapeUsage(u *broker.Usage) usageShape {
	return usageShape{
		StoredBytes: u.StoredBytes, StoredOffsets: u.HighWatermark - u.Start, ReceivedBytes: u.Bytes, ReceivedRecords: u.Records, ProduceErrors: u.ProduceErrors,
		SentBytes: u.FetchBytes, FetchErrors: u.FetchErrors,
	}
}

func (s *Server) partitionsResource(_ context.Context, question endpoint.Question) (any, error) {
	name := question.Value("topic")
	if name == "" {
		return nil, fmt.Errorf("%w: topic is required: /v1/partitions?topic=NAME", endpoint.ErrBadQuestion)
	}
	topic, err := s.broker.Topic([]byte(name))
	if err != nil {
		return nil, fmt.Errorf("topic %q: %w", name, endpoint.ErrNotFound)
	}
	from := 0
	if question.After != "" {
		last, err := strconv.ParseUint(question.After, 10, 31) // as partitions are numbered: one more fits an int
		if err != nil {
			return nil, fmt.Errorf("%w: after is %q, not a partition", endpoint.ErrBadQuestion, question.After)
		}
		from = int(last) + 1
	}
	answer := partitionsShape{Topic: topic.Name, Partitions: []partitionShape{}}
	for i := from; i < len(topic.Partitions); i++ {
		if len(answer.Partitions) == question.Limit {
			answer.Next = strconv.Itoa(i - 1)
			break
		}
		partition := &topic.Partitions[i]
		usage, _ := topic.Usage(partition.ID)
		answer.Partitions = append(answer.Partitions, partitionShape{
			Partition: partition.ID, Leader: partition.Leader, LeaderEpoch: partition.LeaderEpoch, Replicas: partition.Replicas, ISR: partition.ISR,
			StartOffset: s.broker.Tiers().LogStart(topic, partition.ID, usage.Start), EndOffset: usage.HighWatermark, usageShape: shapeUsage(&usage),
		})
	}
	return &answer, nil
}

func (s *Server) groupsResource(ctx context.Context, question endpoint.Question) (any, error) {
	answers, err := broker.AskAllGroups[*group.Listed](ctx, s.broker, func() any { return new(group.List) })
	if err != nil {
		return nil, err
	}
	answer := groupsShape{Groups: []groupShape{}}
	for _, listed := range answers {
		for i := range listed.Groups {
			from := &listed.Groups[i]
			if id := groupName(from.GroupID); id > question.After {
				answer.Groups = append(answer.Groups, groupShape{ID: id, State: from.State, Type: from.Type, ProtocolType: from.ProtocolType})
			}
		}
	}
	slices.SortFunc(answer.Groups, func(a, b groupShape) int { return cmp.Compare(a.ID, b.ID) })
	if len(answer.Groups) > question.Limit {
		answer.Groups = slices.Clone(answer.Groups[:question.Limit])
		answer.Next = answer.Groups[question.Limit-1].ID
	}
	return &answer, nil
}
