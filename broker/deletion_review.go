package broker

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
	"ringlog/internal/replication"
	"ringlog/internal/salvage"
	"ringlog/meta"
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

// deletionReviews decides how far followers adopt their leaders' start offsets. They delete what a user has deleted,
// what their own retention would delete, and what tiered storage has. They keep what is about to expire, and set the
// rest aside first.
type deletionReviews struct {
	broker   *Broker
	slots    chan struct{}
	recorder deletionRecorder

	mu      sync.Mutex
	reviews map[engine.LogID]*deletionReview
	// unrecorded has the deletions by users that this broker has led while the metadata could not store them.
	unrecorded map[engine.LogID]meta.Deletion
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

func (d *deletionReviews) init(b *Broker) {
	d.broker, d.slots = b, make(chan struct{}, reviewsMax)
	d.recorder.broker, d.recorder.turn = b, make(chan struct{}, 1)
	d.reviews, d.unrecorded = map[engine.LogID]*deletionReview{}, map[engine.LogID]meta.Deletion{}
}

// deletable implements replication.Options.Deletable.
func (d *deletionReviews) deletable(log *engine.Log, leader replication.LeaderStart) int64 {
	if reviewedStart(d.broker.Image(), leader) <= log.Frontiers().Start {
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
		d.broker.salvage.running.Go(func() { d.run(r, log, leader) })
	}
	return r.cleared
}

// reviewedStart returns the part of a leader's start offset that needs a review. Tiered storage has the rest, which
// deleteLimit checks. Its own start is committed by the quorum, so only an older release can have got it wrong.
func reviewedStart(image *meta.Image, leader replication.LeaderStart) int64 {
	if tiered(image, leader) && image.Finalized(meta.FeatureRecordedDeletions) {
		return 0
	}
	return image.RequiredStart(leader.Topic, leader.Partition, leader.Start)
}

func tiered(image *meta.Image, leader replication.LeaderStart) bool {
	topic, exists := image.TopicByID(leader.Topic)
	return exists && topic.Tiered() && image.RemoteLog(leader.Topic, leader.Partition).Version > 0
}

func (d *deletionReviews) run(r *deletionReview, log *engine.Log, leader replication.LeaderStart) {
	b := d.broker
	v, err := d.judgeFollower(log, leader)
	if err == nil && v.setAside { // the leader may know of a change that has yet to arrive here
		if b.Image().Finalized(meta.FeatureRecordedDeletions) {
			node.Sleep(b.closing, reviewGrace)
		}
		if err = b.awaitCurrentMetadata(); err == nil {
			v, err = d.judgeFollower(log, leader)
		}
	}
	began, held := time.Now(), (*salvage.Held)(nil)
	if err == nil && v.setAside {
		if err := b.setAsideDeleted(log, leader, v); err == nil {
			v.cleared = v.all
		} else if !errors.Is(err, ErrNotLeader) && b.closing.Err() == nil {
			held = &salvage.Held{Topic: v.request.Topic, Partition: leader.Partition, Log: v.request.Log,
				Error: fmt.Sprintf("the replica keeps offsets %d to %d, which its leader has deleted: %v", v.request.From, v.to-1, err)}
			b.limitedLogger.Error("cannot set aside records that the leader has deleted; keeping them", "topic", held.Topic, "partition", held.Partition, "error", err)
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
func (b *Broker) awaitCurrentMetadata() error {
	ctx, cancel := context.WithTimeout(b.closing, node.ProposalTimeout)
	defer cancel()
	self, _ := b.Image().Broker(b.options.NodeID)
	_, err := b.node.ProposeChange(ctx, meta.AlterPartitions{Broker: b.options.NodeID, BrokerEpoch: self.Epoch})
	return err
}

// setAsideDeleted returns ErrNotLeader if the leader has changed. This replica may then serve the records again.
func (b *Broker) setAsideDeleted(log *engine.Log, leader replication.LeaderStart, v deletionVerdict) error {
	replaced := func() bool {
		topic, exists := b.Image().TopicByID(leader.Topic)
		return !exists || topic.Partitions[leader.Partition].LeaderEpoch != leader.LeaderEpoch
	}
	if replaced() {
		return ErrNotLeader
	}
	disk := log.Disk()
	source, err := salvage.NewSource(b.local.logDirectory(disk, log.ID().String()), b.local.openForSalvage(log))
	if err != nil {
		return err
	}
	id, err := b.salvage.store.AddBelow(b.closing, disk, v.request, v.to, source)
	if err == nil && replaced() {
		b.salvage.store.Withdraw(id)
		return ErrNotLeader
	}
	return err
}

// listHeld returns the replicas that keep records because they cannot set them aside.
func (d *deletionReviews) listHeld() (held []salvage.Held) {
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
func (d *deletionReviews) dropHeld(id string) bool {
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

// prune forgets the reviews that no follower needs, and the deletions of logs that are gone.
func (d *deletionReviews) prune() {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.reviews, func(_ engine.LogID, r *deletionReview) bool { return !r.running && time.Since(r.askedAt) > reviewLife })
	maps.DeleteFunc(d.unrecorded, func(id engine.LogID, _ meta.Deletion) bool {
		_, open := d.broker.engine.Log(id)
		return !open
	})
}

// record lets the other replicas know that a user deletes the records below offset. It precedes the local
// deletion. It follows trimRemote, because replicas act on it at once, which would leave a gap after the remote log.
func (d *deletionReviews) record(ctx context.Context, topic *Topic, partition int32, log *engine.Log, offset int64) error {
	b, p := d.broker, &topic.Partitions[partition]
	if len(p.Replicas) == 1 || offset <= replication.DeletedBelow(p.Deleted, new(log.State())) {
		return nil
	}
	deletion := meta.Deletion{Offset: offset, Epoch: p.LeaderEpoch}
	if !b.Image().Finalized(meta.FeatureRecordedDeletions) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.unrecorded[log.ID()] = d.unrecorded[log.ID()].With(deletion)
		return nil
	}
	err := d.recorder.record(ctx, meta.PartitionDeletion{Topic: topic.ID, Partition: partition, Deletion: deletion})
	if err != nil { // clients retry
		return fmt.Errorf("%w: cannot record the deletion: %v", ErrNotLeader, err)
	}
	return nil
}

func (d *deletionReviews) unrecordedOf(id engine.LogID) meta.Deletion {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unrecorded[id]
}
