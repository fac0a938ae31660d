package lagwatch

import (
	"context"
	"math"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/lag"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/record"
)

// lagLook looks at logs for Watch, whose goroutine it belongs to.
type lagLook struct {
	watch *Watch
	since time.Time // the last pause
	// logs are the logs that some group is behind in, as they were when this round first needed them.
	logs map[engine.LogID]*engine.LogStatus
	// timestamps are those that this round needed, earlier those of the one before: records do not change, so a
	// group that stands still costs one read in all.
	timestamps, earlier map[lagRecord]int64
	// unreachable are the leaders that failed to respond in this round.
	unreachable map[int32]bool
	// prefetched are observations on other leaders for the current page of groups.
	prefetched map[lagPosition]*lag.PartitionLook
	// versions are those of the leaders that were asked in this round. While it is nil, every position is observed.
	versions map[int32]leaderVersions
}

// markerTimestamp stands for the timestamp of a transaction marker.
const markerTimestamp = math.MinInt64

// lagRecord is a record whose timestamp matters: the first from an offset on.
type lagRecord struct {
	log    engine.LogID
	offset int64
}

func (l *lagLook) begin() {
	l.unreachable = map[int32]bool{}
	l.since = time.Now()
	l.logs = map[engine.LogID]*engine.LogStatus{}
	l.timestamps, l.earlier = map[lagRecord]int64{}, l.timestamps
}

// uncommitted is in how many partitions of the topics that it reads a group has committed nothing.
func (l *lagLook) uncommitted(g *group.GroupPositions) (total int) {
	for i := range g.Topics {
		if topic := l.topic(&g.Topics[i]); topic != nil {
			total += max(len(topic.Partitions)-len(g.Topics[i].Partitions), 0)
		}
	}
	return total
}

// topic returns the topic that a group reads, nil if it is gone.
func (l *lagLook) topic(positions *group.TopicPositions) *node.Topic {
	topic, err := l.watch.Topic([]byte(positions.Topic))
	if err != nil || positions.ID != (meta.TopicID{}) && positions.ID != topic.ID {
		return nil
	}
	return topic
}

// group looks at all that a group has committed, and if it is told so at the other partitions of the topics that it reads.
func (l *lagLook) group(ctx context.Context, g *group.GroupPositions, uncommitted bool) *lag.GroupLook {
	look := &lag.GroupLook{Group: g.GroupID, Activity: lagActivity(&g.Activity), Topics: make([]lag.TopicLook, 0, len(g.Topics))}
	for i := range g.Topics {
		topic := l.topic(&g.Topics[i])
		if topic == nil {
			continue
		}
		positions := g.Topics[i].Partitions
		omitted := 0
		if uncommitted {
			positions = allPositions(positions, len(topic.Partitions))
		} else if g.Activity.Members > 0 {
			omitted = max(len(topic.Partitions)-len(positions), 0)
		}
		if len(positions)+omitted == 0 {
			continue
		}
		seen := lag.TopicLook{Topic: topic.Name, ID: topic.ID}
		if seen.Version, seen.Unchanged = l.version(ctx, g.GroupID, topic, positions); !seen.Unchanged {
			seen.Partitions = l.partitions(ctx, topic, positions)
			seen.Unobserved = len(positions) + omitted - len(seen.Partitions)
		}
		look.Topics = append(look.Topics, seen)
	}
	return look
}

// allPositions are those committed, and NoOffset in the other partitions of a topic.
func allPositions(committed []group.Position, partitions int) []group.Position {
	if len(committed) == partitions && int(committed[partitions-1].Partition) == partitions-1 {
		return committed
	}
	all := make([]group.Position, 0, max(partitions, len(committed)))
	for number := range int32(partitions) {
		if len(committed) > 0 && committed[0].Partition == number {
			all, committed = append(all, committed[0]), committed[1:]
			continue
		}
		all = append(all, group.Position{Partition: number, Offset: group.NoOffset})
	}
	return all
}

