package broker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/repairer"
	"ringlog/engine"
	"ringlog/meta"
)

// A cluster member creates at most 256 logs for one image, and defers the rest to background batches of that size, between
// which newer images are applied. "cluster status" reports a broker with 1,000 deferred logs, or one that has spent 5 s on
// one batch, as unhealthy.
//
// If no log of a batch becomes ready for a second, the rest finish in the background and their topics are applied again
// afterwards. Other logs of that disk wait behind them, and new ones go to another disk. After 5 s such a log counts as
// offline, so the replica leaves the ISR. Roles and configurations are sent to the shards without waiting. A separate
// goroutine removes the logs that have a tombstone, and reports them 1,024 at a time.

const (
	// logChangesParallel is how many logs are created or configured at
	// once: each waits for a flush of its directory, and flushes run side by side.
	logChangesParallel = 64
	// logOpensParallel is how many are opened at once at the start: each is a dozen small reads
	// one after the other, and a device answers many at a time.
	logOpensParallel = 128
)

// reconciler carries images out, one at a time, in the order of the metadata log.
type reconciler struct {
	broker *Broker
	topics *node.Table
	// offlineLogs is the sum of offline, for who does not hold mu.
	offlineLogs atomic.Int64
	backlog     backlog
	late        lateChanges
	moves       moveResumer
	// uncertain has the ids of the logs that this run must not create, because the last one may have.
	uncertain sync.Map

	turn sync.Mutex // see lockInTurn
	// mu is held while an image is carried out and guards the fields below.
	mu sync.Mutex
	// offline are the topics with logs that could not be opened; it has none without.
	offline map[meta.TopicID]complaints
	// defaults are those of the image that is being, or was last, carried out.
	defaults *meta.Defaults
	// static is Options.Defaults with the settings of the other brokers.
	static  *meta.Defaults
	started bool
}

func (r *reconciler) init(b *Broker) {
	r.broker, r.static = b, b.options.Defaults
	r.setDefaults(meta.NewImage())
	r.offline = make(map[meta.TopicID]complaints)
	r.backlog.init()
	r.late.init()
}

// Start carries out image as a whole and publishes it. Call it once, before
// requests come and before Apply. Logs may be open in the engine already (their
// epochs have to be known before the broker may lead); the others are opened or made.
func (b *Broker) Start(ctx context.Context, image *meta.Image) error {
	r := &b.reconciler
	delta := meta.Delta{Index: image.Index}
	for topic := range image.Topics() {
		delta.TopicsCreated = append(delta.TopicsCreated, topic)
	}
	if err := b.tiers.Open(image, openRemoteStore); err != nil {
		return err
	}
	if err := b.startReplication(image); err != nil {
		return err
	}
	b.groups.start()
	b.startTransactions(image)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.apply(ctx, delta, image, math.MaxInt)
	r.started = true
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("broker: start: %w", context.Cause(ctx))
	}
	b.repair.Lost.RemoveUnfinished(ctx, image)
	b.complainUnknown(image)
	b.startMoveResumer()
	b.node.Background.Go(r.retryOffline)
	b.node.Background.Go(r.createDeferred)
	b.node.Background.Go(r.finishLate)
	b.repair.Start()
	b.node.Background.Go(b.tiers.Run)
	b.node.Background.Go(b.reportOfflineDisks)
	b.node.Background.Go(b.reportCreatedLogs)
	b.node.Background.Go(b.recordReached)
	b.queues.Start()
	b.lag.Start()
	return nil
}

// Apply carries out the next image and returns when its logs are ready, or have
// failed, and requests see it. A cluster member defers all but a few hundred new logs. Deltas come in order, from one goroutine, and none
// may be left out: raftctl's Subscribe, from the image that Start had, is made
// for this.
func (b *Broker) Apply(delta meta.Delta, image *meta.Image) {
	r := &b.reconciler
	r.lockInTurn()
	defer r.mu.Unlock()
	r.apply(b.closing, delta, image, r.createBudget())
}

