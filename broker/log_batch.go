package broker

import (
	"context"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
)

// logBatch makes the Topics for topics that are new or have changed: their logs are created, configured and led as the
// image says, concurrently across topics. A log that fails is offline and does not hold up the others, nor does one
// whose disk hangs.
// The reconciler's mu is held from newBatch to finish.
type logBatch struct {
	r       *reconciler
	ctx     context.Context
	changes []*logChange
	// budget is how many more logs may be created; the others are deferred. Only a batch that resumes spends it on logs
	// that were deferred before, so a small new topic does not wait for a large backlog.
	budget  int
	resumes bool
	topics  []openedTopic
}

type openedTopic struct {
	previous, opened *Topic
	deferred         int
}

func (r *reconciler) newBatch(ctx context.Context, budget int) *logBatch {
	r.backlog.begin()
	return &logBatch{r: r, ctx: ctx, budget: budget}
}

// add queues the logs of a topic. previous is what this broker has served of it so far, or nil.
func (x *logBatch) add(previous *Topic, topic *meta.Topic) {
	r, b := x.r, x.r.broker
	opened := node.NewTopic(topic, r.defaults.Topic(topic))
	config, deferred := node.LogConfig(&opened.Config), 0
	for i := range topic.Partitions {
		partition, at := &topic.Partitions[i], &opened.Logs()[i]
		if !b.node.Hosts(partition) {
			continue
		}
		id, log := b.node.LogID(partition), previous.LocalLog(partition.ID)
		current, _ := b.engine.Log(id)
		var offline error // also while its disk is being recovered
		if current != nil {
			offline = current.DiskErr()
		}
		served := log != nil && log == current && offline == nil
		if served && b.options.Cluster != nil && previous.Config == opened.Config {
			*at = previous.Logs()[i] // at most its role has changed
			continue
		}
		if at.Counters = previous.Counters(partition.ID); at.Counters == nil {
			at.Counters = new(node.PartitionCounters)
		}
		if at.Err = offline; offline != nil {
			continue
		}
		open := func() (*engine.Log, error) { return r.openLog(x.ctx, previous, topic, partition, config) }
		if served && (b.options.Cluster != nil || led(previous, partition)) {
			at.Log, at.Err = open() // it needs no response from the shard
			continue
		}
		if r.mustWait(id) {
			r.postpone(id, at)
			continue
		}
		if at.Err = r.late.takeError(id); at.Err != nil {
			continue
		}
		if at.Deferred = x.defers(previous, topic, partition); at.Deferred {
			deferred++
			continue
		}
		x.changes = append(x.changes, &logChange{id: id, run: open, at: at, done: make(chan struct{})})
	}
	x.topics = append(x.topics, openedTopic{previous, opened, deferred})
}

// defers reports whether the creation of a hosted log is left to a later batch, and otherwise charges it to the budget.
// Coordinators expect the logs of internal topics at once, and a log that has failed stays offline until it is created.
func (x *logBatch) defers(previous *Topic, topic *meta.Topic, partition *meta.Partition) bool {
	b := x.r.broker
	id := b.node.LogID(partition)
	var before node.PartitionLog
	if previous != nil && int(partition.ID) < len(previous.Logs()) && b.node.LogID(&previous.Partitions[partition.ID]) == id {
		before = previous.Logs()[partition.ID]
	}
	replica, _ := partition.Log(b.options.NodeID)
	if _, open := b.engine.Log(id); open || replica.Made || topic.Internal || before.Err != nil {
		return false
	}
	if x.budget == 0 || before.Deferred && !x.resumes {
		return true
	}
	x.budget--
	return false
}

// runChanges runs the changes, logChangesParallel at a time. Startup waits for all of them.
func (x *logBatch) runChanges() {
	r, queue := x.r, x.changes
	finished, running := make(chan *logChange, len(queue)), make(map[*logChange]bool)
	for {
		for ; len(queue) > 0 && len(running) < logChangesParallel; queue = queue[1:] {
			change := queue[0]
			if r.mustWait(change.id) {
				r.postpone(change.id, change.at)
				continue
			}
			running[change] = true
			go func() {
				change.log, change.err = change.run()
				close(change.done)
				finished <- change
			}()
		}
		if len(running) == 0 {
			return
		}
		var timeout <-chan time.Time
		if r.started {
			timeout = time.After(logChangeWait)
		}
		select {
		case change := <-finished:
			if running[change] {
				change.at.Log, change.at.Err = change.log, change.err
				delete(running, change)
			}
		case <-timeout:
			for change := range running {
				r.detach(change)
				r.postpone(change.id, change.at)
			}
			clear(running)
		}
	}
}

// finish waits for the logs, puts the Topics into the table, and tells replication of them and of the deleted topics.
func (x *logBatch) finish(image *meta.Image, deleted []*meta.Topic) {
	r := x.r
	x.runChanges()
	for _, t := range x.topics {
		opened := t.opened
		if !slices.ContainsFunc(opened.Logs(), func(at node.PartitionLog) bool { return at.Late }) {
			delete(r.late.topics, opened.ID)
		} else if !r.late.topics[opened.ID] {
			r.late.topics[opened.ID] = true
			node.Signal(r.late.wake)
		}
		r.setOffline(opened.ID, r.complain(x.ctx, opened))
		r.backlog.setDeferred(opened.ID, t.deferred)
		if opened.Config.FlushMessages > 1 && (t.previous == nil || t.previous.Config.FlushMessages <= 1) {
			r.broker.log.Warn("flush.messages above 1: acknowledged records of this topic survive a crash of the process, not of the machine",
				"topic", opened.Name, "flush.messages", opened.Config.FlushMessages, "flush.ms", opened.Config.FlushMillis)
		}
		r.topics.Put(opened)
	}
	r.backlog.end()
	r.replicate(image, x.topics, deleted)
}
