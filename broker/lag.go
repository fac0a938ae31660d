package broker

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/base/census"
	"ringlog/lag"
	"ringlog/meta"
)

const (
	// lagOffsetsMax bounds the committed offsets that are watched, and so what is remembered of them: about 1 KB each.
	lagOffsetsMax = 65_536
	// lagUncommittedMax bounds the partitions without a commit that are watched beside them.
	lagUncommittedMax = 16_384
	// lagPageOffsets is how many offsets a coordinator hands out at a time; others wait for it meanwhile.
	lagPageOffsets = 4096
	// lagBusyMax is how long logs are looked at before lagPause lets others go first: a tenth of one processor at most.
	lagBusyMax = 2 * time.Millisecond
	lagPause   = 18 * time.Millisecond
	// lagHurryInterval is the least time between two looks that consumers have hastened: some ask for such records all the time.
	lagHurryInterval = time.Second
	// lagEndTimeout bounds how long a stop waits for a look that is under way.
	lagEndTimeout = 2 * time.Second
	// lagNoteTimeout bounds how long it is waited until a coordinator has stored that a loss was told.
	lagNoteTimeout = 5 * time.Second
)

// lagWatch looks at how far the groups that this broker coordinates are behind, and tells operators before it costs
// them records:
//
//	coordinators ──committed offsets──▶ look ──▶ lag.Monitor ──events──▶ log
//	logs: bounds, bytes, one record ──────▲             └──snapshot──▶ metrics, Broker.Lag
//
// One goroutine does it, with pauses: a round over many groups takes longer than the interval, and nobody else waits
// for it. Topics in which neither the group's offsets nor the logs have changed are not observed again.
type lagWatch struct {
	broker *Broker
	// now is the time of a look. The system's has a reading of the monotonic clock beside it, by which looks are told apart: when the wall
	// clock is put right a group has not stood still for that long, and speeds and pauses between warnings stay what they are. Only the age
	// of records goes by the wall clock.
	now     func() time.Time
	running sync.WaitGroup
	ending  context.Context
	cancel  context.CancelFunc
	hurry   chan struct{} // has one when a consumer asked for what retention has deleted
	falls   falls

	mu      sync.Mutex // guards what follows
	monitor *lag.Monitor
	leftOut int
	needs   lagNeeds
	queues  []*Queue

	look lagLook // of the goroutine
	// queuesUsed has when the goroutine last saw members in each queue, or first saw the queue.
	queuesUsed map[string]time.Time
	// forPeers serves the coordinators on other brokers.
	forPeers struct {
		sync.Mutex
		look  lagLook
		began time.Time
		// outdated says that a coordinator has got versions that are newer than the look's descriptions of logs.
		outdated atomic.Bool
	}
}

// init takes Options.NowMillis as it was given.
func (w *lagWatch) init(b *Broker, nowMillis func() int64) {
	w.broker, w.monitor, w.now = b, lag.NewMonitor(), time.Now
	if nowMillis != nil {
		w.now = func() time.Time { return time.UnixMilli(nowMillis()) }
	}
	w.look.broker, w.hurry = b, make(chan struct{}, 1)
	w.forPeers.look.broker = b
	w.ending, w.cancel = context.WithCancel(b.closing)
}

func (w *lagWatch) start() {
	if w.broker.options.LagInterval > 0 {
		w.running.Go(w.run)
	}
}

// end returns when nothing is looked at any more, and what was told is noted. A disk that does not answer holds up a look until the
// engine closes, but not the stop of the broker.
func (w *lagWatch) end() {
	w.cancel()
	ended := make(chan struct{})
	go func() {
		w.running.Wait()
		close(ended)
	}()
	timer := time.NewTimer(lagEndTimeout)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
	}
}

// fell has the groups looked at now: a consumer has found that its records are gone, for start is the first that is left. It is
// about to go on behind them and to commit there, and a group that was not looked at before has no position to compare that with.
func (w *lagWatch) fell(log engine.LogID, offset, start int64) {
	w.falls.fell(w.now(), log, offset, start)
	select {
	case w.hurry <- struct{}{}:
	default:
	}
}

func (w *lagWatch) run() {
	ctx := w.ending
	ticker := time.NewTicker(w.broker.options.LagInterval)
	defer ticker.Stop()
	var hastened time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-w.hurry:
			node.Sleep(ctx, lagHurryInterval-time.Since(hastened))
			hastened = time.Now()
		}
		w.round(ctx)
	}
}

// Lag returns how far the groups that this broker coordinates were behind when it last looked.
func (b *Broker) Lag() lag.Snapshot {
	w := &b.lag
	w.mu.Lock()
	defer w.mu.Unlock()
	snapshot := w.monitor.Snapshot()
	snapshot.LeftOut = w.leftOut
	return snapshot
}

// round looks at all groups once.
func (w *lagWatch) round(ctx context.Context) {
	b := w.broker
	topic, ok := b.Image().Topic(meta.OffsetsTopic)
	if !ok {
		return
	}
	w.look.begin()
	w.look.versions = map[int32]leaderVersions{}
	w.falls.expire(w.now())
	candidates, isWhole := w.census(ctx, topic)
	plan := planLag(candidates, lagOffsetsMax)
	isWhole = w.lookAtGroups(ctx, &plan) && isWhole
	if ctx.Err() != nil {
		return
	}
	w.look.prefetched, w.look.versions = nil, nil
	w.lookAtQueues(ctx, &plan)
	w.mu.Lock()
	if w.leftOut, w.needs = plan.leftOut, plan.needs; isWhole { // the groups of a coordinator that is loading are not gone
		w.monitor.Forget()
	}
	summary, due := w.monitor.Summarize(w.now())
	w.mu.Unlock()
	if due {
		b.log.Warn("groups without members are falling behind retention; see ringlog lag, and delete those that are abandoned",
			"groups", summary.Groups, "lost_records", summary.LostRecords, "examples", strings.Join(summary.Examples, ", "))
	}
}

