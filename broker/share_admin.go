package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/base/share"
	"ringlog/internal/deadletter"
	"ringlog/meta"
	"ringlog/record"
)

const (

	// RedriveOffsetsMax bounds the offsets of one Redrive.
	RedriveOffsetsMax = 10_000
)

// Queue describes a share group.
type Queue struct {
	GroupID, State  string
	Members         int
	DeadLetterTopic string
	// Partitions are sorted by topic and number.
	Partitions []QueuePartition
}

// QueuePartition describes a share-partition.
type QueuePartition struct {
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
	// Dead counts the rejected and exhausted records that were not re-driven, and Lost those that left the log
	// unfinished. Both begin at the last reset.
	Dead, Lost int64
	// OldestMillis is the timestamp of the batch at Start, or -1.
	OldestMillis int64
	// DeadLetterError says why dead letters are not being written.
	DeadLetterError string
	// Error says why the leader has not described the partition. Only Start, Dead and Lost are set then.
	Error string
	// DeadLetterWarning, in the first partition of a topic, says why its dead letters get no copy.
	DeadLetterWarning string `json:"-"`
}

type shareStatesResponse struct {
	group.ShareStates
	NoGroup bool
}

func (b *Broker) serveShareStates(ctx context.Context, groupID []byte) (shareStatesResponse, error) {
	stored, err := AskGroup[*group.ShareStates](ctx, b, string(groupID), &group.ListShareStates{GroupID: string(groupID)})
	if err != nil {
		return shareStatesResponse{}, err
	}
	return shareStatesResponse{*stored, stored.Err != nil}, nil
}

func (b *Broker) shareStates(ctx context.Context, groupID string) (stored group.ShareStates, err error) {
	response, image := shareStatesResponse{NoGroup: true}, b.Image()
	if err := image.RequireFeature(meta.FeatureQueues); err != nil {
		return stored, err
	}
	if _, exists := image.Topic(meta.OffsetsTopic); exists {
		response, err = callCoordinator(ctx, b, groupID, b.calls.shareStates, []byte(groupID))
	}
	if err == nil && response.NoGroup {
		err = fmt.Errorf("%w: %q is not a share group", group.ErrGroupNotFound, groupID)
	}
	return response.ShareStates, err
}

// DescribeQueue describes a share group by asking its coordinator and the leaders of its partitions.
func (b *Broker) DescribeQueue(ctx context.Context, groupID string) (*Queue, error) {
	stored, err := b.shareStates(ctx, groupID)
	if err != nil {
		return nil, err
	}
	stored.States = append(stored.States, stored.Unread...)
	image, known := b.Image(), map[SharePartition]bool{}
	for _, s := range stored.States {
		known[SharePartition{s.Topic, s.Partition}] = true
	}
	for _, name := range stored.Topics {
		topic, exists := image.Topic(name)
		for i := 0; exists && i < len(topic.Partitions); i++ {
			if !known[SharePartition{topic.ID, int32(i)}] {
				stored.States = append(stored.States, group.ShareState{Topic: topic.ID, Partition: int32(i)})
			}
		}
	}
	return &Queue{GroupID: groupID, State: stored.State, Members: stored.Members, Partitions: b.withCopyWarnings(groupID, b.describeStates(ctx, groupID, stored.States)),
		DeadLetterTopic: b.Defaults().ShareGroup(image.GroupConfigs(groupID)).DeadLetterTopic}, nil
}

func hasNoLetters(s group.ShareState) bool {
	state, err := share.Restore(s.Snapshot)
	return err != nil || state.Status(0, 0).DeadPending == 0
}

