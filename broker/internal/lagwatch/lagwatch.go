// Package lagwatch owns the sampling of consumer lag: the rounds over the groups and queues that this broker coordinates, the
// observations that it serves to other coordinators, and the fetches of deleted offsets. Package lag judges the samples.
//
// The exported methods of Watch are safe for concurrent use, except Round.
package lagwatch

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/broker/internal/queue"
	"ringlog/broker/internal/tiering"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/census"
	"ringlog/group/lag"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const (
	// OffsetsMax bounds the committed offsets that are watched, and so what is remembered of them: about 1 KB each.
	OffsetsMax = 65_536
	// UncommittedMax bounds the partitions without a commit that are watched beside them.
	UncommittedMax = 16_384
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

// Host is what the lag monitor needs from the broker.
type Host interface {
	// These ask the coordinator of a partition of the offsets topic.
	ListGroups(ctx context.Context, coordinator int32, r *census.List) (*census.Page, error)
	Positions(ctx context.Context, coordinator int32, r *census.PositionsOf) (*group.PositionsPage, error)
	NoteLoss(ctx context.Context, coordinator int32, r *group.LossTold) (*group.LossNoted, error)
	ListQueues(context.Context) ([]*group.Listed, error)
	// PublishQueues takes the queues of a round, sorted by id.
	PublishQueues([]*queue.Description)
}

type peerCalls struct {
	lagObserve     rpc.Stub[lagQuery, []lag.PartitionLook]
	lagObserveMany rpc.Stub[[]lagPosition, []*lag.PartitionLook]
	lagVersions    rpc.Stub[rpc.Raw, rpc.Raw]
	lagSnapshot    rpc.Stub[rpc.Raw, lag.Snapshot]
}

// Watch looks at how far the groups that this broker coordinates are behind, and tells operators before it costs
// them records:
//
//	coordinators ──committed offsets──▶ look ──▶ lag.Monitor ──events──▶ log
//	logs: bounds, bytes, one record ──────▲             └──snapshot──▶ metrics, console
//
// One goroutine does it, with pauses: a round over many groups takes longer than the interval, and nobody else waits
// for it. Topics in which neither the group's offsets nor the logs have changed are not observed again.
type Watch struct {
	*node.Node
	// Interval is the time between rounds. It does not change after New, except in tests.
	Interval time.Duration
	host     Host
	tiers    *tiering.Service
	queues   *queue.Service
	calls    peerCalls

	// now is the time of a look. The system's has a reading of the monotonic clock beside it, by which looks are told apart: when the wall
	// clock is put right a group has not stood still for that long, and speeds and pauses between warnings stay what they are. Only the age
	// of records goes by the wall clock.
	now               func() time.Time
	running           sync.WaitGroup
	ending            context.Context
	cancel            context.CancelFunc
	hurry             chan struct{} // has one when a consumer asked for what retention has deleted
	OutOfRangeFetches OutOfRangeFetches

	mu      sync.Mutex // guards what follows
	monitor *lag.Monitor
	leftOut int
	needs   Needs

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

// New registers the peer calls of the lag monitor. It takes the broker's Options.NowMillis as it was given.
func New(n *node.Node, host Host, tiers *tiering.Service, queues *queue.Service, interval time.Duration, nowMillis func() int64) *Watch {
	w := &Watch{Node: n, Interval: interval, host: host, tiers: tiers, queues: queues, monitor: lag.NewMonitor(), now: time.Now}
	if nowMillis != nil {
		w.now = func() time.Time { return time.UnixMilli(nowMillis()) }
	}
	w.look.watch, w.hurry = w, make(chan struct{}, 1)
	w.forPeers.look.watch = w
	w.ending, w.cancel = context.WithCancel(n.Closing)
	w.calls.lagObserve = rpc.Handle(&n.Peers, rpc.LagObserve, w.serveObserve)
	w.calls.lagObserveMany = rpc.Handle(&n.Peers, rpc.LagObserveMany, w.serveObserveMany)
	w.calls.lagVersions = rpc.Handle(&n.Peers, rpc.LagVersions, w.serveVersions)
	w.calls.lagSnapshot = rpc.Handle(&n.Peers, rpc.LagSnapshot, func(context.Context, rpc.Raw) (lag.Snapshot, error) { return w.Snapshot(), nil })
	return w
}

func (w *Watch) Start() {
	if w.Interval > 0 {
		w.running.Go(w.run)
	}
}

// End returns when nothing is looked at any more, and what was told is noted. A disk that does not answer holds up a look until the
// engine closes, but not the stop of the broker.
func (w *Watch) End() {
	w.cancel()
	ended := make(chan struct{})
	go func() {
		w.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(lagEndTimeout):
	}
}

// Fell has the groups looked at now: a consumer has found that its records are gone, for start is the first that is left. It is
// about to go on behind them and to commit there, and a group that was not looked at before has no position to compare that with.
func (w *Watch) Fell(log engine.LogID, offset, start int64) {
	w.OutOfRangeFetches.record(w.now(), log, offset, start)
	node.Signal(w.hurry)
}

func (w *Watch) run() {
	ctx := w.ending
	ticker := time.NewTicker(w.Interval)
	defer ticker.Stop()
	var hastened time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-w.hurry:
			pacing.Sleep(ctx, lagHurryInterval-time.Since(hastened))
			hastened = time.Now()
		}
		w.Round(ctx)
	}
}