// lagActivity is what a coordinator says of a group, as package lag has it.
func lagActivity(from *group.Activity) lag.Activity {
	a := lag.Activity{
		Members: from.Members, Generation: from.Generation, PollInterval: time.Duration(from.PollIntervalMillis) * time.Millisecond,
		Commits: from.Commits, Rebalances: from.Rebalances, OverrunClient: from.Overrun.ClientID, PerRecord: time.Duration(from.RecordNanos),
		NotReady: from.NotReady,
	}
	for _, c := range from.RebalancesLastHour {
		a.RebalancesLastHour = append(a.RebalancesLastHour, lag.CauseCount{Cause: c.Cause.String(), Count: c.Count})
	}
	for _, c := range from.LostLastHour {
		if c.Cause == group.CausePollOverrun {
			a.Overruns += c.Count
		} else {
			a.Crashes += c.Count
		}
	}
	return a
}

// observe looks at one log from where a group stands. What cannot be read now stays unknown.
func (l *lagLook) observe(ctx context.Context, topic *node.Topic, partition int32, log *engine.Log, committed int64) lag.Observation {
	frontiers := log.Frontiers()
	o := lag.Observation{Committed: committed, Start: l.watch.tiers.LogStart(topic, partition, frontiers.Start), End: observedEnd(frontiers, committed), At: l.watch.now()}
	o.Unstable = max(frontiers.HighWatermark-frontiers.Stable, 0)
	if committed < 0 {
		return o // nobody knows which record is next
	}
	if topic.Config.Delete {
		o.Retention = time.Duration(min(topic.Config.Keep().RetentionMillis, lag.Never.Milliseconds())) * time.Millisecond
		o.RetentionBytes = topic.Config.RetentionBytes
	}
	next := max(o.Committed, o.Start)
	for ; next < o.End && o.Markers < lag.MarkersMax; next++ {
		if millis, ok := l.timestamp(ctx, topic, partition, log, next); !ok {
			break
		} else if millis != markerTimestamp {
			o.NextTimestamp = time.UnixMilli(millis)
			break
		}
		o.Markers++
	}
	if next >= o.End {
		return o
	}
	status := l.log(ctx, topic, partition, log.ID())
	if status == nil {
		return o
	}
	if !o.NextTimestamp.IsZero() {
		o.NextAppended = time.UnixMilli(topic.RetainedSince(status, next, o.NextTimestamp.UnixMilli()))
	}
	fromDisk := next < status.MemoryStart
	o.FromDisk, o.LogBytes = &fromDisk, status.Bytes
	for i := range status.Segments {
		s := &status.Segments[i]
		switch {
		case s.NextOffset <= next:
		case s.BaseOffset > next:
			o.BytesBehind += s.Bytes
		default:
			o.BytesBehind += s.Bytes * (s.NextOffset - next) / (s.NextOffset - s.BaseOffset)
		}
	}
	return o
}

// log describes a log, or returns nil.
func (l *lagLook) log(ctx context.Context, topic *node.Topic, partition int32, id engine.LogID) *engine.LogStatus {
	if known, ok := l.logs[id]; ok {
		return known
	}
	l.pause(ctx)
	status, err := l.watch.tiers.LogStatus(ctx, topic, partition)
	if err != nil {
		l.logs[id] = nil
		return nil
	}
	l.logs[id] = &status
	return &status
}

// timestamp reads the timestamp of the first record from offset on; ok is false where there is none now.
func (l *lagLook) timestamp(ctx context.Context, topic *node.Topic, partition int32, log *engine.Log, offset int64) (millis int64, ok bool) {
	key := lagRecord{log.ID(), offset}
	if millis, ok = l.knownTimestamp(key); !ok && l.watch.tiers.Tier != nil && offset < log.Frontiers().Start {
		millis, ok = l.watch.tiers.RemoteTimestamp(topic, partition, offset)
	} else if !ok {
		l.pause(ctx)
		millis, ok = l.read(ctx, log, offset)
	}
	if ok {
		l.timestamps[key] = millis
	}
	return millis, ok
}

func (l *lagLook) knownTimestamp(key lagRecord) (millis int64, ok bool) {
	if millis, ok = l.timestamps[key]; !ok {
		millis, ok = l.earlier[key]
	}
	return millis, ok
}

