package queue

import (
	"context"
	"fmt"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

// Dead jobs are listed from the stored state, which the leader compares with its log. A listing thus loads no
// share-partition, and a mirrored one goes on following its source.

// deadRangesMax bounds one part of a listing. It is large because each part restores all pages of its partition.
const deadRangesMax = 32 << 10

type shareStateRequest struct {
	Group     []byte
	Topic     [16]byte
	Partition int32
}

func (s *Service) serveShareState(ctx context.Context, r shareStateRequest) (*group.ShareState, error) {
	return s.host.ReadShareState(ctx, &group.ReadShareState{GroupID: string(r.Group), Topic: r.Topic, Partition: r.Partition})
}

// stateWithDeadJobs asks the coordinator for the state of one share-partition.
func (s *Service) stateWithDeadJobs(ctx context.Context, groupID string, id SharePartition) (*group.ShareState, error) {
	return callCoordinator(ctx, s, groupID, s.calls.shareState, shareStateRequest{[]byte(groupID), id.Topic, id.Partition})
}

// hasDeadJobs reports whether a state may have pages of dead jobs.
func hasDeadJobs(s group.ShareState) bool {
	state, err := share.Restore(s.Snapshot)
	return err == nil && state.Status(0, 0).Dead > 0
}

type deadJobsRequest struct {
	State      *group.ShareState
	From       int64
	ImageIndex uint64
}

// DeadJobs implements Broker.DeadJobs.
func (s *Service) DeadJobs(ctx context.Context, groupID string, id SharePartition, from int64) (share.DeadList, error) {
	topic, err := s.TopicByID(id.Topic)
	if err != nil {
		return share.DeadList{}, err
	}
	partition, ok := topic.Partition(id.Partition)
	if !ok {
		return share.DeadList{}, node.ErrUnknownPartition
	}
	image := s.Image()
	if _, exists := image.Topic(meta.OffsetsTopic); !exists || !image.Finalized(meta.FeatureDeadJobs) {
		return share.DeadList{}, nil
	}
	state, err := s.stateWithDeadJobs(ctx, groupID, id)
	if err != nil || len(state.Dead) == 0 {
		return share.DeadList{}, err
	}
	list, err := s.calls.deadJobs.Call(ctx, partition.Leader, deadJobsRequest{state, from, image.Index})
	if err != nil {
		return list, fmt.Errorf("%w: cannot list the dead jobs of %s-%d: %v", node.ErrNotLeader, topic.Name, id.Partition, err)
	}
	return list, nil
}

func (s *Service) serveDeadJobs(ctx context.Context, r deadJobsRequest) (share.DeadList, error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return share.DeadList{}, err
	}
	topic, log, err := s.ledPartition(SharePartition{r.State.Topic, r.State.Partition}, node.LeaderEpochAny)
	if err != nil {
		return share.DeadList{}, err
	}
	state, err := s.peekShare(ctx, *r.State)
	if err != nil {
		return share.DeadList{}, err
	}
	start := s.tiers.PossibleLogStart(topic, r.State.Partition, log.Frontiers().Start)
	return state.ListDead(max(r.From, start), deadRangesMax), nil
}

// limitDeadJobs applies the coordinator's limit, unless that is 0, and reports the effect of any limit.
// REQUIRES: lock has returned true.
func (p *sharePartition) limitDeadJobs(bytesMax int) {
	if bytesMax > 0 {
		p.state.LimitDead(bytesMax)
	}
	if added := p.state.TakeMixedIn(); added > 0 {
		p.service.LimitedLogger.Warn("a share group has too many dead jobs to list exactly, so a re-drive will also repeat accepted jobs",
			"group", p.group.id, "topic_id", p.id.Topic, "partition", p.id.Partition, "jobs", added, "remedy", "re-drive them sooner, or give the group a dead-letter topic")
	}
}
