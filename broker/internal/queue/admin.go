package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/deadletter"
	"ringlog/group/queuetag"
	"ringlog/group/share"
	"ringlog/meta"
)

// redriveOffsetsMax bounds the offsets of one Redrive.
const redriveOffsetsMax = 10_000

// Description describes a share group.
type Description struct {
	GroupID, State  string
	Members         int
	DeadLetterTopic string
	Defaults        meta.QueueDefaults
	// Partitions are sorted by topic and number.
	Partitions []PartitionStatus
}

// PartitionStatus describes a share-partition.
type PartitionStatus struct {
	Topic                  string
	TopicID                meta.TopicID `json:"-"`
	Partition, LeaderEpoch int32
	// Start is the first unfinished offset, or -1 if the group has no position yet. End is the log end, or -1.
	Start, End int64
	// Lag is Waiting + InFlight + BackedOff + DeadPending, or -1 if it is not known.
	Lag                          int64
	Waiting, InFlight, BackedOff int64
	// DeadPending counts the records whose dead letters are not committed yet.
	DeadPending int64
	// Dead counts the dead jobs. Lost counts the records that have left the log unfinished since the last reset.
	Dead, Lost int64
	// DeadUnlisted is the part of Dead that only dead letters from below feature level 7 know.
	DeadUnlisted int64
	// DeadRemoved counts the dead jobs whose records have left the log since the last reset.
	DeadRemoved int64
	// OldestMillis is the timestamp of the batch at Start, or -1.
	OldestMillis int64
	// DeadLetterError says why dead letters are not being written.
	DeadLetterError string
	// Error says why the leader has not described the partition. Only Start, Lost and the counts of dead jobs are set then.
	Error string
	// DeadLetterWarning, in the first partition of a topic, says why its dead letters get no copy.
	DeadLetterWarning string `json:"-"`
}

// statusResponse is a leader's description of a share-partition.
type statusResponse struct {
	PartitionStatus
	// CountsUnlisted is not set by release 0.9.0, which does not know DeadUnlisted.
	CountsUnlisted bool
}

type shareStatesResponse struct {
	group.ShareStates
	NoGroup bool
}

func (s *Service) serveShareStates(ctx context.Context, groupID []byte) (shareStatesResponse, error) {
	stored, err := s.host.ListShareStates(ctx, string(groupID))
	if err != nil {
		return shareStatesResponse{}, err
	}
	return shareStatesResponse{*stored, stored.Err != nil}, nil
}

func (s *Service) ShareStates(ctx context.Context, groupID string) (stored group.ShareStates, err error) {
	response, image := shareStatesResponse{NoGroup: true}, s.Image()
	if _, exists := image.Topic(meta.OffsetsTopic); exists {
		response, err = callCoordinator(ctx, s, groupID, s.calls.shareStates, []byte(groupID))
	}
	if err == nil && response.NoGroup {
		err = fmt.Errorf("%w: %q is not a share group", group.ErrGroupNotFound, groupID)
	}
	return response.ShareStates, err
}

// Describe describes a share group by asking its coordinator and the leaders of its partitions.
func (s *Service) Describe(ctx context.Context, groupID string) (*Description, error) {
	stored, err := s.ShareStates(ctx, groupID)
	if err != nil {
		return nil, err
	}
	stored.States = append(stored.States, stored.Unread...)
	image, known := s.Image(), map[SharePartition]bool{}
	for _, entry := range stored.States {
		known[SharePartition{entry.Topic, entry.Partition}] = true
	}
	for _, name := range stored.Topics {
		topic, exists := image.Topic(name)
		for i := 0; exists && i < len(topic.Partitions); i++ {
			if !known[SharePartition{topic.ID, int32(i)}] {
				stored.States = append(stored.States, group.ShareState{Topic: topic.ID, Partition: int32(i)})
			}
		}
	}
	return &Description{GroupID: groupID, State: stored.State, Members: stored.Members, Partitions: s.withCopyWarnings(groupID, s.describeStates(ctx, groupID, stored.States)),
		Defaults: stored.Defaults, DeadLetterTopic: s.Defaults().ShareGroup(image.GroupConfigs(groupID)).DeadLetterTopic}, nil
}

func hasNoLetters(s group.ShareState) bool {
	state, err := share.Restore(s.Snapshot)
	return err != nil || state.Status(0, 0).DeadPending == 0
}

