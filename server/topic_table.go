package server

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"ringlog/admin/skew"
	"ringlog/broker"
	"ringlog/meta"
)

const (
	// topicIdleAfter is how long a topic keeps its place in the metrics without being used while others want it.
	topicIdleAfter = time.Hour
	// lateWindow is the least time that "of late" is.
	lateWindow = time.Minute
)

// topicTable is what metrics and the JSON API say of topics. At most max have figures of their own; the others share
// one row. It is brought up to date by who looks: an idle broker does nothing for it.
type topicTable struct {
	max int

	mu struct {
		sync.Mutex
		rows  map[meta.TopicID]*topicRow
		shown int
		looks uint64
		// others is what topics without a place were given. Its totals only grow, also when a topic gets a
		// place or is deleted: Prometheus would take less for a restart, and all of it for new.
		others broker.Usage
	}
}

// topicRow is one topic as of the last look.
type topicRow struct {
	name       string
	internal   bool
	partitions int
	usage      broker.Usage   // of all its partitions here; the totals include replicas that have left
	replicas   []replicaUsage // by partition; only for use under the table's lock
	told       broker.Usage   // the totals that are told already, in its own row or that of the others
	shown      bool
	seenAt     time.Time // when usage was read
	usedAt     time.Time
	look       uint64
	marks      [2]topicMark // since the first of them is "of late"; the second takes its place
	// busiest is the in-sync replica here that received most of late, and busiestRatio how many times their average;
	// 0 when nothing came, or there is only one.
	busiest      int32
	busiestRatio float64
}

// replicaUsage follows the counters of a local replica. They restart from zero when its log is replaced or it moves away.
type replicaUsage struct {
	last broker.Usage
	// traffic is the bytes that it has taken from producers or leaders. It never falls.
	traffic int64
}

// advance returns the gauges of now, and by how much its totals have grown.
func (r *replicaUsage) advance(now broker.Usage) broker.Usage {
	last := totalsOf(&r.last)
	for i, total := range totalsOf(&now) {
		switch value := *total; {
		case value == 0: // possibly an offline log, which returns with its counters
		case value < *last[i]:
			*last[i] = value
		default:
			*total, *last[i] = value-*last[i], value
		}
	}
	r.traffic += now.Bytes + now.CopiedBytes
	return now
}

func totalsOf(u *broker.Usage) [8]*int64 {
	return [...]*int64{&u.Batches, &u.Records, &u.Bytes, &u.CopiedBytes, &u.ProduceErrors, &u.FetchErrors, &u.Fetches, &u.FetchBytes}
}

// notInSync marks a partition whose traffic here is not that of its producers.
const notInSync = -1

// topicMark is what a topic had received at a time.
type topicMark struct {
	at               time.Time
	batches, records int64
	bytes            []int64 // traffic by partition, or notInSync; never changed once the look is over
}

// bytesOf returns what a partition had received.
func (m *topicMark) bytesOf(partition int) int64 {
	if partition >= len(m.bytes) {
		return 0 // it is newer
	}
	return m.bytes[partition]
}

// topicLook is what one look found.
type topicLook struct {
	// topics are those with a place, by name.
	topics []topicRow
	// others is the sum of the rest, which are leftOut many.
	others  topicRow
	leftOut int
	// partitions counts those of all topics by how they are.
	partitions struct{ led, underReplicated, underMinISR int }
}

// look brings the table up to date. It reads a dozen counters of each partition and asks no shard.
func (t *topicTable) look(b *broker.Broker, now time.Time) (found topicLook) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.rows == nil {
		t.mu.rows = make(map[meta.TopicID]*topicRow)
	}
	t.mu.looks++
	for topic := range b.Topics() {
		found.count(topic, b.NodeID())
		t.update(topic, b.NodeID(), now)
	}
	t.forget()
	t.givePlaces(now)
	t.mu.others = totals(t.mu.others)
	for _, row := range t.mu.rows {
		if row.shown {
			found.topics = append(found.topics, *row)
		} else {
			found.leftOut++
			found.others.partitions += row.partitions
			t.mu.others.Add(&row.usage)
			t.mu.others.Subtract(&row.told)
		}
		row.told = totals(row.usage)
	}
	found.others.usage = t.mu.others
	slices.SortFunc(found.topics, func(a, b topicRow) int { return cmp.Compare(a.name, b.name) })
	return found
}

// row returns what the last look found of a topic, whether it has a place or not.
func (t *topicTable) row(id meta.TopicID) (topicRow, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	row, ok := t.mu.rows[id]
	if !ok {
		return topicRow{}, false
	}
	return *row, true
}

// count counts a topic's partitions.
func (l *topicLook) count(topic *broker.Topic, node int32) {
	for i := range topic.Partitions {
		partition := &topic.Partitions[i]
		if partition.Leader != node {
			continue
		}
		l.partitions.led++
		if len(partition.ISR) < len(partition.Established()) {
			l.partitions.underReplicated++
		}
		if len(partition.ISR) < partition.MinInSync(topic.Config.MinInsyncReplicas) {
			l.partitions.underMinISR++
		}
	}
}

