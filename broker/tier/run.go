package tier

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

const (
	// roundsParallel bounds the partitions that upload at once.
	roundsParallel = 4
	// sweepPauseMax is the longest time between two searches for orphans. The pause starts at the task interval after a
	// leader change or an error, when late writes are likely, and doubles.
	sweepPauseMax = 6 * time.Hour
)

type taskKey struct {
	topic            meta.TopicID
	partition, epoch int32
}

// task is the upkeep of one partition under one leader epoch and configuration.
type task struct {
	partition Partition
	ctx       context.Context
	cancel    context.CancelFunc

	// Guarded by Tier.mu:
	running   bool
	backlog   int64
	err       error
	reclaimed bool // in some round

	// Owned by the running goroutine:
	sweepAt    time.Time
	sweepPause time.Duration
	checked    bool                    // see round.unchecked
	uploadTo   int64                   // see round.uploadTo
	ends       map[objectID]segmentEnd // see round.ends
	holds      []objstore.Object       // as of the last round
}

// slots bounds the rounds that run at once. The first rounds of leaders have their own, so that readers who wait for
// them do not wait for the uploads of other partitions.
type slots struct{ first, later chan struct{} }

func newSlots() slots {
	return slots{make(chan struct{}, roundsParallel), make(chan struct{}, roundsParallel)}
}

// Run uploads and deletes until ctx ends. led returns the partitions that this broker leads and that are or were tiered.
func (t *Tier) Run(ctx context.Context, interval time.Duration, led func() []Partition) {
	var workers sync.WaitGroup
	workers.Go(func() { t.watchStore(ctx, interval) })
	workers.Go(func() {
		a := auditor{Tier: t, period: periodOf(interval)}
		every(ctx, a.period/2, func() { a.step(ctx, time.Now()) })
	})
	workers.Go(func() {
		if !t.options.Image().UsesRemoteStore() { // otherwise watchStore checks it, without writing to a wrong one
			if err := t.Probe(ctx); err != nil && ctx.Err() == nil {
				t.log.Error("tiered storage is unavailable", "error", err)
			}
		}
		var deleted map[meta.TopicID]time.Time
		every(ctx, interval, func() { deleted = t.purge(ctx, deleted) })
	})
	slots := newSlots()
	every(ctx, interval, func() {
		for _, task := range t.assign(ctx, led()) {
			if t.refresh(task) {
				workers.Go(func() { t.work(task, slots, interval) })
			}
		}
	})
	workers.Wait() // not deferred: it would turn a panic into a silent hang
}

func every(ctx context.Context, interval time.Duration, do func()) {
	for ticks := time.Tick(interval); ctx.Err() == nil; {
		do()
		select {
		case <-ticks:
		case <-ctx.Done():
		}
	}
}

// assign returns a task for each partition and cancels all others.
func (t *Tier) assign(ctx context.Context, partitions []Partition) map[taskKey]*task {
	t.mu.Lock()
	defer t.mu.Unlock()
	tasks := make(map[taskKey]*task, len(partitions))
	for _, p := range partitions {
		key := taskKey{p.Topic.ID, p.ID, p.leaderEpoch()}
		current := t.tasks[key]
		if current == nil || current.partition.Config != p.Config || current.partition.Log != p.Log {
			reclaimed := current != nil && current.reclaimed && current.partition.Log == p.Log && p.Config.Tier.Enabled
			current = &task{partition: p, reclaimed: reclaimed}
			current.ctx, current.cancel = context.WithCancel(ctx)
		}
		tasks[key] = current
	}
	for key, old := range t.tasks {
		if tasks[key] != old {
			old.cancel()
		}
	}
	t.tasks = tasks
	return tasks
}

// refresh measures a task's backlog, even while the store hangs, and reports whether the caller must start its worker.
func (t *Tier) refresh(task *task) (start bool) {
	var sealed catalogue
	p := &task.partition
	if status, err := p.Log.Status(task.ctx); err == nil && p.Config.Tier.Enabled && !p.Config.Tier.CopyDisabled {
		sealed, _ = localOnly(&status, t.options.Image().RemoteLog(p.Topic.ID, p.ID))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	start, task.running, task.backlog = !task.running, true, sealed.bytes()
	return start
}

// work runs rounds until the partition has no backlog. Partitions take turns through slots.
func (t *Tier) work(task *task, slots slots, interval time.Duration) {
	for more := true; more; {
		t.mu.Lock()
		awaited, slot := !task.reclaimed, slots.later
		t.mu.Unlock()
		if awaited {
			slot = slots.first
		}
		select {
		case slot <- struct{}{}:
		case <-task.ctx.Done():
			return
		}
		holds := t.holds.Load().objects
		r := round{Tier: t, Partition: &task.partition, dirty: time.Now().After(task.sweepAt) || !slices.Equal(task.holds, holds), unchecked: !task.checked, uploadTo: task.uploadTo, ends: task.ends, awaited: awaited}
		err := r.run(task.ctx)
		task.checked, task.uploadTo, task.ends, task.holds = !r.unchecked, r.uploadTo, r.ends, holds
		<-slot
		if err != nil {
			task.sweepAt, task.sweepPause = time.Time{}, 0
		} else if r.dirty && !r.owesUpload() {
			task.sweepPause = min(max(2*task.sweepPause, interval), sweepPauseMax)
			task.sweepAt = time.Now().Add(task.sweepPause)
		}
		if err != nil && task.ctx.Err() == nil && !errors.Is(err, meta.ErrStaleRemoteLog) && !errors.Is(err, ErrWaiting) {
			t.failures.Add(1)
			if !t.warnIfUncommitted(err) {
				t.log.Error("cannot update tiered storage; local segments are kept", "topic", r.Topic.Name, "partition", r.ID, "error", err)
			}
		}
		more = r.more && err == nil
		t.mu.Lock()
		task.err, task.running, task.reclaimed = err, more, task.reclaimed || r.reclaimed
		t.mu.Unlock()
	}
}

// Backlog returns the sealed bytes that await upload and the last round's error, for a partition that this broker leads.
func (t *Tier) Backlog(topic meta.TopicID, partition *meta.Partition) (int64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if task := t.tasks[taskKey{topic, partition.ID, partition.LeaderEpoch}]; task != nil {
		return task.backlog, task.err
	}
	return 0, nil
}