// describeStates asks the leaders. It leaves out deleted topics.
func (b *Broker) describeStates(ctx context.Context, groupID string, states []group.ShareState) (described []QueuePartition) {
	image, byLeader := b.Image(), map[int32][]group.ShareState{}
	for _, s := range states {
		if topic, ok := image.TopicByID(s.Topic); ok && int(s.Partition) < len(topic.Partitions) {
			leader := topic.Partitions[s.Partition].Leader
			byLeader[leader] = append(byLeader[leader], s)
		}
	}
	var calls sync.WaitGroup
	var mu sync.Mutex
	for leader, led := range byLeader {
		calls.Go(func() {
			rows, err := b.calls.shareStatus.Call(ctx, leader, shareStoreRequest{[]byte(groupID), led})
			mu.Lock()
			defer mu.Unlock()
			for i, s := range led {
				var row QueuePartition
				if i < len(rows) {
					row = rows[i]
				} else {
					row = describeStored(s, err)
				}
				topic, _ := image.TopicByID(s.Topic)
				row.Topic, row.TopicID, row.Partition, row.LeaderEpoch = topic.Name, topic.ID, s.Partition, topic.Partitions[s.Partition].LeaderEpoch
				described = append(described, row)
			}
		})
	}
	calls.Wait()
	slices.SortFunc(described, func(x, y QueuePartition) int {
		return cmp.Or(cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
	})
	return described
}

// describeStored describes a share-partition whose log cannot be consulted because of err.
func describeStored(s group.ShareState, err error) QueuePartition {
	row := QueuePartition{Start: -1, End: -1, Lag: -1, OldestMillis: -1, Error: fmt.Sprint(err)}
	if state, err := share.Restore(s.Snapshot); err == nil {
		status := state.Status(0, 0)
		row.Start, row.Dead, row.Lost = status.Start, status.Dead, status.Lost
	}
	return row
}

func (b *Broker) serveShareStatus(ctx context.Context, r shareStoreRequest) ([]QueuePartition, error) {
	rows := make([]QueuePartition, len(r.States))
	for i, s := range r.States {
		var err error
		if rows[i], err = b.shareStatus(ctx, string(r.Group), s); err != nil {
			rows[i] = describeStored(s, err)
		}
	}
	return rows, nil
}

// shareStatus uses the state in memory if it belongs to the current owner, and otherwise the stored one.
func (b *Broker) shareStatus(ctx context.Context, groupID string, s group.ShareState) (row QueuePartition, err error) {
	id := SharePartition{s.Topic, s.Partition}
	topic, log, err := b.ledPartition(id, LeaderEpochAny)
	if err != nil {
		return row, err
	}
	ends := log.Frontiers()
	row = QueuePartition{Start: -1, End: ends.HighWatermark, Lag: -1, OldestMillis: -1}
	if len(s.Snapshot) == 0 {
		return row, nil
	}
	start := b.tiers.PossibleLogStart(topic.local(), s.Partition, ends.Start)
	var status share.Status
	live := false
	if p := b.shares.find(groupID, id); p != nil {
		if live = p.lock() && p.token == s.Token; live {
			p.state.Trim(start)
			if status = p.state.Status(b.Now(), row.End); p.lettersErr != nil && p.writingLetters {
				row.DeadLetterError = p.lettersErr.Error()
			}
		}
		p.unlock()
	}
	if !live {
		state, err := share.Restore(s.Snapshot)
		if err != nil {
			return row, err
		}
		if next, _ := state.Position(); next > ends.Start { // a position in tiered storage would cost a download
			state.RestoreMarks(s.Marks)
			if err := (shareLog{b, topic, s.Partition, LeaderEpochAny, log}).rejoin(ctx, state, s.Written); err != nil {
				return row, err
			}
		}
		state.Unused = unusedOffsets(topic, s.Partition)
		state.Trim(start)
		if status = state.Status(b.Now(), row.End); status.DeadPending > 0 {
			_, _ = b.shares.partition(groupID, id) // loading resumes the dead letters; the next description tries again
		}
	}
	row.Start, row.Lag, row.Dead, row.Lost = status.Start, status.Lag(), status.Dead, status.Lost
	row.Waiting, row.InFlight, row.BackedOff, row.DeadPending = status.Waiting, status.InFlight, status.BackedOff, status.DeadPending
	if row.Lag > 0 {
		row.OldestMillis = b.batchTimestamp(ctx, topic, log, s.Partition, max(row.Start, start))
	}
	return row, nil
}

// batchTimestamp returns the largest timestamp of the batch at offset, or -1. In tiered storage it is that of the
// record, once its block is cached.
func (b *Broker) batchTimestamp(ctx context.Context, topic *Topic, log *engine.Log, partition int32, offset int64) int64 {
	if offset < log.Frontiers().Start {
		if b.tiers.Tier != nil && topic.Config.Tier.Enabled {
			if millis, ok := b.tiers.RemoteTimestamp(topic.local(), partition, offset); ok {
				return millis
			}
		}
		return -1
	}
	read := &engine.Read{Parts: []engine.ReadPart{{Log: log, Offset: offset, BytesMax: 1}}, BytesMax: 1, Aside: true, SkipRemoved: true}
	if b.node.AwaitRead(ctx, read) != nil {
		return -1
	}
	defer read.Release()
	if batches := read.Parts[0].Batches; len(batches) > 0 {
		return record.Batch(batches[0]).MaxTimestamp()
	}
	return -1
}

type redriveRequest struct {
	Group     []byte
	Topic     [16]byte
	Partition int32
	share.Redrive
	ImageIndex uint64
}

type redriveResponse struct {
	share.Redriven
	NoGroup bool
}

// Redrive makes finished offsets, in ascending order, available to a share group again, and returns when that is
// durable. After an error it may have taken effect.
func (b *Broker) Redrive(ctx context.Context, groupID string, id SharePartition, offsets []int64) (share.Redriven, error) {
	return b.RedriveWith(ctx, groupID, id, share.Redrive{Offsets: offsets})
}

// RedriveWith is Redrive with options. With Once it is safe to repeat.
func (b *Broker) RedriveWith(ctx context.Context, groupID string, id SharePartition, redrive share.Redrive) (share.Redriven, error) {
	if offsets := slices.Concat(redrive.Offsets, redrive.Check); len(offsets) > RedriveOffsetsMax || !slices.IsSorted(offsets) || len(offsets) > 0 && offsets[0] < 0 || len(redrive.Checksums) > len(offsets) {
		return share.Redriven{}, fmt.Errorf("%w: a re-drive takes up to %d offsets in ascending order", group.ErrInvalidRequest, RedriveOffsetsMax)
	}
	topic, err := b.TopicByID(id.Topic)
	if err != nil {
		return share.Redriven{}, err
	}
	partition, ok := topic.Partition(id.Partition)
	if !ok {
		return share.Redriven{}, ErrUnknownPartition
	}
	if _, err := b.shareStates(ctx, groupID); err != nil {
		return share.Redriven{}, err
	}
	if len(redrive.Offsets) == 0 && !dryRunIsHarmless(b.Image(), topic.Topic) {
		return share.Redriven{}, nil // as a leader without dry runs responds
	}
	request := redriveRequest{[]byte(groupID), id.Topic, id.Partition, redrive, b.Image().Index}
	response, err := b.calls.redrive.Call(ctx, partition.Leader, request)
	switch {
	case err != nil:
		return share.Redriven{}, fmt.Errorf("%w: %v", ErrShareUnconfirmed, err)
	case response.NoGroup:
		return share.Redriven{}, fmt.Errorf("%w: %q has no position in %s-%d", group.ErrGroupNotFound, groupID, topic.Name, id.Partition)
	}
	return response.Redriven, nil
}

// dryRunIsHarmless is false for a mirrored topic that release 6d14751 may lead. That release ignores the offsets of a dry
// run but loads the share-partition, which then stops following the mirror's source.
func dryRunIsHarmless(image *meta.Image, source *meta.Topic) bool {
	return source.Mirror == nil || !image.Clustered() || image.Finalized(meta.FeatureRedriveMarks)
}

func (b *Broker) serveRedrive(ctx context.Context, r redriveRequest) (response redriveResponse, err error) {
	if err := b.node.AwaitIndex(ctx, r.ImageIndex); err != nil {
		return response, err
	}
	if result, done, err := b.previewRedrive(ctx, r); done || err != nil {
		return redriveResponse{Redriven: result}, err
	}
	for err = errShareReload; err == errShareReload && ctx.Err() == nil; {
		response.Redriven, err = b.redrive(ctx, string(r.Group), SharePartition{r.Topic, r.Partition}, r.Redrive)
	}
	if errors.Is(err, group.ErrGroupNotFound) {
		return redriveResponse{NoGroup: true}, nil
	}
	return response, err
}

func (b *Broker) redrive(ctx context.Context, groupID string, id SharePartition, redrive share.Redrive) (result share.Redriven, err error) {
	p, err := b.shares.partition(groupID, id)
	if err == nil {
		err = p.await(ctx, 0, nil)
	}
	if err != nil {
		return result, err
	}
	topic, log, err := b.ledPartition(id, p.leaderEpoch)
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
	result, sequence := p.state.Redrive(redrive, b.tiers.PossibleLogStart(topic.local(), id.Partition, log.Frontiers().Start), end)
	p.idleChecks = 0
	p.unlock()
	return result, p.await(ctx, sequence, nil)
}

// findSources sets r.Found. If reads are slow, as from a remote store, it shortens r so that the call ends in time.
func (p *sharePartition) findSources(topic *Topic, r *share.Redrive, end int64) error {
	unread := slices.DeleteFunc(slices.Concat(r.Offsets, r.Check), func(offset int64) bool { return offset >= end })
	r.Found = map[int64]uint32{}
	began := time.Now()
	walk := sourceWalk{offsets: unread, visit: func(source *deadletter.Record) bool {
		r.Found[unread[0]], unread = source.Checksum(r.Checksums[unread[0]]), unread[1:]
		return time.Since(began) < time.Second
	}}
	err := walk.run(p.ctx, p.broker, topic, p.id.Partition)
	if len(unread) > 0 {
		later := func(offset int64) bool { return offset >= unread[0] }
		r.Offsets, r.Check = slices.DeleteFunc(slices.Clone(r.Offsets), later), slices.DeleteFunc(slices.Clone(r.Check), later)
	}
	return err
}