// describeStates asks the leaders. It leaves out deleted topics.
func (s *Service) describeStates(ctx context.Context, groupID string, states []group.ShareState) (described []PartitionStatus) {
	image, byLeader := s.Image(), map[int32][]group.ShareState{}
	for _, entry := range states {
		if topic, ok := image.TopicByID(entry.Topic); ok && int(entry.Partition) < len(topic.Partitions) {
			leader := topic.Partitions[entry.Partition].Leader
			byLeader[leader] = append(byLeader[leader], entry)
		}
	}
	rows, errs := rpc.Each(slices.Collect(maps.Keys(byLeader)), func(leader int32) ([]statusResponse, error) {
		return s.calls.shareStatus.Call(ctx, leader, shareStoreRequest{[]byte(groupID), byLeader[leader]})
	})
	for leader, led := range byLeader {
		for i, entry := range led {
			var row PartitionStatus
			if i < len(rows[leader]) {
				row = s.withUnlisted(ctx, groupID, entry, rows[leader][i])
			} else {
				row = DescribeStored(entry, errs[leader])
			}
			topic, _ := image.TopicByID(entry.Topic)
			row.Topic, row.TopicID, row.Partition, row.LeaderEpoch = topic.Name, topic.ID, entry.Partition, topic.Partitions[entry.Partition].LeaderEpoch
			described = append(described, row)
		}
	}
	slices.SortFunc(described, func(x, y PartitionStatus) int {
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
	})
	return described
}

// withUnlisted takes DeadUnlisted from the stored state if the leader has not counted it. Without the pages, no job
// counts as listed.
func (s *Service) withUnlisted(ctx context.Context, groupID string, entry group.ShareState, response statusResponse) PartitionStatus {
	row := response.PartitionStatus
	if response.CountsUnlisted || row.Dead == 0 {
		return row
	}
	row.DeadUnlisted = row.Dead
	if whole, err := s.withDeadJobs(ctx, groupID, entry); err == nil {
		if state, err := restoreState(whole); err == nil {
			row.DeadUnlisted = min(state.Status(0, 0).DeadUnlisted, row.Dead)
		}
	}
	return row
}

// DescribeStored describes a share-partition whose log cannot be consulted because of err.
func DescribeStored(s group.ShareState, err error) PartitionStatus {
	row := PartitionStatus{Start: -1, End: -1, Lag: -1, OldestMillis: -1, Error: fmt.Sprint(err)}
	if state, err := share.Restore(s.Snapshot); err == nil {
		state.RestoreMarks(s.Marks)
		row.setStored(state.Status(0, 0))
	}
	return row
}

// setStored takes the figures that need no log.
func (p *PartitionStatus) setStored(s share.Status) {
	p.Start, p.Lost = s.Start, s.Lost
	p.Dead, p.DeadUnlisted, p.DeadRemoved = s.Dead, s.DeadUnlisted, s.DeadRemoved
}

func (s *Service) serveShareStatus(ctx context.Context, r shareStoreRequest) ([]statusResponse, error) {
	rows := make([]statusResponse, len(r.States))
	for i, entry := range r.States {
		row, err := s.shareStatus(ctx, string(r.Group), entry)
		if err != nil {
			row = DescribeStored(entry, err)
		}
		rows[i] = statusResponse{row, true}
	}
	return rows, nil
}

// shareStatus uses the state in memory if it belongs to the current owner, and otherwise the stored one.
func (s *Service) shareStatus(ctx context.Context, groupID string, entry group.ShareState) (row PartitionStatus, err error) {
	id := SharePartition{entry.Topic, entry.Partition}
	topic, log, err := s.ledPartition(id, node.LeaderEpochAny)
	if err != nil {
		return row, err
	}
	ends := log.Frontiers()
	row = PartitionStatus{Start: -1, End: ends.HighWatermark, Lag: -1, OldestMillis: -1}
	if len(entry.Snapshot) == 0 {
		return row, nil
	}
	start := s.tiers.PossibleLogStart(topic, entry.Partition, ends.Start)
	var status share.Status
	live := s.inspectLive(groupID, entry, func(p *sharePartition) {
		p.state.Trim(start)
		status = p.state.Status(s.Now(), row.End)
		if p.lettersErr != nil && p.writingLetters {
			row.DeadLetterError = p.lettersErr.Error()
		}
	})
	if !live {
		if status, err = s.storedStatus(ctx, groupID, entry, shareLog{s, topic, entry.Partition, node.LeaderEpochAny, log}, start, row.End); err != nil {
			return row, err
		}
	}
	row.setStored(status)
	row.Lag = status.Lag()
	row.Waiting, row.InFlight, row.BackedOff, row.DeadPending = status.Waiting, status.InFlight, status.BackedOff, status.DeadPending
	if row.Lag > 0 {
		row.OldestMillis = s.batchTimestamp(ctx, topic, log, entry.Partition, max(row.Start, start))
	}
	return row, nil
}