// Snapshot returns how far the groups that this broker coordinates were behind when it last looked.
func (w *Watch) Snapshot() lag.Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	snapshot := w.monitor.Snapshot()
	snapshot.LeftOut = w.leftOut
	return snapshot
}

// Round looks at all groups once.
func (w *Watch) Round(ctx context.Context) {
	topic, ok := w.Image().Topic(meta.OffsetsTopic)
	if !ok {
		return
	}
	w.look.begin()
	w.look.versions = map[int32]leaderVersions{}
	w.OutOfRangeFetches.expire(w.now())
	candidates, isWhole := w.census(ctx, topic)
	plan := planLag(candidates, OffsetsMax)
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
		w.Logger.Warn("groups without members are falling behind retention; see ringlog lag, and delete those that are abandoned",
			"groups", summary.Groups, "lost_records", summary.LostRecords, "examples", strings.Join(summary.Examples, ", "))
	}
}

// lookAtGroups monitors the groups of a plan, and completes its counts. It reports whether all coordinators responded.
func (w *Watch) lookAtGroups(ctx context.Context, plan *lagPlan) (complete bool) {
	room, complete := UncommittedMax, true
	for _, planned := range plan.pages {
		page, err := w.host.Positions(ctx, planned.coordinator, &census.PositionsOf{GroupIDs: planned.groups})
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
				look.UsedAt = time.UnixMilli(cmp.Or(plan.usedMillis[g.GroupID], w.Now())) // the last member may just have left
			} else {
				plan.needs.Uncommitted += uncommitted
				plan.needs.Series += max(len(look.Topics), 1)
			}
			w.take(planned.coordinator, look)
		}
	}
	return complete
}

// take hands a look to the monitor and tells operators what it says.
func (w *Watch) take(coordinator int32, look *lag.GroupLook) {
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
		_, _ = w.host.NoteLoss(ctx, coordinator, note) // without it, a restart tells it again
		cancel()
	}
}

// tell logs an event. The monitor bounds how many there are.
func (w *Watch) tell(e *lag.Event) {
	log := w.Logger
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
func (w *Watch) tellStorm(e *lag.Event) {
	a := &e.Activity
	safe := "unknown"
	if most := a.RecordsPerPollMax(); most > 0 {
		safe = strconv.FormatInt(most, 10)
	}
	w.Logger.Error("rebalance storm: members repeatedly exceed max.poll.interval.ms; lower max.poll.records",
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

// Select is Snapshot for some groups; see lag.Monitor.Select.
func (w *Watch) Select(keep func(group string, reads func(topic string) bool) bool) lag.Snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	snapshot := w.monitor.Select(keep)
	snapshot.LeftOut = w.leftOut
	return snapshot
}

// Totals returns the total lag of each group that this broker coordinates.
func (w *Watch) Totals() []lag.Total {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.monitor.Totals()
}

// Needs returns the room that the groups with members needed in the last round.
func (w *Watch) Needs() Needs {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.needs
}
