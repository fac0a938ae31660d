package repairer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/engine/plan"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/replication"
	"ringlog/replication/salvage"
)

const (
	// reviewRetry is the pause before a deletion that is still in doubt is reviewed again.
	reviewRetry = 5 * time.Second
	// reviewGrace lets a follower learn the static settings that its leader already knows.
	reviewGrace = 3 * time.Second
	// reviewLife is how long a review outlasts the last time that its follower needed it.
	reviewLife = 3 * time.Second
	// reviewsMax is how many reviews read and call peers at a time.
	reviewsMax = 16
)

// DeletionReviews decides how far followers adopt their leaders' start offsets. They delete what a user has deleted,
// what their own retention would delete, and what tiered storage has. They keep what is about to expire, and set the
// rest aside first.
type DeletionReviews struct {
	localNode
	damage   *DamageWatch
	salvage  *Salvager
	slots    chan struct{}
	recorder deletionRecorder

	mu      sync.Mutex
	reviews map[engine.LogID]*deletionReview
}

// deletionReview is the state of one log in one leader epoch.
type deletionReview struct {
	// last is the request of the latest attempt.
	last replication.LeaderStart
	// cleared is the offset below which the log may lose its records.
	cleared          int64
	running          bool
	askedAt, retryAt time.Time
	// held says why records could not be set aside, or is nil.
	held *salvage.Held
}