// inspectLive calls inspect under the lock of the share-partition, if that is in memory and owns the stored entry.
func (s *Service) inspectLive(groupID string, entry group.ShareState, inspect func(*sharePartition)) (live bool) {
	p := s.find(groupID, SharePartition{entry.Topic, entry.Partition})
	if p == nil {
		return false
	}
	defer p.unlock()
	if live = p.lock() && p.token == entry.Token; live {
		inspect(p)
	}
	return live
}

// storedStatus describes a share-partition that is not in memory. It fetches the dead jobs only if the log has lost
// some of them. It starts a load if there are letters to resume, or if that saves the next description this work.
func (s *Service) storedStatus(ctx context.Context, groupID string, entry group.ShareState, log shareLog, start, end int64) (status share.Status, err error) {
	state, err := share.Restore(entry.Snapshot)
	if err != nil {
		return status, err
	}
	state.RestoreMarks(entry.Marks)
	next, _ := state.Position()
	local := next > log.local.Frontiers().Start // a position in tiered storage would cost a download
	if local {
		if err := log.rejoin(ctx, state, entry.Written); err != nil {
			return status, err
		}
	}
	rejoined, _ := state.Position()
	complete := s.Image().Finalized(meta.FeatureDeadList)
	outdated := state.NeedsDeadPages(start) || rejoined < next && hasDeadJobs(entry)
	outdated = outdated || state.NeedsWaitingPages(0, start) || rejoined < next && share.HasWaitingPages(entry.Snapshot)
	if outdated || state.NeedsWaitingPages(s.Now(), start) {
		if entry, err = s.withDeadJobs(ctx, groupID, entry); err != nil {
			return status, err
		}
		if state, err = restoreState(entry); err == nil && local {
			err = log.rejoin(ctx, state, entry.Written)
		}
		if err != nil {
			return status, err
		}
	}
	s.completeDeadList(state)
	state.Unused = unusedOffsets(log.topic, entry.Partition)
	state.Trim(start)
	status = state.Status(s.Now(), end)
	followsMirror := log.topic.Mirror != nil && entry.Token == 0
	if status.DeadPending > 0 || outdated && complete && !followsMirror {
		_, _ = s.partition(groupID, SharePartition{entry.Topic, entry.Partition}) // the next description tries again
	}
	return status, nil
}

// batchTimestamp returns the largest timestamp of the batch at offset, or -1. In tiered storage it is that of the
// record, once its block is cached.
func (s *Service) batchTimestamp(ctx context.Context, topic *node.Topic, log *engine.Log, partition int32, offset int64) int64 {
	if offset >= log.Frontiers().Start {
		return s.BatchTimestamp(ctx, log, offset, engine.BoundCommitted, true)
	}
	if s.tiers.Tier != nil && topic.Config.Tier.Enabled {
		if millis, ok := s.tiers.RemoteTimestamp(topic, partition, offset); ok {
			return millis
		}
	}
	return -1
}

type redriveRequest struct {
	Group     []byte
	Topic     [16]byte
	Partition int32
	share.Redrive
	ImageIndex uint64
	// Token is that of the stored state.
	Token uint64 `json:",omitempty"`
}

type redriveResponse struct {
	share.Redriven
	NoGroup bool
}