// createBudget is how many logs one batch may create.
func (r *reconciler) createBudget() int {
	if r.broker.options.Cluster != nil {
		return createsPerBatch
	}
	return math.MaxInt
}

// retryOffline tries topics with offline logs again from time to time, and puts
// what came of it under the present image.
func (r *reconciler) retryOffline() {
	for ticks := time.Tick(r.broker.options.OfflineRetryInterval); node.Receive(r.broker.closing, ticks); {
		r.mu.Lock()
		r.reopenOffline()
		r.mu.Unlock()
	}
}

// reopenOffline is one round of retryOffline. REQUIRES: mu is held.
func (r *reconciler) reopenOffline() {
	image, batch := r.broker.Image(), r.newBatch(r.broker.closing, 0)
	for id := range r.offline {
		topic, ok := image.TopicByID(id)
		if !ok {
			r.setOffline(id, nil)
			continue
		}
		previous, _ := r.topic(topic)
		batch.add(previous, topic)
	}
	batch.finish(image, nil)
}

// apply carries out one change: logs are opened first, then the view is
// published, then logs that nobody can find any more are left to the remover. It creates at most budget logs. REQUIRES: mu is held.
func (r *reconciler) apply(ctx context.Context, delta meta.Delta, image *meta.Image, budget int) {
	before, batch := r.broker.Image(), r.newBatch(ctx, budget)
	r.setDefaults(image)
	if before.Index == 0 || r.broker.concerns(delta.BrokerConfigsChanged) {
		r.broker.applyDiskSettings(r.defaults)
	}
	var replaced []*meta.Topic
	for _, topic := range delta.TopicsCreated {
		batch.add(nil, topic)
	}
	for _, topic := range delta.TopicsChanged {
		var previous *Topic
		if old, ok := before.TopicByID(topic.ID); ok {
			previous, _ = r.topic(old)
			replaced = append(replaced, old)
		}
		batch.add(previous, topic)
	}
	for _, topic := range delta.TopicsDeleted {
		r.setOffline(topic.ID, nil)
		r.backlog.setDeferred(topic.ID, 0)
		if old, ok := before.TopicByID(topic.ID); ok {
			replaced = append(replaced, old)
		}
	}
	if len(delta.BrokerConfigsChanged) > 0 { // another broker's retention applies here too
		r.reconfigure(batch, delta, image)
	}
	batch.finish(image, delta.TopicsDeleted)
	r.broker.groups.announce(image)
	r.publish(image)
	r.broker.groups.apply(&delta, before, image)
	r.broker.queues.Apply(&delta)
	r.broker.applyTransactions(&delta, image)
	for _, old := range replaced {
		r.topics.Remove(old)
	}
	r.broker.repair.Remover.Take(image)
}

// reconfigure brings the defaults that have changed to the topics that delta leaves as they
// were. REQUIRES: mu is held.
func (r *reconciler) reconfigure(batch *logBatch, delta meta.Delta, image *meta.Image) {
	opened := make(map[meta.TopicID]bool, len(delta.TopicsCreated)+len(delta.TopicsChanged))
	for _, topic := range slices.Concat(delta.TopicsCreated, delta.TopicsChanged) {
		opened[topic.ID] = true
	}
	for topic := range image.Topics() {
		previous, ok := r.topic(topic)
		if opened[topic.ID] || ok && previous.Config == r.defaults.Topic(topic) {
			continue
		}
		batch.add(previous, topic)
	}
}

// lockInTurn locks mu. Unlike mu.Lock, it does not let a caller that has just unlocked overtake one that waits.
func (r *reconciler) lockInTurn() {
	r.turn.Lock()
	defer r.turn.Unlock()
	r.mu.Lock()
}

// settle waits until what requests see is carried out to the end.
func (r *reconciler) settle() {
	r.lockInTurn()
	defer r.mu.Unlock()
}