// Deletable implements replication.Options.Deletable.
func (d *DeletionReviews) Deletable(log *engine.Log, leader replication.LeaderStart) int64 {
	if reviewedStart(d.Image(), leader) <= log.Frontiers().Start {
		return leader.Start
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.reviews[log.ID()]
	if r == nil || r.last.LeaderEpoch != leader.LeaderEpoch {
		r = new(deletionReview)
		d.reviews[log.ID()] = r
	}
	r.askedAt = time.Now()
	changed := r.held == nil && (leader.Start != r.last.Start || leader.Reset != r.last.Reset)
	if !r.running && r.cleared < leader.Start && (changed || r.askedAt.After(r.retryAt)) {
		r.running, r.last = true, leader
		d.salvage.running.Go(func() { d.run(r, log, leader) })
	}
	return r.cleared
}

// reviewedStart returns the part of a leader's start offset that needs a review. Tiered storage has the rest, which
// tiering.Service.DeleteLimit checks. Its own start is committed by the quorum.
func reviewedStart(image *meta.Image, leader replication.LeaderStart) int64 {
	if tiered(image, leader) {
		return 0
	}
	return image.RequiredStart(leader.Topic, leader.Partition, leader.Start)
}

func tiered(image *meta.Image, leader replication.LeaderStart) bool {
	topic, exists := image.TopicByID(leader.Topic)
	return exists && topic.Tiered() && image.RemoteLog(leader.Topic, leader.Partition).Version > 0
}

func (d *DeletionReviews) run(r *deletionReview, log *engine.Log, leader replication.LeaderStart) {
	v, err := d.judgeFollower(log, leader)
	if err == nil && v.setAside { // the leader may know of a change that has yet to arrive here
		pacing.Sleep(d.Closing, reviewGrace)
		if err = d.awaitCurrentMetadata(); err == nil {
			v, err = d.judgeFollower(log, leader)
		}
	}
	began, held := time.Now(), (*salvage.Held)(nil)
	if err == nil && v.setAside {
		if err := d.setAsideDeleted(log, leader, v); err == nil {
			v.cleared = v.all
		} else if !errors.Is(err, node.ErrNotLeader) && d.Closing.Err() == nil {
			held = &salvage.Held{Topic: v.request.Topic, Partition: leader.Partition, Log: v.request.Log,
				Error: fmt.Sprintf("the replica keeps offsets %d to %d, which its leader has deleted: %v", v.request.From, v.to-1, err)}
			d.LimitedLogger.Error("cannot set aside records that the leader has deleted; keeping them", "topic", held.Topic, "partition", held.Partition, "error", err)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	// A copy that failed may have written much.
	r.running, r.cleared, r.retryAt = false, max(r.cleared, v.cleared), time.Now().Add(max(reviewRetry, 10*time.Since(began)))
	if err == nil {
		r.held = held
	}
}

// awaitCurrentMetadata returns when this broker applies every change that was committed before the call.
func (d *DeletionReviews) awaitCurrentMetadata() error {
	self, _ := d.Image().Broker(d.NodeID)
	_, err := d.ProposeChangeWithin(d.Closing, node.ProposalTimeout, meta.AlterPartitions{Broker: d.NodeID, BrokerEpoch: self.Epoch})
	return err
}

// setAsideDeleted returns ErrNotLeader if the leader has changed. This replica may then serve the records again.
func (d *DeletionReviews) setAsideDeleted(log *engine.Log, leader replication.LeaderStart, v deletionVerdict) error {
	replaced := func() bool {
		topic, exists := d.Image().TopicByID(leader.Topic)
		return !exists || topic.Partitions[leader.Partition].LeaderEpoch != leader.LeaderEpoch
	}
	if replaced() {
		return node.ErrNotLeader
	}
	source, disk, err := d.SourceOf(log)
	if err != nil {
		return err
	}
	id, err := d.salvage.Store.AddBelow(d.Closing, disk, v.request, v.to, source)
	if err == nil && replaced() {
		d.salvage.Store.Withdraw(id)
		return node.ErrNotLeader
	}
	return err
}

// listHeld returns the replicas that keep records because they cannot set them aside.
func (d *DeletionReviews) listHeld() (held []salvage.Held) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.reviews {
		if r.held != nil {
			held = append(held, *r.held)
		}
	}
	slices.SortFunc(held, func(a, b salvage.Held) int { return strings.Compare(a.Log.String(), b.Log.String()) })
	return held
}

// dropHeld lets a held replica delete what its leader has deleted. It reports false if id names none.
func (d *DeletionReviews) dropHeld(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.reviews {
		if r.held != nil && r.held.Log.String() == id {
			r.cleared, r.held = max(r.cleared, r.last.Start), nil
			return true
		}
	}
	return false
}

// prune forgets the reviews that no follower needs.
func (d *DeletionReviews) prune() {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.reviews, func(_ engine.LogID, r *deletionReview) bool { return !r.running && time.Since(r.askedAt) > reviewLife })
}

// Record lets the other replicas know that a user deletes the records below offset. It precedes the local
// deletion. It follows tiering.Service.Trim, because replicas act on it at once, which would leave a gap after the remote log.
func (d *DeletionReviews) Record(ctx context.Context, topic *node.Topic, partition int32, log *engine.Log, offset int64) error {
	p := &topic.Partitions[partition]
	if len(p.Replicas) == 1 || offset <= replication.DeletedBelow(p.Deleted, new(log.State())) {
		return nil
	}
	deletion := meta.Deletion{Offset: offset, Epoch: p.LeaderEpoch}
	err := d.recorder.record(ctx, meta.PartitionDeletion{Topic: topic.ID, Partition: partition, Deletion: deletion})
	if err != nil { // clients retry
		return fmt.Errorf("%w: cannot record the deletion: %v", node.ErrNotLeader, err)
	}
	return nil
}

// deletionVerdict is the outcome of one review.
type deletionVerdict struct {
	// cleared is the offset below which the log may lose its records, and all its value once none is in doubt.
	cleared, all int64
	// setAside asks for salvage of the offsets [request.From, to).
	setAside bool
	request  salvage.Request
	to       int64
}

// reviewedLog is a local log as a review sees it.
type reviewedLog struct {
	engine.RetentionView
	id          engine.LogID
	state       engine.LogState
	timestampAt func(offset int64) int64
	// removed says that the log is deleted next. Segments then has no sizes.
	removed bool
}

func (d *DeletionReviews) judgeFollower(log *engine.Log, leader replication.LeaderStart) (deletionVerdict, error) {
	d.slots <- struct{}{}
	defer func() { <-d.slots }()
	view, err := d.RealEngine.ViewRetention(d.Closing, log.ID())
	if err != nil {
		return deletionVerdict{}, err
	}
	return d.judgeDeletion(reviewedLog{RetentionView: view, id: log.ID(), state: log.State(),
		timestampAt: func(offset int64) int64 { return d.BatchTimestamp(d.Closing, log, offset, engine.BoundNext, false) }}, leader)
}

// setAsideRemovedPrefix reviews what a removed log has below its leader's start offset. The log may be closed, so the
// timestamp of the last of those batches stands for their age.
func (d *DeletionReviews) setAsideRemovedPrefix(ctx context.Context, s *suspect, disk int, source *salvage.Source) error {
	leader := replication.LeaderStart{Topic: s.topic.ID, Partition: s.partition.ID, Start: s.leader.Start, End: s.leader.End}
	offsets, timestamp, err := source.Prefix(ctx, reviewedStart(d.Image(), leader))
	if err != nil || offsets.From >= offsets.To {
		return err
	}
	topic, err := d.TopicByID(s.topic.ID)
	if err != nil {
		return err
	}
	log := reviewedLog{id: engine.LogID(s.log), timestampAt: func(int64) int64 { return timestamp }, removed: true}
	config := node.LogConfig(&topic.Config)
	log.state.Epochs, log.state.Next = s.leader.Epochs, s.leader.End
	log.Retain = plan.Retain{NowMillis: d.Now(), RetentionMillis: config.RetentionMillis, RetentionBytes: config.RetentionBytes, Start: offsets.From, Delete: config.Delete}
	log.Segments = []plan.Retained{{BaseOffset: offsets.From, NextOffset: offsets.To, CreatedMillis: timestamp, AppendedMillis: timestamp}}
	v, err := d.judgeDeletion(log, leader)
	if err == nil && v.setAside {
		_, err = d.salvage.Store.AddBelow(ctx, disk, v.request, v.to, source)
	}
	return err
}

func (d *DeletionReviews) judgeDeletion(log reviewedLog, leader replication.LeaderStart) (v deletionVerdict, err error) {
	image := d.Image()
	topic, err := d.TopicByID(leader.Topic)
	if err != nil {
		return v, err
	}
	p, retain := &topic.Partitions[leader.Partition], log.Retain
	deletion := plan.LeaderDeletion{Start: reviewedStart(image, leader), End: leader.End, Bytes: -1, LastTimestamp: -1}
	retain.Start = max(retain.Start, replication.DeletedBelow(p.Deleted, &log.state))
	v.all = min(leader.Start, log.Segments[len(log.Segments)-1].NextOffset)
	if tiered(image, leader) { // the engine leaves retention to the tier
		retain.Delete = topic.Config.Delete && !topic.Config.DeleteHeld
		deletion.Bytes = retain.LogBytes + image.RemoteLog(leader.Topic, leader.Partition).Bytes
	}
	if log.Suspended && !leader.Reset { // its settings may be as outdated as the leader's
		retain.Delete = false
	}
	if justified, _ := retain.Review(log.Segments, deletion); justified >= deletion.Start {
		return deletionVerdict{cleared: v.all}, nil
	}

	witnessed := false
	others := d.damage.askReplicas([]damagedLog{{partitionName: partitionName{topic.Name, leader.Partition}, topic: topic}})[0]
	for broker, other := range others {
		retain.Start = max(retain.Start, replication.DeletedBelow(other.Deleted, &log.state))
		if other.Start >= deletion.Start && broker == p.Leader {
			deletion.Bytes = max(deletion.Bytes, other.Bytes)
			if other.Retained.Start >= deletion.Start && !tiered(image, leader) {
				deletion.Bytes, deletion.SizeExact = other.Retained.Bytes, true
			}
		} else if other.Start >= deletion.Start {
			witnessed = true
		}
	}
	v.to = min(deletion.Start, v.all)
	deletion.LastTimestamp, deletion.SizeDoubtful = log.timestampAt(v.to-1), topic.Config.Compact || log.removed && deletion.Bytes < 0
	justified, contradicted := retain.Review(log.Segments, deletion)
	if justified >= deletion.Start {
		return deletionVerdict{cleared: v.all}, nil
	}
	if _, responded := others[p.Leader]; !responded { // it may have the explanation
		return deletionVerdict{cleared: justified}, errNotCompared
	}
	// A second replica without the records has set them aside, or has seen a shorter retention while this one was away.
	v.cleared, v.setAside = justified, leader.Reset || log.removed || contradicted && !retain.Paused
	v.request = salvage.Request{Topic: topic.Name, TopicID: topic.ID, Partition: leader.Partition, Log: meta.LogID(log.id), From: justified,
		Reason: salvage.ReasonRetention, Accepted: witnessed || !contradicted}
	return v, nil
}

// deletionsMax bounds the size of one proposal.
const deletionsMax = 1000

// deletionRecorder stores deletions in the metadata. Those that arrive during one proposal share the next.
type deletionRecorder struct {
	*node.Node
	// turn is full while a proposal runs.
	turn chan struct{}

	mu   sync.Mutex
	open *deletionBatch
}

type deletionBatch struct {
	command meta.RecordDeletion
	// applied and err are set when done is closed.
	applied meta.Applied
	err     error
	done    chan struct{}
}

// record returns once this broker's metadata has the deletion.
func (r *deletionRecorder) record(ctx context.Context, d meta.PartitionDeletion) error {
	batch, i := r.add(d)
	if !node.Receive(ctx, batch.done) {
		return ctx.Err()
	}
	if batch.err != nil {
		return batch.err
	}
	return batch.applied.Errors[i]
}

func (r *deletionRecorder) add(d meta.PartitionDeletion) (batch *deletionBatch, index int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open == nil || len(r.open.command.Partitions) == deletionsMax {
		r.open = &deletionBatch{done: make(chan struct{})}
		go r.propose(r.open)
	}
	items := r.open.command.Partitions
	for i, other := range items { // a command changes a partition only once
		if other.Topic == d.Topic && other.Partition == d.Partition && other.Deletion.Epoch == d.Deletion.Epoch {
			items[i].Deletion = other.Deletion.With(d.Deletion)
			return r.open, i
		}
	}
	r.open.command.Partitions = append(items, d)
	return r.open, len(items)
}

func (r *deletionRecorder) propose(batch *deletionBatch) {
	r.turn <- struct{}{}
	r.mu.Lock()
	if r.open == batch {
		r.open = nil
	}
	r.mu.Unlock()
	batch.applied, batch.err = r.ProposeChangeWithin(r.Closing, node.ReplicaWaitTimeout, batch.command)
	close(batch.done)
	<-r.turn
}