// Redrive makes finished offsets, in ascending order, available to a share group again, and returns when that is
// durable. After an error it may have taken effect. With Once it is safe to repeat.
func (s *Service) Redrive(ctx context.Context, groupID string, id SharePartition, redrive share.Redrive) (share.Redriven, error) {
	if redrive.Adopt != nil && !s.Image().Finalized(meta.FeatureDeadList) {
		return share.Redriven{}, fmt.Errorf("%w: %s", group.ErrInvalidRequest, s.Image().Explain(meta.FeatureDeadList))
	}
	if offsets := slices.Concat(redrive.Offsets, redrive.Check); len(offsets) > redriveOffsetsMax || !slices.IsSorted(offsets) || len(offsets) > 0 && offsets[0] < 0 || len(redrive.Checksums) > len(offsets) {
		return share.Redriven{}, fmt.Errorf("%w: a re-drive takes up to %d offsets in ascending order", group.ErrInvalidRequest, redriveOffsetsMax)
	}
	topic, err := s.TopicByID(id.Topic)
	if err != nil {
		return share.Redriven{}, err
	}
	partition, ok := topic.Partition(id.Partition)
	if !ok {
		return share.Redriven{}, node.ErrUnknownPartition
	}
	stored, err := s.ShareStates(ctx, groupID)
	if err != nil {
		return share.Redriven{}, err
	}
	request := redriveRequest{Group: []byte(groupID), Topic: id.Topic, Partition: id.Partition, Redrive: redrive, ImageIndex: s.Image().Index}
	for _, entry := range stored.States {
		if entry.Topic == id.Topic && entry.Partition == id.Partition {
			request.Token = entry.Token
		}
	}
	response, err := s.calls.redrive.Call(ctx, partition.Leader, request)
	switch {
	case err != nil:
		return share.Redriven{}, fmt.Errorf("%w: %v", ErrShareUnconfirmed, err)
	case response.NoGroup:
		return share.Redriven{}, fmt.Errorf("%w: %q has no position in %s-%d", group.ErrGroupNotFound, groupID, topic.Name, id.Partition)
	}
	return response.Redriven, nil
}

func (s *Service) serveRedrive(ctx context.Context, r redriveRequest) (response redriveResponse, err error) {
	if err := s.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return response, err
	}
	if result, done, err := s.previewRedrive(ctx, r); done || err != nil {
		return redriveResponse{Redriven: result}, err
	}
	for err = errShareReload; err == errShareReload && ctx.Err() == nil; {
		response.Redriven, err = s.redrive(ctx, string(r.Group), SharePartition{r.Topic, r.Partition}, r.Redrive, r.Token)
	}
	if errors.Is(err, group.ErrGroupNotFound) {
		return redriveResponse{NoGroup: true}, nil
	}
	return response, err
}

func (s *Service) redrive(ctx context.Context, groupID string, id SharePartition, redrive share.Redrive, storedToken uint64) (result share.Redriven, err error) {
	p, err := s.partition(groupID, id)
	if err == nil {
		err = p.await(ctx, 0, nil)
	}
	if err != nil {
		return result, err
	}
	topic, log, err := s.ledPartition(id, p.leaderEpoch)
	if err != nil {
		return result, err
	}
	end := log.Frontiers().Next
	if err := p.findSources(topic, &redrive, end); err != nil {
		return result, err
	}
	if !p.lock() {
		p.unlock()
		return result, context.Cause(p.ctx)
	}
	redrive.LettersStuck = p.writingLetters && p.lettersErr != nil
	result, sequence := p.state.Redrive(redrive, s.tiers.PossibleLogStart(topic, id.Partition, log.Frontiers().Start), end)
	if p.token != storedToken { // a reset may have replaced this state, which a dry run would not notice without a store
		sequence = p.state.Touch()
	}
	p.idleChecks = 0
	p.unlock()
	return result, p.await(ctx, sequence, nil)
}

// findSources sets r.Found. If reads are slow, as from a remote store, it shortens r so that the call ends in time.
func (p *sharePartition) findSources(topic *node.Topic, r *share.Redrive, end int64) error {
	unread := slices.DeleteFunc(slices.Concat(r.Offsets, r.Check), func(offset int64) bool { return offset >= end })
	r.Found = map[int64]uint32{}
	began := time.Now()
	walk := sourceWalk{offsets: unread, visit: func(source *deadletter.Record) bool {
		r.Found[unread[0]], unread = source.Checksum(r.Checksums[unread[0]]), unread[1:]
		return time.Since(began) < time.Second
	}}
	err := walk.run(p.ctx, p.service, topic, p.id.Partition)
	r.Unreadable = walk.unreadable
	if len(unread) > 0 {
		later := func(offset int64) bool { return offset >= unread[0] }
		r.Offsets, r.Check = slices.DeleteFunc(slices.Clone(r.Offsets), later), slices.DeleteFunc(slices.Clone(r.Check), later)
	}
	return err
}