// update reads the counters of a topic.
func (t *topicTable) update(topic *broker.Topic, node int32, now time.Time) {
	row := t.mu.rows[topic.ID]
	if row == nil {
		row = &topicRow{name: topic.Name, internal: topic.Internal, usedAt: now}
		row.marks = [2]topicMark{{at: now}, {at: now}}
		t.mu.rows[topic.ID] = row
	}
	mark := now.Sub(row.marks[1].at) >= lateWindow
	if mark {
		row.marks = [2]topicMark{row.marks[1], {at: now, bytes: make([]int64, len(topic.Partitions))}}
	}
	before := row.usage
	row.seenAt, row.look, row.partitions, row.usage = now, t.mu.looks, 0, totals(before)
	row.replicas = append(row.replicas, make([]replicaUsage, max(len(topic.Partitions)-len(row.replicas), 0))...)
	late, most, compared := int64(0), int64(0), int64(0)
	for i := range topic.Partitions {
		replica, traffic := &row.replicas[i], int64(notInSync)
		if usage, here := topic.Usage(int32(i)); here {
			grown := replica.advance(usage)
			row.partitions++
			row.usage.Add(&grown)
			if slices.Contains(topic.Partitions[i].ISR, node) {
				traffic = replica.traffic
			}
		} else {
			replica.last = broker.Usage{}
		}
		if mark {
			row.marks[1].bytes[i] = traffic
		}
		if from := row.marks[0].bytesOf(i); traffic != notInSync && from != notInSync {
			compared++
			if late += traffic - from; traffic-from > most {
				most, row.busiest = traffic-from, int32(i)
			}
		}
	}
	if mark {
		row.marks[1].batches, row.marks[1].records = row.usage.Batches, row.usage.Records
	}
	if row.busiestRatio = 0; compared > 1 {
		row.busiestRatio = ratio(most*compared, late)
	}
	if row.usage.Batches != before.Batches || row.usage.Fetches != before.Fetches {
		row.usedAt = now
	}
}

// totals is what of a usage only grows.
func totals(of broker.Usage) broker.Usage {
	of.StoredBytes, of.Start, of.HighWatermark = 0, 0, 0
	return of
}

// forget drops topics that are gone.
func (t *topicTable) forget() {
	for id, row := range t.mu.rows {
		if row.look != t.mu.looks {
			delete(t.mu.rows, id)
			if row.shown {
				t.mu.shown--
			}
		}
	}
}

// givePlaces lets topics have figures of their own: first those that moved most. When there is no place left, one that is
// used takes that of one that has not been for an hour. So a busy topic stays where it is, and dashboards with it.
func (t *topicTable) givePlaces(now time.Time) {
	if t.mu.shown == len(t.mu.rows) {
		return
	}
	var waiting, idle []*topicRow
	for _, row := range t.mu.rows {
		switch unused := now.Sub(row.usedAt) >= topicIdleAfter; {
		case !row.shown:
			waiting = append(waiting, row)
		case unused:
			idle = append(idle, row)
		}
	}
	slices.SortFunc(waiting, func(a, b *topicRow) int {
		return cmp.Or(cmp.Compare(b.usage.Bytes+b.usage.FetchBytes, a.usage.Bytes+a.usage.FetchBytes), cmp.Compare(a.name, b.name))
	})
	slices.SortFunc(idle, func(a, b *topicRow) int { return cmp.Or(a.usedAt.Compare(b.usedAt), cmp.Compare(a.name, b.name)) })
	for _, row := range waiting {
		if t.mu.shown >= t.max {
			if len(idle) == 0 {
				return
			}
			if now.Sub(row.usedAt) >= topicIdleAfter {
				continue
			}
			idle[0].shown = false
			idle = idle[1:]
			t.mu.shown--
		}
		row.shown = true
		t.mu.shown++
	}
}

// recordsPerBatch is how many records a batch had of late: in the last one to two minutes if somebody looks that often.
// 0 when there was no batch.
func (r *topicRow) recordsPerBatch() float64 {
	return ratio(r.usage.Records-r.marks[0].records, r.usage.Batches-r.marks[0].batches)
}

// batchesPerSecond is how many came of late.
func (r *topicRow) batchesPerSecond() float64 {
	seconds := r.seenAt.Sub(r.marks[0].at).Seconds()
	if seconds <= 0 {
		return 0
	}
	return float64(r.usage.Batches-r.marks[0].batches) / seconds
}

// advice says what would serve a busy topic better, or "".
func (r *topicRow) advice() string {
	if r.internal {
		return ""
	}
	return skew.Advice(r.batchesPerSecond(), r.recordsPerBatch(), r.busiest, r.busiestRatio)
}