// read asks for a byte and gets the batch that holds it (KIP-74).
func (l *lagLook) read(ctx context.Context, log *engine.Log, offset int64) (millis int64, ok bool) {
	read := &engine.Read{Parts: []engine.ReadPart{{Log: log, Offset: offset, BytesMax: 1}}, BytesMax: 1, Aside: true, SkipRemoved: true}
	if err := l.watch.AwaitRead(ctx, read); err != nil {
		return 0, false // retention has passed it, or the log is closed or damaged: the next round sees
	}
	defer read.Release()
	var reader record.Reader
	defer reader.Close()
	_, _, err := node.VisitAll(read.Parts[0].Batches, offset, func(batch record.Batch) (bool, error) {
		if batch.Control() {
			millis, ok = markerTimestamp, true
			return false, nil
		}
		reader.Skim(batch)
		for reader.Next() {
			if r := reader.Record(); r.Offset >= offset {
				millis, ok = r.Timestamp, true
				return false, nil
			}
		}
		return true, reader.Err()
	})
	return millis, ok && err == nil
}

// pause lets others go first from time to time.
func (l *lagLook) pause(ctx context.Context) {
	if time.Since(l.since) >= lagBusyMax {
		pacing.Sleep(ctx, lagPause)
		l.since = time.Now()
	}
}

// lagLoadsMax is how many logs are read at a time. The shard then serves them with one wakeup.
const lagLoadsMax = 16

// lagLoad is what lagLook.observe needs from the engine for one position.
type lagLoad struct {
	topic     *node.Topic
	partition int32
	log       *engine.Log
	offset    int64

	status  *engine.LogStatus
	millis  int64
	stamped bool
}

// load fills the caches of lagLook.observe for the positions that this broker leads. observe repeats what fails here.
func (l *lagLook) load(ctx context.Context, positions []lagPosition) {
	w, loads := l.watch, make([]lagLoad, 0, lagLoadsMax)
	for _, at := range positions {
		topic, err := w.TopicByID(at.Topic)
		if err != nil {
			continue
		}
		log, err := w.LeaderLog(topic, at.Partition, node.LeaderEpochAny)
		if err != nil {
			continue
		}
		if frontiers := log.Frontiers(); at.Offset < frontiers.Start || at.Offset >= frontiers.HighWatermark {
			continue
		}
		load := lagLoad{topic: topic, partition: at.Partition, log: log, offset: at.Offset, status: l.logs[log.ID()]}
		if load.millis, load.stamped = l.knownTimestamp(lagRecord{log.ID(), at.Offset}); load.stamped && load.status != nil {
			continue
		}
		if loads = append(loads, load); len(loads) == lagLoadsMax {
			l.runLoads(ctx, loads)
			loads = loads[:0]
		}
	}
	l.runLoads(ctx, loads)
}

func (l *lagLook) runLoads(ctx context.Context, loads []lagLoad) {
	if len(loads) == 0 || ctx.Err() != nil {
		return
	}
	l.pause(ctx)
	var running sync.WaitGroup
	for i := range loads {
		load := &loads[i]
		running.Go(func() {
			if !load.stamped {
				load.millis, load.stamped = l.read(ctx, load.log, load.offset)
			}
			if load.status != nil {
				return
			}
			if status, err := l.watch.tiers.LogStatus(ctx, load.topic, load.partition); err == nil {
				load.status = &status
			}
		})
	}
	running.Wait()
	for _, load := range loads {
		if load.status != nil {
			l.logs[load.log.ID()] = load.status
		}
		if load.stamped {
			l.timestamps[lagRecord{load.log.ID(), load.offset}] = load.millis
		}
	}
}

// observedEnd is the high watermark, unless the group has committed a later offset that the log has. A new leader's high
// watermark lags behind what consumers have read from its predecessor, which does not put them past the end.
func observedEnd(frontiers engine.Frontiers, committed int64) int64 {
	if committed > frontiers.Next {
		return frontiers.HighWatermark
	}
	return max(frontiers.HighWatermark, committed)
}
