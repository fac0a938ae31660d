package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// rules has the operations that each control API requires. Registering an API without a rule panics.
// Produce and Fetch are in guard_records.go.
var rules = map[kmsg.Key]rule{
	kmsg.ApiVersions:      unrestricted,
	kmsg.SASLHandshake:    unrestricted,
	kmsg.SASLAuthenticate: unrestricted,

	kmsg.GetTelemetrySubscriptions: unrestricted,
	kmsg.PushTelemetry:             unrestricted,

	kmsg.DescribeACLs:                 onCluster(meta.OpDescribe),
	kmsg.DescribeLogDirs:              onCluster(meta.OpDescribe),
	kmsg.DescribeQuorum:               onCluster(meta.OpDescribe),
	kmsg.ListPartitionReassignments:   onCluster(meta.OpDescribe),
	kmsg.DescribeUserSCRAMCredentials: onCluster(meta.OpDescribe),
	kmsg.DescribeClientQuotas:         onCluster(meta.OpDescribeConfigs),
	kmsg.AlterPartitionAssignments:    onCluster(meta.OpAlter),
	kmsg.UpdateFeatures:               onCluster(meta.OpAlter),
	kmsg.UnregisterBroker:             onCluster(meta.OpAlter),
	kmsg.UnregisterController:         onCluster(meta.OpAlter),
	kmsg.AddRaftVoter:                 onCluster(meta.OpAlter),
	kmsg.RemoveRaftVoter:              onCluster(meta.OpAlter),

	// Authorized by package security.
	kmsg.CreateDelegationToken:   unrestricted,
	kmsg.RenewDelegationToken:    unrestricted,
	kmsg.ExpireDelegationToken:   unrestricted,
	kmsg.DescribeDelegationToken: unrestricted,

	kmsg.Metadata:                  typed(guardMetadata),
	kmsg.DescribeTopicPartitions:   typed(guardDescribeTopicPartitions),
	kmsg.CreateTopics:              typed(guardCreateTopics),
	kmsg.CreatePartitions:          unrestricted, // authorized by package mutation
	kmsg.DeleteTopics:              unrestricted, // likewise
	kmsg.FindCoordinator:           typed(guardFindCoordinator),
	kmsg.OffsetFetch:               typed(guardOffsetFetch),
	kmsg.ConsumerGroupHeartbeat:    typed(guardConsumerGroupHeartbeat),
	kmsg.ConsumerGroupDescribe:     typed(guardConsumerGroupDescribe),
	kmsg.AddPartitionsToTxn:        typed(guardAddPartitionsToTxn),
	kmsg.DescribeTransactions:      typed(guardDescribeTransactions),
	kmsg.AlterReplicaLogDirs:       typed(guardAlterReplicaLogDirs),
	kmsg.AlterClientQuotas:         typed(guardAlterClientQuotas),
	kmsg.AlterUserSCRAMCredentials: typed(guardAlterUserSCRAMCredentials),

	kmsg.ShareGroupDescribe:        typed(guardShareGroupDescribe),
	kmsg.DescribeShareGroupOffsets: typed(guardDescribeShareGroupOffsets),
	kmsg.StreamsGroupHeartbeat:     typed(guardStreamsGroupHeartbeat),
	kmsg.StreamsGroupDescribe:      typed(guardStreamsGroupDescribe),
	kmsg.StreamsGroupTopologyDescriptionUpdate: typed(func(g guard, q *kmsg.StreamsGroupTopologyDescriptionUpdateRequest, r *kmsg.StreamsGroupTopologyDescriptionUpdateResponse) {
		g.whole(&r.ErrorCode, g.group(meta.OpRead, q.Group))
	}),
	kmsg.ShareGroupHeartbeat: typed(func(g guard, q *kmsg.ShareGroupHeartbeatRequest, r *kmsg.ShareGroupHeartbeatResponse) {
		g.whole(&r.ErrorCode, g.CheckSubscription(q.GroupID, q.SubscribedTopicNames))
	}),
	// The handlers of these two check topics, because a session has more of them than a request names.
	kmsg.ShareFetch: typed(func(g guard, q *kmsg.ShareFetchRequest, r *kmsg.ShareFetchResponse) {
		g.whole(&r.ErrorCode, g.group(meta.OpRead, orEmpty(q.GroupID)))
	}),
	kmsg.ShareAcknowledge: typed(func(g guard, q *kmsg.ShareAcknowledgeRequest, r *kmsg.ShareAcknowledgeResponse) {
		g.whole(&r.ErrorCode, g.group(meta.OpRead, orEmpty(q.GroupID)))
	}),
	kmsg.AlterShareGroupOffsets: typed(func(g guard, q *kmsg.AlterShareGroupOffsetsRequest, r *kmsg.AlterShareGroupOffsetsResponse) {
		if r.ErrorCode = g.failed(g.group(meta.OpRead, q.GroupID)); r.ErrorCode == 0 {
			each(g, &q.Topics, &r.Topics, func(t kmsg.AlterShareGroupOffsetsRequestTopic) error { return g.topic(meta.OpRead, t.Topic) })
		}
	}),
	kmsg.DeleteShareGroupOffsets: typed(func(g guard, q *kmsg.DeleteShareGroupOffsetsRequest, r *kmsg.DeleteShareGroupOffsetsResponse) {
		if r.ErrorCode = g.failed(g.group(meta.OpDelete, q.GroupID)); r.ErrorCode == 0 {
			each(g, &q.Topics, &r.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) error { return g.topic(meta.OpRead, t.Topic) })
		}
	}),

	kmsg.ListOffsets: typed(func(g guard, q *kmsg.ListOffsetsRequest, r *kmsg.ListOffsetsResponse) {
		each(g, &q.Topics, &r.Topics, func(t kmsg.ListOffsetsRequestTopic) error { return g.topic(meta.OpDescribe, t.Topic) })
	}),
	kmsg.OffsetForLeaderEpoch: typed(func(g guard, q *kmsg.OffsetForLeaderEpochRequest, r *kmsg.OffsetForLeaderEpochResponse) {
		each(g, &q.Topics, &r.Topics, func(t kmsg.OffsetForLeaderEpochRequestTopic) error { return g.topic(meta.OpDescribe, t.Topic) })
	}),
	kmsg.DeleteRecords: typed(func(g guard, q *kmsg.DeleteRecordsRequest, r *kmsg.DeleteRecordsResponse) {
		each(g, &q.Topics, &r.Topics, func(t kmsg.DeleteRecordsRequestTopic) error { return g.topic(meta.OpDelete, t.Topic) })
	}),
	kmsg.DescribeProducers: typed(func(g guard, q *kmsg.DescribeProducersRequest, r *kmsg.DescribeProducersResponse) {
		each(g, &q.Topics, &r.Topics, func(t kmsg.DescribeProducersRequestTopic) error { return g.topic(meta.OpRead, t.Topic) })
	}),
	kmsg.JoinGroup: typed(func(g guard, q *kmsg.JoinGroupRequest, r *kmsg.JoinGroupResponse) {
		g.whole(&r.ErrorCode, g.group(meta.OpRead, q.Group))
	}),
	kmsg.SyncGroup: typed(func(g guard, q *kmsg.SyncGroupRequest, r *kmsg.SyncGroupResponse) {
		g.whole(&r.ErrorCode, g.group(meta.OpRead, q.Group))
	}),
	kmsg.Heartbeat: typed(func(g guard, q *kmsg.HeartbeatRequest, r *kmsg.HeartbeatResponse) {
		g.whole(&r.ErrorCode, g.group(meta.OpRead, q.Group))
	}),
	kmsg.LeaveGroup: typed(func(g guard, q *kmsg.LeaveGroupRequest, r *kmsg.LeaveGroupResponse) {
		g.whole(&r.ErrorCode, g.group(meta.OpRead, q.Group))
	}),
	kmsg.OffsetCommit: typed(func(g guard, q *kmsg.OffsetCommitRequest, r *kmsg.OffsetCommitResponse) {
		eachUnless(g.group(meta.OpRead, q.Group), g, &q.Topics, &r.Topics, func(t kmsg.OffsetCommitRequestTopic) error {
			return g.topicByEither(meta.OpRead, t.Topic, t.TopicID)
		})
	}),
	kmsg.OffsetDelete: typed(func(g guard, q *kmsg.OffsetDeleteRequest, r *kmsg.OffsetDeleteResponse) {
		if r.ErrorCode = g.failed(g.group(meta.OpDelete, q.Group)); r.ErrorCode == 0 {
			each(g, &q.Topics, &r.Topics, func(t kmsg.OffsetDeleteRequestTopic) error { return g.topic(meta.OpRead, t.Topic) })
		}
	}),
	kmsg.DescribeGroups: typed(func(g guard, q *kmsg.DescribeGroupsRequest, r *kmsg.DescribeGroupsResponse) {
		each(g, &q.Groups, &r.Groups, func(id string) error { return g.group(meta.OpDescribe, id) })
		for i := range r.Groups {
			g.restrict(&r.Groups[i].AuthorizedOperations, meta.ACLGroup, r.Groups[i].Group)
		}
	}),
	kmsg.DeleteGroups: typed(func(g guard, q *kmsg.DeleteGroupsRequest, r *kmsg.DeleteGroupsResponse) {
		each(g, &q.Groups, &r.Groups, func(id string) error { return g.group(meta.OpDelete, id) })
	}),
	kmsg.ListGroups: typed(func(g guard, _ *kmsg.ListGroupsRequest, r *kmsg.ListGroupsResponse) {
		if g.serve(); g.hidden(meta.ACLCluster, meta.ClusterResourceName) {
			r.Groups = slices.DeleteFunc(r.Groups, func(l kmsg.ListGroupsResponseGroup) bool { return g.hidden(meta.ACLGroup, l.Group) })
		}
	}),
	kmsg.InitProducerID: typed(func(g guard, q *kmsg.InitProducerIDRequest, r *kmsg.InitProducerIDResponse) {
		if g.whole(&r.ErrorCode, g.CheckProducer(orEmpty(q.TransactionalID))); r.ErrorCode != 0 {
			r.ProducerID, r.ProducerEpoch = -1, -1
		}
	}),
	kmsg.AddOffsetsToTxn: typed(func(g guard, q *kmsg.AddOffsetsToTxnRequest, r *kmsg.AddOffsetsToTxnResponse) {
		g.whole(&r.ErrorCode, cmp.Or(g.transaction(q.TransactionalID), g.group(meta.OpRead, q.Group)))
	}),
	kmsg.EndTxn: typed(func(g guard, q *kmsg.EndTxnRequest, r *kmsg.EndTxnResponse) {
		g.whole(&r.ErrorCode, g.transaction(q.TransactionalID))
	}),
	kmsg.TxnOffsetCommit: typed(func(g guard, q *kmsg.TxnOffsetCommitRequest, r *kmsg.TxnOffsetCommitResponse) {
		denial := cmp.Or(g.transaction(q.TransactionalID), g.group(meta.OpRead, q.Group))
		eachUnless(denial, g, &q.Topics, &r.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) error {
			return g.topicByEither(meta.OpRead, t.Topic, t.TopicID)
		})
	}),
	kmsg.WriteTxnMarkers: typed(func(g guard, q *kmsg.WriteTxnMarkersRequest, r *kmsg.WriteTxnMarkersResponse) {
		denial := g.CheckCluster(meta.OpAlter)
		if denial == nil {
			g.serve()
			return
		}
		r.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(q.Markers))
		for i, marker := range q.Markers {
			r.Markers[i].ProducerID = marker.ProducerID
			eachUnless(denial, g, &marker.Topics, &r.Markers[i].Topics, nil)
		}
	}),
	kmsg.ListTransactions: typed(func(g guard, _ *kmsg.ListTransactionsRequest, r *kmsg.ListTransactionsResponse) {
		g.serve()
		r.TransactionStates = slices.DeleteFunc(r.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return g.hidden(meta.ACLTransactionalID, t.TransactionalID)
		})
	}),
	kmsg.DescribeConfigs: typed(func(g guard, q *kmsg.DescribeConfigsRequest, r *kmsg.DescribeConfigsResponse) {
		each(g, &q.Resources, &r.Resources, func(c kmsg.DescribeConfigsRequestResource) error {
			return g.config(meta.OpDescribeConfigs, c.ResourceType, c.ResourceName)
		})
	}),
	kmsg.AlterConfigs: typed(func(g guard, q *kmsg.AlterConfigsRequest, r *kmsg.AlterConfigsResponse) {
		each(g, &q.Resources, &r.Resources, func(c kmsg.AlterConfigsRequestResource) error {
			err := g.config(meta.OpAlterConfigs, c.ResourceType, c.ResourceName)
			for i := 0; err == nil && i < len(c.Configs); i++ {
				err = g.deadLetterTarget(c.ResourceType, c.Configs[i].Name, c.Configs[i].Value)
			}
			return err
		})
	}),
	kmsg.IncrementalAlterConfigs: typed(func(g guard, q *kmsg.IncrementalAlterConfigsRequest, r *kmsg.IncrementalAlterConfigsResponse) {
		each(g, &q.Resources, &r.Resources, func(c kmsg.IncrementalAlterConfigsRequestResource) error {
			err := g.config(meta.OpAlterConfigs, c.ResourceType, c.ResourceName)
			for i := 0; err == nil && i < len(c.Configs); i++ {
				err = g.deadLetterTarget(c.ResourceType, c.Configs[i].Name, c.Configs[i].Value)
			}
			return err
		})
	}),
	kmsg.ListConfigResources: typed(func(g guard, _ *kmsg.ListConfigResourcesRequest, r *kmsg.ListConfigResourcesResponse) {
		g.whole(&r.ErrorCode, g.CheckCluster(meta.OpDescribeConfigs))
		r.ConfigResources = slices.DeleteFunc(r.ConfigResources, func(c kmsg.ListConfigResourcesResponseConfigResource) bool {
			resource, named := configResources[kmsg.ConfigResourceType(c.Type)]
			return named && g.hidden(resource, c.Name)
		})
	}),
	kmsg.CreateACLs: typed(func(g guard, q *kmsg.CreateACLsRequest, r *kmsg.CreateACLsResponse) {
		eachUnless(g.CheckCluster(meta.OpAlter), g, &q.Creations, &r.Results, nil)
	}),
	kmsg.DeleteACLs: typed(func(g guard, q *kmsg.DeleteACLsRequest, r *kmsg.DeleteACLsResponse) {
		eachUnless(g.CheckCluster(meta.OpAlter), g, &q.Filters, &r.Results, nil)
	}),
	kmsg.ElectLeaders: typed(func(g guard, q *kmsg.ElectLeadersRequest, r *kmsg.ElectLeadersResponse) {
		denial := g.CheckCluster(meta.OpAlter)
		r.ErrorCode = g.failed(denial)
		eachUnless(denial, g, &q.Topics, &r.Topics, nil)
	}),
	kmsg.DescribeCluster: typed(func(g guard, _ *kmsg.DescribeClusterRequest, r *kmsg.DescribeClusterResponse) {
		g.serve()
		g.restrict(&r.ClusterAuthorizedOperations, meta.ACLCluster, meta.ClusterResourceName)
	}),
}

var configResources = map[kmsg.ConfigResourceType]meta.ACLResource{
	kmsg.ConfigResourceTypeTopic: meta.ACLTopic, kmsg.ConfigResourceTypeGroupConfig: meta.ACLGroup,
}

func (g guard) config(op meta.Operation, kind kmsg.ConfigResourceType, name string) error {
	if kind == kmsg.ConfigResourceTypeTopic && op == meta.OpAlterConfigs {
		_, err := g.mutations(0).Admit(op, name)
		return err
	}
	if resource, named := configResources[kind]; named {
		return g.Check(op, resource, name)
	}
	return g.CheckCluster(op)
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}