// publish makes image what requests see.
func (r *reconciler) publish(image *meta.Image) { r.topics.Publish(image, r.defaults) }

// topic returns the entry of the table for a topic of an image.
func (r *reconciler) topic(of *meta.Topic) (*Topic, bool) {
	return r.topics.Get(of)
}

// openLog brings one log to where the image wants it.
func (r *reconciler) openLog(ctx context.Context, previous *Topic, topic *meta.Topic, partition *meta.Partition, config engine.LogConfig) (*engine.Log, error) {
	b := r.broker
	id := b.node.LogID(partition)
	if b.repair.Lost.Frozen(id) && previous.LocalLog(partition.ID) == nil {
		return nil, repairer.ErrReplacing
	}
	log, open := b.engine.Log(id)
	if !open {
		var err error
		log, err = b.openOrMake(ctx, partition, b.logSpec(topic, partition, config))
		if errors.Is(err, engine.ErrUnknownLog) && len(partition.Replicas) == 1 {
			return nil, fmt.Errorf("%w: it existed before the restart; mount its disk or restore its files, or give its records up with ringlog cluster accept-loss", err)
		}
		if err != nil {
			return nil, err
		}
	} else if previous.LocalLog(partition.ID) != log || node.LogConfig(&previous.Config) != config {
		if err := b.configure(ctx, id, log, config); err != nil {
			return nil, err
		}
	}
	if b.options.Cluster != nil { // replication assigns the role
		if err := log.State().Err; err != nil {
			return nil, err
		}
		return log, nil
	}
	if partition.Leader != b.options.NodeID || open && previous != nil && led(previous, partition) {
		return log, nil
	}
	if err := b.engine.Lead(ctx, id, partition.LeaderEpoch); err != nil {
		return nil, err
	}
	return log, nil
}

// configure does not wait for the log's shard, which a hung disk may block.
func (b *Broker) configure(ctx context.Context, id engine.LogID, log *engine.Log, config engine.LogConfig) error {
	if b.node.RealEngine == nil {
		return b.engine.Configure(ctx, id, config)
	}
	b.node.RealEngine.SetConfig(log, config)
	return log.DiskErr()
}

// logSpec describes this broker's log of a partition to the engine.
func (b *Broker) logSpec(topic *meta.Topic, partition *meta.Partition, config engine.LogConfig) engine.LogSpec {
	label := fmt.Sprintf("%s-%d", topic.Name, partition.ID)
	isOther := func(broker int32) bool { return broker != b.options.NodeID }
	return engine.LogSpec{
		ID: b.node.LogID(partition), Label: label, Config: config, Replica: b.options.NewReplica(label), Replicated: b.options.Cluster != nil,
		Coordinator:    topic.Internal,
		LastCopy:       !slices.ContainsFunc(partition.ISR, isOther) && !slices.ContainsFunc(partition.ELR, isOther),
		HoldCompaction: b.options.Cluster != nil && len(repairer.AbortsWithGaps(partition)) > 0, // until watchGaps has checked the log
	}
}

// openOrMake opens a log, and makes it when it may never have been made.
func (b *Broker) openOrMake(ctx context.Context, partition *meta.Partition, spec engine.LogSpec) (*engine.Log, error) {
	_, uncertain := b.reconciler.uncertain.Load(spec.ID)
	if log, _ := partition.Log(b.options.NodeID); log.Made || uncertain {
		return b.engine.Open(ctx, spec)
	}
	if index, ok := b.preferredDisk(spec.Label); ok {
		return b.node.RealEngine.CreateOn(ctx, spec, index) // no other engine has preferences
	}
	return b.engine.Create(ctx, spec)
}

// led reports whether the previous state of the topic had this broker lead the
// partition under the same epoch already.
func led(previous *Topic, partition *meta.Partition) bool {
	old, ok := previous.Partition(partition.ID)
	return ok && old.Leader == partition.Leader && old.LeaderEpoch == partition.LeaderEpoch &&
		previous.Logs()[partition.ID].Log != nil
}
