package kafka

// StreamsGroupDescribe (key 89): versions 0 to 1. StreamsGroupTopologyDescriptionUpdate (key 93): version 0.
//
// Version 1 adds the assignor and the processor graph (KIP-1331). Like Kafka without a plugin, Ringlog stores no
// graph and never asks a client for one.

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/frontend/security"
	"ringlog/group"
	"ringlog/group/streams"
	"ringlog/meta"
)

const topologyDescriptionNotStored = 1

type describedSubtopology = kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology

func streamsGroupDescribe(ctx context.Context, c *call, request *kmsg.StreamsGroupDescribeRequest, response *kmsg.StreamsGroupDescribeResponse) {
	describer[*group.StreamsGroupDescription]{
		unavailable: c.session.protocol.checkStreams(), operations: request.IncludeAuthorizedOperations,
		errorOf: func(d *group.StreamsGroupDescription) error { return d.Err },
		ask: func(b *broker.Broker, id string) broker.GroupAnswer {
			return b.StartAskGroup(id, &group.DescribeStreamsGroup{GroupID: id})
		},
	}.each(ctx, c, request.Groups, func(r groupResult, d *group.StreamsGroupDescription) {
		one := kmsg.StreamsGroupDescribeResponseGroup{Group: r.id, ErrorCode: r.code, ErrorMessage: r.message, AuthorizedOperations: r.operations}
		if d != nil {
			one.State, one.Epoch, one.AssignmentEpoch, one.AssignorName = d.State, d.Epoch, d.AssignmentEpoch, &d.Assignor
			one.Topology = &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: d.Topology.Epoch,
				Subtopologies: append([]describedSubtopology{}, convertList(d.Topology.Subtopologies, describeSubtopology)...)}
			one.Members = convertList(d.Members, describeStreamsMember)
			if request.IncludeTopologyDescription {
				one.TopologyDescriptionStatus = topologyDescriptionNotStored
			}
		}
		response.Groups = append(response.Groups, one)
	})
}

func describeSubtopology(s streams.Subtopology) describedSubtopology {
	return describedSubtopology{SubtopologyID: s.ID, SourceTopics: s.SourceTopics, RepartitionSinkTopics: s.RepartitionSinkTopics,
		StateChangelogTopics: convertList(s.StateChangelogTopics, encodeTopicInfo), RepartitionSourceTopics: convertList(s.RepartitionSourceTopics, encodeTopicInfo)}
}

func describeStreamsMember(m group.StreamsMemberDescription) kmsg.StreamsGroupDescribeResponseGroupMember {
	member := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: m.MemberID, MemberEpoch: m.Epoch, InstanceID: orNull(m.InstanceID), RackID: orNull(m.RackID),
		ClientID: m.ClientID, ClientHost: m.ClientHost, TopologyEpoch: m.TopologyEpoch, ProcessID: m.ProcessID,
		ClientTags:  convertList(m.Tags, encodeKeyValue[kmsg.StreamsGroupDescribeResponseGroupMemberClientTag]),
		TaskOffsets: convertList(m.Offsets, encodeTaskOffset), TaskEndOffsets: convertList(m.EndOffsets, encodeTaskOffset),
		Assignment:       kmsg.StreamsAssignment{ActiveTasks: encodeTasks(m.Assigned.Active), StandbyTasks: encodeTasks(m.Assigned.Standby)},
		TargetAssignment: kmsg.StreamsAssignment{ActiveTasks: encodeTasks(m.Target.Active), StandbyTasks: encodeTasks(m.Target.Standby)},
	}
	if m.Endpoint != nil {
		member.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: m.Endpoint.Host, Port: m.Endpoint.Port}
	}
	return member
}

func guardStreamsGroupDescribe(g guard, q *kmsg.StreamsGroupDescribeRequest, r *kmsg.StreamsGroupDescribeResponse) {
	each(g, &q.Groups, &r.Groups, g.describeGroup)
	hidden := func(s describedSubtopology) bool {
		internal := convertList(slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics), func(t kmsg.TopicInfo) string { return t.Topic })
		return g.hidesTopic(slices.Concat(s.SourceTopics, s.RepartitionSinkTopics, internal)...)
	}
	for i := range r.Groups {
		one := &r.Groups[i]
		g.restrict(&one.AuthorizedOperations, meta.ACLGroup, one.Group)
		if one.Topology != nil && slices.ContainsFunc(one.Topology.Subtopologies, hidden) {
			*one = kmsg.StreamsGroupDescribeResponseGroup{Group: one.Group, ErrorCode: g.failed(security.ErrTopicDenied), AuthorizedOperations: math.MinInt32}
		}
	}
}

func streamsTopologyDescriptionUpdate(_ context.Context, c *call, _ *kmsg.StreamsGroupTopologyDescriptionUpdateRequest, r *kmsg.StreamsGroupTopologyDescriptionUpdateResponse) {
	r.ErrorCode, r.ErrorMessage = c.answerTo(cmp.Or(c.session.protocol.checkStreams(), fmt.Errorf("%w: this broker stores no topology descriptions", errUnsupportedVersion)))
}
