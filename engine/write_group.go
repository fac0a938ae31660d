package engine

import (
	"time"

	"ringlog/engine/disk"
	"ringlog/internal/writepolicy"
)

// groupWriter carries out the write policy for a saturated device. Logs with new batches then wait for the next group
// instead of writing at once. A group starts when the previous one is stored: the logs that the policy picks write
// to their segments and share one fsync round, and the others share journal frames.
//
// Grouping only delays and routes writes. It has no part in what counts as durable.
type groupWriter struct {
	load   writepolicy.Load
	busy   time.Duration // of shard.writing, at the last measurement
	packed bool          // see disk.MetadataPacker
	forced bool          // by Stepper.GroupWrites

	logs    []*Log        // of the next group
	since   time.Duration // when its first log was added
	bytes   int64         // appended since the last group started
	idleAt  time.Duration // when the last group was seen in flight
	timer   timer
	members []writepolicy.Member // reused

	savedAt time.Duration // see defersSave

	starting  bool
	startedAt time.Duration
	writing   int // segment writes of groups in flight
}

// measure counts the time for which appends have waited for the device since the last call.
func (g *groupWriter) measure(s *shard) {
	busy := s.writing.total(s.now)
	g.load.Waited(s.now, s.unanswered, busy-g.busy)
	g.busy = busy
	if g.inFlight(s) {
		g.idleAt = s.now
	}
}

// completed counts the device's work. The metadata that an fsync writes is an estimate.
func (g *groupWriter) completed(op *disk.Operation) {
	switch op.Kind {
	case disk.Write:
		g.load.Completed(int64(op.Done), 1)
	case disk.Flush, disk.SyncFilesystem:
		operations := int64(1)
		if r, ok := op.Owner.(*round); ok && !g.packed {
			operations += int64(2 * len(r.files) / len(r.ops))
		}
		g.load.Completed(0, operations)
	}
}

func (g *groupWriter) appended(bytes int64) {
	g.load.Appended(bytes)
	if g.load.Saturated() {
		g.bytes += bytes
	}
}

// writesInGroups reports whether the log's next write waits for a group.
func (l *Log) writesInGroups() bool {
	s := l.shard
	return (s.groups.load.Saturated() || s.groups.forced) && !s.closing && l.settleTo <= l.flushed.offset
}

func (g *groupWriter) add(l *Log) {
	if l.grouped || l.groupBytes() == 0 {
		return
	}
	if len(g.logs) == 0 {
		g.since = l.shard.now
	}
	l.grouped, g.logs = true, append(g.logs, l)
}

// groupBytes returns how much of the log a group can take now.
func (l *Log) groupBytes() int64 {
	switch {
	case l.usable() != nil:
		return 0
	case l.way == direct:
		return l.unsubmitted()
	}
	l.takeFlushed()
	return l.pending()
}

func (g *groupWriter) inFlight(s *shard) bool {
	q := &s.journal
	return g.writing > 0 || s.commit.front.pending > 0 || q.writing > 0 || q.flushing
}

// expire only makes the shard turn.
func (*groupWriter) expire(*shard) {}

// start starts the next group if it is due.
func (g *groupWriter) start(s *shard) {
	if len(g.logs) == 0 {
		return
	}
	at := g.load.StartAt(writepolicy.Group{
		Logs: len(g.logs), Bytes: g.bytes, Since: g.since, AppendedAt: s.appendedAt, IdleAt: g.idleAt, Blocked: g.inFlight(s),
	})
	if at > s.now && !s.closing {
		s.timers.set(&g.timer, at, g)
		return
	}
	s.timers.clear(&g.timer)
	g.members = g.members[:0]
	for i, l := range g.logs {
		l.grouped = false
		if bytes := l.groupBytes(); bytes > 0 && !l.delaysWrites() {
			g.members = append(g.members, writepolicy.Member{
				Index: i, Bytes: bytes, Backlog: max(l.unsubmitted()-bytes, 0), Direct: l.way == direct || !writepolicy.Fits(bytes, s.journal.frameBytes),
				Operations: g.operations(l),
			})
		}
	}
	writepolicy.Split(g.members, s.journal.size)
	if g.writing == 0 {
		g.startedAt = s.now
	}
	g.starting = true
	for _, m := range g.members {
		g.logs[m.Index].send(m.Direct)
	}
	clear(g.logs)
	g.logs, g.bytes, g.starting = g.logs[:0], 0, false
	s.counters.writeGroups.Add(1)
	s.buildFrames()
	s.startJournalFlush()
	s.startFlush()
}

// operations returns the cost of a write to the log's segment.
func (g *groupWriter) operations(l *Log) int64 {
	return writepolicy.Target{Overwrite: l.active.overwrites(), Staged: l.mayDelay(), Durable: !l.config.relaxed(), Packed: g.packed}.Operations()
}

func (g *groupWriter) issued(w *write) {
	if w.grouped = g.starting; w.grouped {
		g.writing++
	}
}

func (g *groupWriter) wrote(w *write) {
	if w.grouped {
		g.writing--
	}
}

// defersSave spreads the periodic saves of side files on a saturated device. Logs with equal load are all due at once.
func (g *groupWriter) defersSave(l *Log) bool {
	const spacing = 250 * time.Millisecond
	if g.load.Saturated() && l.shard.since(g.savedAt) < spacing && l.side.bytes < 2*sideBytes {
		return true
	}
	g.savedAt = l.shard.now
	return false
}

// delaysFlush reports whether the next fsync round waits for the rest of a group's writes.
func (g *groupWriter) delaysFlush(s *shard) bool {
	return g.writing > 0 && s.since(g.startedAt) < writepolicy.BlockedMax
}
