package queue

import (
	"context"
	"fmt"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

// The leader answers questions about jobs from the state in memory, or else from the stored one, which it compares with
// its log. A question thus loads no share-partition, and a mirrored one goes on following its source.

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

// withDeadJobs returns the current form of an entry with its pages of dead and waiting jobs, if it may have any.
func (s *Service) withDeadJobs(ctx context.Context, groupID string, entry group.ShareState) (group.ShareState, error) {
	if !share.HasWaitingPages(entry.Snapshot) && (!s.Image().Finalized(meta.FeatureDeadJobs) || !hasDeadJobs(entry)) {
		return entry, nil
	}
	whole, err := s.stateWithDeadJobs(ctx, groupID, SharePartition{entry.Topic, entry.Partition})
	if err != nil {
		return entry, err
	}
	whole.Written = entry.Written
	return *whole, nil
}

// completeDeadList makes a state list every dead job, once the cluster can store that.
func (s *Service) completeDeadList(state *share.Partition) {
	if s.Image().Finalized(meta.FeatureDeadList) {
		state.CompleteDeadList()
	}
}

// MayHaveUnlistedJobs reports from the stored state alone whether a queue may have dead jobs that only letters know.
func (s *Service) MayHaveUnlistedJobs(ctx context.Context, groupID string) bool {
	stored, _ := s.ShareStates(ctx, groupID)
	return slices.ContainsFunc(stored.States, func(entry group.ShareState) bool { return DescribeStored(entry, nil).DeadUnlisted > 0 })
}

type deadJobsRequest struct {
	Group []byte
	State *group.ShareState
	From  int64
	// One asks only for the job at From.
	One        bool `json:",omitempty"`
	ImageIndex uint64
}

type deadJobsResponse struct {
	share.DeadList
	Job share.Job `json:",omitzero"`
}

// DeadJobs lists the dead jobs that a share group keeps in a partition, from an offset on. The caller must have
// checked that the user may read the topic.
func (s *Service) DeadJobs(ctx context.Context, groupID string, id SharePartition, from int64) (share.DeadList, error) {
	response, err := s.askAboutJobs(ctx, groupID, id, deadJobsRequest{From: max(from, 0)})
	return response.DeadList, err
}

// JobState describes what a share group has done with one record. The caller must have checked that the user may read
// the topic.
func (s *Service) JobState(ctx context.Context, groupID string, id SharePartition, offset int64) (share.Job, error) {
	response, err := s.askAboutJobs(ctx, groupID, id, deadJobsRequest{From: offset, One: true})
	return response.Job, err
}

// askAboutJobs completes a request and sends it to the leader. The response is empty if the group has no position there.
func (s *Service) askAboutJobs(ctx context.Context, groupID string, id SharePartition, r deadJobsRequest) (response deadJobsResponse, err error) {
	topic, err := s.TopicByID(id.Topic)
	if err != nil {
		return response, err
	}
	partition, ok := topic.Partition(id.Partition)
	if !ok {
		return response, node.ErrUnknownPartition
	}
	image := s.Image()
	if _, exists := image.Topic(meta.OffsetsTopic); !exists || !image.Finalized(meta.FeatureDeadJobs) {
		return response, nil
	}
	r.Group, r.ImageIndex = []byte(groupID), image.Index
	if r.State, err = s.stateWithDeadJobs(ctx, groupID, id); err != nil || len(r.State.Snapshot) == 0 {
		return response, err
	}
	if response, err = s.calls.deadJobs.Call(ctx, partition.Leader, r); err != nil {
		err = fmt.Errorf("%w: cannot read the queue's jobs in %s-%d: %v", node.ErrNotLeader, topic.Name, id.Partition, err)
	}
	return response, err
}

func (s *Service) serveDeadJobs(ctx context.Context, r deadJobsRequest) (response deadJobsResponse, err error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return response, err
	}
	topic, log, err := s.ledPartition(SharePartition{r.State.Topic, r.State.Partition}, node.LeaderEpochAny)
	if err != nil {
		return response, err
	}
	start := s.tiers.PossibleLogStart(topic, r.State.Partition, log.Frontiers().Start)
	answer := func(state *share.Partition) {
		state.Trim(start)
		if r.One {
			response.Job = state.Job(s.Now(), start, r.From)
		} else {
			response.DeadList = state.ListDead(r.From, deadRangesMax)
			response.Start = start
		}
	}
	if s.inspectLive(string(r.Group), *r.State, func(p *sharePartition) { answer(p.state) }) {
		return response, nil
	}
	state, err := s.peekShare(ctx, *r.State)
	if err == nil {
		s.completeDeadList(state)
		answer(state)
	}
	return response, err
}

// limitDeadJobs applies the coordinator's limit, unless that is 0, and reports the effect of any limit.
// REQUIRES: lock has returned true.
func (p *sharePartition) limitDeadJobs(bytesMax int) {
	p.state.LimitDead(bytesMax)
	if added := p.state.TakeMixedIn(); added > 0 {
		p.service.LimitedLogger.Warn("a share group has too many dead jobs to list exactly, so a re-drive will also repeat accepted jobs",
			"group", p.group.id, "topic_id", p.id.Topic, "partition", p.id.Partition, "jobs", added, "remedy", "re-drive them sooner, or give the group a dead-letter topic")
	}
}
