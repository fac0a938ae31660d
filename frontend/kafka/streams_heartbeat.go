package kafka

// StreamsGroupHeartbeat (key 88): versions 0 to 1.
//
//	0    how a stream thread joins, stays and leaves (KIP-1071)
//	1    a 64-bit recovery lag and the status MISSING_CLIENT_TAGS

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/frontend/topicadmin"
	"ringlog/group"
	"ringlog/group/streams"
	"ringlog/meta"
)

// internalTopicsWait limits how long topic creation delays a heartbeat. The next one retries.
const internalTopicsWait = 3 * time.Second

func (p *Protocol) checkStreams() error {
	if !p.streamsProtocol {
		return errProtocolDisabled("streams")
	}
	return nil
}

func streamsGroupHeartbeat(ctx context.Context, c *call, q *kmsg.StreamsGroupHeartbeatRequest, r *kmsg.StreamsGroupHeartbeatResponse) {
	r.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{} // with null, a client keeps its last statuses
	beat, err := c.streamsHeartbeat(ctx, q)
	if r.ErrorCode, r.ErrorMessage = c.answerTo(err); err != nil {
		return
	}
	r.MemberID, r.MemberEpoch, r.EndpointInformationEpoch = q.MemberID, beat.Epoch, beat.EndpointsEpoch
	r.HeartbeatIntervalMillis, r.TaskOffsetIntervalMillis, r.AcceptableRecoveryLag = beat.HeartbeatIntervalMillis, beat.TaskOffsetIntervalMillis, beat.RecoveryLag
	for _, status := range beat.Statuses {
		if status.Code == streams.MissingInternalTopics {
			status.Detail += c.createInternalTopics(ctx, beat.Create)
		}
		if status.Code != streams.MissingClientTags || q.Version >= 1 {
			r.Status = append(r.Status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(status.Code), StatusDetail: status.Detail})
		}
	}
	if beat.Assignment != nil {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = encodeTasks(beat.Assignment.Active), encodeTasks(beat.Assignment.Standby), encodeTasks(nil)
	}
	r.PartitionsByUserEndpoint = convertList(beat.Endpoints, encodeEndpointPartitions)
}

func (c *call) streamsHeartbeat(ctx context.Context, q *kmsg.StreamsGroupHeartbeatRequest) (*group.StreamsHeartbeatAnswer, error) {
	if err := c.session.protocol.checkStreams(); err != nil {
		return nil, err
	}
	request := &group.StreamsHeartbeat{
		GroupID: q.Group, MemberID: q.MemberID, Epoch: q.MemberEpoch, EndpointsEpoch: q.EndpointInformationEpoch,
		InstanceID: q.InstanceID, RackID: q.RackID, ProcessID: q.ProcessID, RebalanceTimeoutMillis: q.RebalanceTimeoutMillis,
		Topology: decodeTopology(q.Topology), Tags: convertList(q.ClientTags, decodeKeyValue), Shutdown: q.ShutdownApplication,
		Offsets: convertList(q.TaskOffsets, decodeTaskOffset), EndOffsets: convertList(q.TaskEndOffsets, decodeTaskOffset),
		ClientID: c.clientID, ClientHost: clientHost(c.session.conn.RemoteAddr()),
	}
	if given := q.ActiveTasks != nil; given != (q.StandbyTasks != nil) || given != (q.WarmupTasks != nil) {
		return nil, fmt.Errorf("%w: active, standby and warm-up tasks must be sent together", errInvalidRequest)
	} else if given {
		request.Owned = &group.StreamsTasks{Active: decodeTasks(q.ActiveTasks), Standby: decodeTasks(append(q.StandbyTasks, q.WarmupTasks...))}
	}
	if q.UserEndpoint != nil {
		request.Endpoint = &group.StreamsEndpoint{Host: q.UserEndpoint.Host, Port: q.UserEndpoint.Port}
	}
	beat, err := broker.AskGroup[*group.StreamsHeartbeatAnswer](ctx, c.session.protocol.broker, q.Group, request)
	if err != nil {
		return nil, err
	}
	return beat, beat.Err
}

// createInternalTopics uses the client's rights and quota. It returns the first failure as a suffix for the status.
func (c *call) createInternalTopics(ctx context.Context, topics []streams.TopicInfo) string {
	ctx, cancel := context.WithTimeout(ctx, internalTopicsWait)
	defer cancel()
	specs := convertList(topics, func(t streams.TopicInfo) broker.TopicSpec {
		spec := broker.TopicSpec{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1), Configs: map[string]string{}}
		for _, config := range t.Configs {
			spec.Configs[config.Key] = config.Value
		}
		return spec
	})
	client := c.mutations(0)
	client.Throttling = topicadmin.Reject // a muted connection would cost the member its session
	for _, created := range client.Create(ctx, false, specs...) {
		if created.Err != nil && !errors.Is(created.Err, meta.ErrTopicExists) {
			return fmt.Sprintf("; cannot create %s: %.1000s", created.Name, message(created.Err))
		}
	}
	return ""
}

func guardStreamsGroupHeartbeat(g guard, q *kmsg.StreamsGroupHeartbeatRequest, r *kmsg.StreamsGroupHeartbeatResponse) {
	var topics []string
	if q.Topology != nil {
		topics = decodeTopology(q.Topology).Topics()
	}
	g.whole(&r.ErrorCode, g.CheckSubscription(q.Group, topics))
}