// Finished counts the finished offsets after Start, or returns 0 if that is not known.
func (p *PartitionStatus) Finished() int64 {
	if p.Lag < 0 || p.Start < 0 {
		return 0
	}
	return max(p.End-p.Start-p.Lag, 0)
}

// Export returns the stored progress of a share group for a mirror. It leaves out the dead jobs of the
// topics that the user may not read.
func (s *Service) Export(ctx context.Context, groupID string, mayRead func(topic string) bool) (map[meta.TopicID]queuetag.Exported, error) {
	stored, err := s.ShareStates(ctx, groupID)
	if err != nil {
		return nil, err
	}
	image, led := s.Image(), map[int32][]group.ShareState{}
	for _, entry := range stored.States {
		if topic, ok := image.TopicByID(entry.Topic); ok && int(entry.Partition) < len(topic.Partitions) && len(entry.Snapshot) > 0 {
			readable := mayRead(topic.Name)
			if readable || share.HasWaitingPages(entry.Snapshot) {
				if entry, err = s.withDeadJobs(ctx, groupID, entry); err != nil {
					return nil, err
				}
			}
			if !readable {
				entry.Dead = nil
			}
			leader := topic.Partitions[entry.Partition].Leader
			led[leader] = append(led[leader], entry)
		}
	}
	responses, failures := rpc.Each(slices.Collect(maps.Keys(led)), func(leader int32) ([]queuetag.Progress, error) {
		return s.calls.shareExport.Call(ctx, leader, led[leader])
	})
	exported := map[meta.TopicID]queuetag.Exported{}
	for leader, states := range led {
		for i, entry := range states {
			if exported[entry.Topic] == nil {
				exported[entry.Topic] = queuetag.Exported{}
			}
			if i < len(responses[leader]) {
				exported[entry.Topic][entry.Partition] = responses[leader][i]
			} else {
				exported[entry.Topic][entry.Partition] = queuetag.Progress{Error: fmt.Sprint("no response from its leader: ", failures[leader])}
			}
		}
	}
	return exported, nil
}

func (s *Service) serveShareExport(ctx context.Context, states []group.ShareState) ([]queuetag.Progress, error) {
	ctx, rows := s.host.ShareConfirmation(ctx), make([]queuetag.Progress, len(states))
	for i, entry := range states {
		if state, err := s.peekShare(ctx, entry); err != nil {
			rows[i].Error = err.Error()
		} else {
			rows[i].Progress = state.Progress()
		}
	}
	return rows, nil
}

// peekShare compares a state with the log as a load would, since the log may have lost records after the last store.
func (s *Service) peekShare(ctx context.Context, entry group.ShareState) (*share.Partition, error) {
	topic, log, err := s.ledPartition(SharePartition{entry.Topic, entry.Partition}, node.LeaderEpochAny)
	if err != nil {
		return nil, err
	}
	state, err := restoreState(entry)
	if err != nil {
		return nil, err
	}
	err = shareLog{s, topic, entry.Partition, node.LeaderEpochAny, log}.rejoin(ctx, state, entry.Written)
	return state, err
}

// previewRedrive serves a dry run in a mirrored topic from the stored state, if no leader owns that. A load would stop
// the share-partition from following the source.
func (s *Service) previewRedrive(ctx context.Context, r redriveRequest) (result share.Redriven, done bool, err error) {
	id := SharePartition{r.Topic, r.Partition}
	topic, log, err := s.ledPartition(id, node.LeaderEpochAny)
	if err != nil || topic.Mirror == nil || len(r.Offsets) > 0 || r.Adopt != nil {
		return result, false, err
	}
	stored, err := s.ShareStates(ctx, string(r.Group))
	at := slices.IndexFunc(stored.States, func(entry group.ShareState) bool {
		return entry.Topic == r.Topic && entry.Partition == r.Partition && entry.Token == 0
	})
	if at < 0 {
		return result, false, err
	}
	entry, err := s.withDeadJobs(ctx, string(r.Group), stored.States[at])
	if err != nil {
		return result, false, err
	}
	state, err := s.peekShare(ctx, entry)
	if err != nil {
		return result, false, err
	}
	reader, ends := sharePartition{service: s, id: id, ctx: ctx}, log.Frontiers()
	if err := reader.findSources(topic, &r.Redrive, ends.Next); err != nil {
		return result, false, err
	}
	result, _ = state.Redrive(r.Redrive, s.tiers.PossibleLogStart(topic, r.Partition, ends.Start), ends.Next)
	return result, true, nil
}
