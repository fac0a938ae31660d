package kafka

// ShareGroupHeartbeat (key 76) and ShareGroupDescribe (key 77): version 1 (KIP-932).
//
// A member gets its assignment in the response to its first heartbeat. A group of another type is GROUP_ID_NOT_FOUND.

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/group"
	"ringlog/meta"
)

// commandLineSoftware is the name that the ringlog command gives in ApiVersions.
const commandLineSoftware = "ringlog"

func shareGroupHeartbeat(ctx context.Context, c *call, asked *kmsg.ShareGroupHeartbeatRequest, answer *kmsg.ShareGroupHeartbeatResponse) {
	client := c.session.software.Load()
	isCommand := client != nil && client.name == commandLineSoftware
	beat, err := c.session.protocol.broker.ShareHeartbeat(ctx, &group.ShareHeartbeat{
		GroupID: asked.GroupID, MemberID: asked.MemberID, Epoch: asked.MemberEpoch, RackID: asked.RackID, Names: asked.SubscribedTopicNames,
		ClientID: c.clientID, ClientHost: clientHost(c.session.conn.RemoteAddr()),
		RinglogWorker: isCommand, AllPartitions: isCommand,
	})
	if err != nil {
		answer.ErrorCode, answer.ErrorMessage = c.answerTo(err)
		return
	}
	answer.MemberID, answer.MemberEpoch, answer.HeartbeatIntervalMillis = &beat.MemberID, beat.Epoch, beat.HeartbeatIntervalMillis
	if beat.HasAssignment {
		answer.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{TopicPartitions: assignedTopics[kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition](beat.Assignment)}
	}
}

func shareGroupDescribe(ctx context.Context, c *call, asked *kmsg.ShareGroupDescribeRequest, answer *kmsg.ShareGroupDescribeResponse) {
	describer[*group.ConsumerGroupDescription]{
		operations: asked.IncludeAuthorizedOperations, errorOf: errorOfDescription,
		ask: func(b *broker.Broker, id string) broker.GroupAnswer {
			return b.StartAskGroup(id, &group.DescribeShareGroup{GroupID: id})
		},
	}.each(ctx, c, asked.GroupIDs, func(r groupResult, described *group.ConsumerGroupDescription) {
		one := kmsg.ShareGroupDescribeResponseGroup{GroupID: r.id, ErrorCode: r.code, ErrorMessage: r.message, AuthorizedOperations: r.operations}
		if described != nil {
			describeShareGroup(&one, described)
		}
		answer.Groups = append(answer.Groups, one)
	})
}

func describeShareGroup(one *kmsg.ShareGroupDescribeResponseGroup, described *group.ConsumerGroupDescription) {
	one.GroupState, one.GroupEpoch, one.AssignmentEpoch, one.Assignor = described.State, described.Epoch, described.AssignmentEpoch, described.Assignor
	for _, m := range described.Members {
		member := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: m.MemberID, RackID: orNull(m.RackID), MemberEpoch: m.Epoch,
			ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopicNames: m.Names}
		for _, of := range m.Assigned {
			member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: of.ID, Topic: of.Topic, Partitions: of.Partitions})
		}
		one.Members = append(one.Members, member)
	}
}

func guardShareGroupDescribe(g guard, q *kmsg.ShareGroupDescribeRequest, r *kmsg.ShareGroupDescribeResponse) {
	each(g, &q.GroupIDs, &r.Groups, g.describeGroup)
	for i := range r.Groups {
		one := &r.Groups[i]
		g.restrict(&one.AuthorizedOperations, meta.ACLGroup, one.GroupID)
		if slices.ContainsFunc(one.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
			return g.hidesTopic(m.SubscribedTopicNames...)
		}) {
			one.Members, one.ErrorCode = nil, g.failed(security.ErrTopicDenied)
		}
	}
}

// deadLetterTarget requires Write on the topic that a setting of a group names for dead letters.
func (g guard) deadLetterTarget(kind kmsg.ConfigResourceType, name string, value *string) error {
	if topic := strings.TrimSpace(orEmpty(value)); kind == kmsg.ConfigResourceTypeGroupConfig && name == meta.ShareDeadLetterTopic.Name && topic != "" {
		return g.topic(meta.OpWrite, topic)
	}
	return nil
}
