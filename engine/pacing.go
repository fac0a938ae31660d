package engine

import (
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
)

// The baseline is learned while no background work runs, or while that work is slowest. The slowdown is 1 after a
// second without appends, and while free space is below twice the minimum. Work yields to the shards on its file
// system, and the console to all shards. The slowdown multiplies the time per byte of deletion (from 1.25 GiB/s), the
// rest after a step of compaction, the time per uploaded block, and the console's time per
// read and refresh interval.
//
// Without any slowdown:
//
//   - Cold reads are paced (cold_pace.go).
//   - Busy relaxed logs are fsynced eight at a time, after their shard has written 1 MiB for each (4 to 64 MiB), so
//     that no fsync has a full device cache to drain. Acknowledgements do not wait for it.
//   - Deleted files are truncated in 4 MiB steps before the unlink. A file with another hard link is only unlinked, as
//     is any file when space is low.

// paceLife is how long a pace holds without further commits, and how long one append is timed.
const paceLife = time.Second

// commitMeter times one append at a time until it is stored, and derives the pace of background work from that.
type commitMeter struct {
	meter pacing.Meter
	timer timer

	log   *Log // of the timed append, or nil; it may have left the shard
	end   int64
	since time.Duration
}

// publishedPace is the result of a shard's commitMeter, for all threads.
type publishedPace struct {
	slowdown, appendRate atomic.Int64
	used                 atomic.Bool // by background work, in the current window
}

func (m *commitMeter) appended(l *Log) {
	s := l.shard
	if m.log != nil && s.since(m.since) >= paceLife { // the device hangs, or the log has failed
		m.record(s)
	}
	if m.log == nil {
		m.log, m.end, m.since = l, l.next.offset, s.now
	}
}

func (m *commitMeter) stored(l *Log, offset int64) {
	if m.log == l && m.end <= offset {
		m.record(l.shard)
	}
}

// cancel stops timing an append that may never be stored.
func (m *commitMeter) cancel(l *Log) {
	if m.log == l {
		m.log = nil
	}
}

func (m *commitMeter) record(s *shard) {
	if m.log = nil; !m.meter.Commit(s.now, s.since(m.since)) {
		return
	}
	pace := m.meter.EndWindow(s.now, s.counters.appendBytes.Load(), s.counters.pace.used.Swap(false))
	if pace.Slowdown > 1 && s.spaceRunsOut() { // deletion, compaction and uploads all free space
		pace.Slowdown = 1
	}
	s.counters.pace.store(pace)
	s.timers.set(&m.timer, s.now+paceLife, m)
}

func (*commitMeter) expire(s *shard) { s.counters.pace.store(pacing.Pace{}) }

func (p *publishedPace) store(pace pacing.Pace) {
	p.slowdown.Store(pace.Slowdown)
	p.appendRate.Store(pace.AppendRate)
}

func (p *publishedPace) use() pacing.Pace {
	if !p.used.Load() { // avoids a write to another core's cache line
		p.used.Store(true)
	}
	return pacing.Pace{Slowdown: p.slowdown.Load(), AppendRate: p.appendRate.Load()}
}

// backgroundPace returns the pace for a step of work on the shard's file system.
func (s *shard) backgroundPace() (pace pacing.Pace) {
	for _, other := range s.engine.shards {
		if other.volume.fileSystem.Load() == s.volume.fileSystem.Load() {
			pace = pace.Join(other.counters.pace.use())
		}
	}
	return pace
}

// BackgroundPace returns the pace for a step of background work outside the engine, and notes that such work is running.
func (e *Engine) BackgroundPace() (pace pacing.Pace) {
	for _, s := range e.shards {
		pace = pace.Join(s.counters.pace.use())
	}
	return pace
}

// BackgroundPace is Engine.BackgroundPace for work on this log, which competes only with commits on its file system.
func (l *Log) BackgroundPace() pacing.Pace { return l.engine.shards[l.home.Load()].backgroundPace() }

// yields reports whether slow commits slow the read. Followers and repairs, which read beyond the high watermark,
// restore redundancy. Uploads, which read aside, pace themselves.
func (p *ReadPart) yields(read *Read) bool { return p.Bound != BoundNext && !read.Aside }

func (w *coldWorker) backgroundPace() pacing.Pace {
	if pace := w.readers.shard.backgroundPace(); w.yields {
		return pace
	}
	return pacing.Pace{}
}

// removalPause is the wait after freeing so many bytes.
func (s *shard) removalPause(bytes int64) time.Duration {
	pause := time.Duration(float64(removePause) * float64(bytes) / removeRate)
	if s.spaceRunsOut() {
		return pause
	}
	pace := s.backgroundPace()
	return pause + pace.Pause(pause, bytes, max(removeRateMin, pace.KeepUp()))
}