// lookAtGroups monitors the groups of a plan, and completes its counts. It reports whether all coordinators responded.
func (w *lagWatch) lookAtGroups(ctx context.Context, plan *lagPlan) (complete bool) {
	room, complete := lagUncommittedMax, true
	for _, planned := range plan.pages {
		page, err := awaitAnswer[*group.PositionsPage](ctx, w.broker.groups.ask(planned.coordinator, &census.PositionsOf{GroupIDs: planned.groups}))
		if err != nil {
			complete = false
			continue
		}
		w.look.prefetch(ctx, page.Groups, room)
		for i := range page.Groups {
			g := &page.Groups[i]
			uncommitted := w.look.uncommitted(g)
			fits := uncommitted <= room
			if fits {
				room -= uncommitted
			} else {
				plan.leftOut += uncommitted
			}
			look := w.look.group(ctx, g, fits)
			if ctx.Err() != nil {
				return false
			}
			if g.Activity.Members == 0 {
				look.UsedAt = time.UnixMilli(cmp.Or(plan.usedMillis[g.GroupID], w.broker.Now())) // the last member may just have left
			} else {
				plan.needs.uncommitted += uncommitted
				plan.needs.series += max(len(look.Topics), 1)
			}
			w.take(planned.coordinator, look)
		}
	}
	return complete
}

// take hands a look to the monitor and tells operators what it says.
func (w *lagWatch) take(coordinator int32, look *lag.GroupLook) {
	w.mu.Lock()
	events := w.monitor.Step(w.now(), look)
	w.mu.Unlock()
	for i := range events {
		e := &events[i]
		w.tell(e)
		if e.Kind != lag.EventLost {
			continue
		}
		// Told first and noted then: a crash in between tells it twice, the other way round it would be silent.
		ctx, cancel := context.WithTimeout(context.Background(), lagNoteTimeout)
		note := &group.LossTold{GroupID: e.Group, Topic: e.Topic, Partition: e.Partition, Offset: e.Committed, Until: e.LostUntil}
		_, _ = awaitAnswer[*group.LossNoted](ctx, w.broker.groups.ask(coordinator, note)) // without it, a restart tells it again
		cancel()
	}
}

// tell logs an event. The monitor bounds how many there are.
func (w *lagWatch) tell(e *lag.Event) {
	log := w.broker.log
	switch e.Kind {
	case lag.EventLost:
		log.Error("a consumer group has lost records: they were deleted before it had committed them",
			"group", e.Group, "topic", e.Topic, "partition", e.Partition, "from", e.LostFrom, "to", e.LostUntil-1, "records", e.LostUntil-e.LostFrom)
	case lag.EventSkipped:
		log.Error("a consumer group has skipped records: its position was deleted and auto.offset.reset moved it forward",
			"group", e.Group, "topic", e.Topic, "partition", e.Partition, "from", e.LostFrom, "to", e.LostUntil-1, "records", e.LostUntil-e.LostFrom)
	case lag.EventCritical:
		log.Error("a consumer group is about to lose records: lag has reached 80% of retention",
			"group", e.Group, "topic", e.Topic, "partition", e.Partition, "partitions", e.Partitions, "offset", e.Committed, "lag", e.Report.Records,
			"retention_percent", percent(e.Report.Share()), "loss_at", lossAt(e.Report.LossAt))
	case lag.EventWarning:
		log.Warn("a consumer group has used up half of retention",
			"group", e.Group, "topic", e.Topic, "partition", e.Partition, "partitions", e.Partitions, "offset", e.Committed, "lag", e.Report.Records,
			"retention_percent", percent(e.Report.Share()), "loss_at", lossAt(e.Report.LossAt))
	case lag.EventRecovered:
		log.Info("consumer group lag is back within retention", "group", e.Group, "topic", e.Topic, "lag", e.Report.Records)
	case lag.EventStuck:
		log.Warn("a consumer group is stalled: it has members but no commit within max.poll.interval.ms",
			"group", e.Group, "topic", e.Topic, "partition", e.Partition, "partitions", e.Partitions, "offset", e.Committed, "lag", e.Report.Records)
	case lag.EventMoving:
		log.Info("a consumer group is no longer stalled", "group", e.Group, "topic", e.Topic)
	case lag.EventStorm:
		w.tellStorm(e)
	case lag.EventCalm:
		log.Info("rebalance storm ended: no poll timeout for an hour", "group", e.Group, "generation", e.Activity.Generation, "members", e.Activity.Members)
	}
}

// tellStorm says what is the matter, and what would end it.
func (w *lagWatch) tellStorm(e *lag.Event) {
	a := &e.Activity
	safe := "unknown"
	if most := a.RecordsPerPollMax(); most > 0 {
		safe = strconv.FormatInt(most, 10)
	}
	w.broker.log.Error("rebalance storm: members repeatedly exceed max.poll.interval.ms; lower max.poll.records",
		"group", e.Group, "generation", a.Generation, "members", a.Members, "overrun", a.Overruns, "client_id", a.OverrunClient,
		"max.poll.interval.ms", a.PollInterval.Milliseconds(), "record_took", a.PerRecord, "max.poll.records", safe)
}

func percent(share *float64) int {
	if share == nil {
		return 0
	}
	return int(100 * *share)
}

// lossAt writes when records will be lost for people.
func lossAt(at time.Time) string {
	if at.IsZero() {
		return "never"
	}
	return at.UTC().Format(time.RFC3339)
}
