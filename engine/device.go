package engine

import (
	"errors"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/internal/base/pauses"
	"ringlog/internal/base/stages"
)

// The device watch measures how long a shard's disk operations and writes wait.
//
// Invariants:
//
//   - An overloaded disk rejects only appends that still wait for room, and so have no offset yet.

const (
	// SlowAfter is for how long a device may leave an operation without an answer before that is said.
	SlowAfter = 5 * time.Second
	// slowRepeat is how often it is said again.
	slowRepeat = time.Minute
	// eraLength is how exactly the age of an operation is known, and eras how many of them are told apart.
	eraLength = time.Second
	eras      = 64
	// queuePasses is how often one operation may have to pass the device's queue: an fsync writes data, then the file
	// system's journal and its commit record, and may first wait for another fsync.
	queuePasses = 8
)

// deviceWatch knows for how long the oldest operation of a shard has been under way. A device that hangs
// answers nobody: appends wait, nothing fails, and without this nobody would know why.
//
// Operations carry the number of the era, a second or so, in which they were submitted, and
// are counted by it; so the hot path costs two additions and no list.
//
// An old operation is stuck, or waits in the queue of an overloaded disk. The operations that complete tell which: in a
// queue they have waited long too. Each such completion restarts the time for which the disk counts as unresponsive.
// Fast completions do not, and a stuck operation soon outgrows the slow ones.
type deviceWatch struct {
	shard  *shard
	flying int                   // operations under way
	count  [eras]int32           // of them, by era modulo eras
	began  [eras]time.Duration   // when these eras began, on the shard's clock
	first  [eras]*disk.Operation // that was submitted in them, while it is under way
	era    uint32                // the present one
	oldest uint32                // no earlier one has any
	timer  timer                 // runs while operations are under way
	slow   bool                  // SlowAfter has passed
	ticks  int                   // timer expiries since then; a paused process adds none
	say    time.Duration         // when it may be said next
	since  time.Duration         // published

	sayQueued time.Duration // when a slow disk may be logged next
	backlog   backlogWatch
	overload  backlogShedding

	shedding bool // appends are rejected instead of queued: see handleStall
	blocked  bool // the watchdog is rejecting all appends: see shedAppends
}

// deviceGauges is what others may know of it.
type deviceGauges struct {
	since atomic.Int64 // when the oldest operation was submitted, on Options.Monotonic; 0 for none
	times atomic.Int64 // that SlowAfter has passed

	progress atomic.Int64 // when a completion on any shard of the disk last explained the oldest operation's age
	backlog  atomic.Int64 // see DiskStatus.Backlog
}

// unresponsive returns for how long the oldest operation has waited without a sign that it is in a moving queue.
func (g *deviceGauges) unresponsive(now time.Duration, paused *pauses.Watcher) time.Duration {
	since := g.since.Load()
	if since == 0 {
		return 0
	}
	return paused.Running(max(now-time.Duration(max(since, g.progress.Load())), 0))
}

// Running returns for how much of the last age the process was not paused. A disk is not to blame for the rest.
func (e *Engine) Running(age time.Duration) time.Duration { return e.pauses.Running(age) }

func (w *deviceWatch) init(s *shard) { w.shard = s }

// submitted takes note of an operation.
func (w *deviceWatch) submitted(op *disk.Operation) {
	if w.flying == 0 {
		w.oldest = w.era
		w.began[w.era%eras] = w.shard.now
		if w.timer.index == 0 {
			w.shard.timers.set(&w.timer, w.shard.now+eraLength, w)
		}
	}
	at := w.era % eras
	if w.count[at] == 0 {
		w.first[at] = op
	}
	op.Era = w.era
	w.count[at]++
	if w.flying++; w.flying == 1 {
		w.note() // a frozen file system may block the shard before its turn ends
	}
}

// completed takes note of its end.
func (w *deviceWatch) completed(op *disk.Operation) {
	at := op.Era % eras
	if w.first[at] == op {
		w.first[at] = nil
	}
	w.count[at]--
	w.flying--
	if op.Era != w.era {
		w.noteQueueing(w.shard.since(w.began[(op.Era+1)%eras]))
	}
}

// noteQueueing takes the completion of an operation that has waited at least that long.
func (w *deviceWatch) noteQueueing(waited time.Duration) {
	now := w.shard.now
	for _, s := range w.shard.volume.shards {
		g := &s.counters.device
		if since := g.since.Load(); since != 0 && now-time.Duration(since) <= queuePasses*waited {
			g.progress.Store(int64(now))
		}
	}
}

// expire begins the next era, and looks at how old the oldest operation is.
func (w *deviceWatch) expire(s *shard) {
	w.note()
	backlog := w.backlog.tick(s)
	s.counters.device.backlog.Store(int64(backlog))
	w.overload.tick(s, backlog)
	if w.flying > 0 || w.backlog.log != nil {
		if next := w.era + 1; w.count[next%eras] == 0 { // else something from long ago is still under way
			w.era = next
			w.began[next%eras] = s.now
		}
		s.timers.set(&w.timer, s.now+eraLength, w)
	}
	switch {
	case w.reportStall(s.now):
		s.handleStall(SlowAfter + time.Duration(w.ticks)*eraLength)
		w.ticks++
	case w.slow:
		w.slow, w.say, w.ticks, w.shedding = false, 0, 0, false
		s.logger.Info("the disk is responding again", "shard", s.number, "directory", s.options.Directory)
	case backlog >= SlowAfter:
		w.reportQueueing(s.now, backlog)
	}
}

func (w *deviceWatch) reportQueueing(now, age time.Duration) {
	if s := w.shard; now >= w.sayQueued {
		w.sayQueued = now + slowRepeat
		s.logger.Warn("the disk is slow: it completes requests, but they queue for seconds",
			"shard", s.number, "directory", s.options.Directory, "age", age, "in_flight", w.flying)
	}
}

// reportStall reports whether the disk has been unresponsive for SlowAfter, and counts and logs that.
func (w *deviceWatch) reportStall(now time.Duration) bool {
	s := w.shard
	age := s.engine.Running(now - w.began[w.oldest%eras])
	if w.flying == 0 || age < SlowAfter {
		return false
	}
	if s.engine.Running(now-time.Duration(s.counters.device.progress.Load())) < SlowAfter {
		w.reportQueueing(now, age)
		return false
	}
	if !w.slow {
		w.slow = true
		s.counters.device.times.Add(1)
	}
	if now >= w.say {
		w.say = now + slowRepeat
		kind := "operation"
		if op := w.first[w.oldest%eras]; op != nil {
			kind = op.Kind.String()
		}
		s.logger.Error("the disk is not responding: requests wait and clients may time out",
			"shard", s.number, "directory", s.options.Directory, "age", age, "operation", kind, "in_flight", w.flying)
	}
	return true
}

// note publishes since when the oldest operation has been under way.
func (w *deviceWatch) note() {
	since := time.Duration(0)
	if w.flying > 0 {
		for w.oldest != w.era && w.count[w.oldest%eras] == 0 {
			w.oldest++
		}
		since = max(w.began[w.oldest%eras], 1)
	}
	if since != w.since {
		w.since = since
		w.shard.counters.device.since.Store(int64(since))
	}
}

// metrics reads what is known of the device.
func (g *deviceGauges) metrics(m *Metrics, now time.Duration, paused *pauses.Watcher) {
	if since := g.since.Load(); since != 0 {
		m.OldestOperation = paused.Running(max(now-time.Duration(since), 0))
	}
	m.SlowTimes, m.Backlog = g.times.Load(), time.Duration(g.backlog.Load())
	if m.Unresponsive = g.unresponsive(now, paused); m.Unresponsive >= SlowAfter { // whoever asks knows it, also when the shard itself is held up
		m.SlowShards = 1
	}
}

// backlogWatch measures how long appends wait in the shard's write queue. That queue keeps the device's own queue short,
// so the age of operations does not show an overload.
//
// It follows one queued log at a time, until that has written what it had when it was chosen. It counts the ticks of
// deviceWatch, so it costs an append nothing, and a paused process adds none.
type backlogWatch struct {
	log          *Log // or nil
	end          int64
	waited, last time.Duration // by this log, and by the one before it
}

// tick returns the wait.
func (b *backlogWatch) tick(s *shard) time.Duration {
	if b.waits(s) {
		b.waited += eraLength
		return max(b.waited, b.last)
	}
	for _, queue := range [...]*logList{&s.queue.writers, &s.queue.logs} {
		if queue.count > 0 {
			l := queue.front()
			*b = backlogWatch{log: l, end: l.next.offset, last: b.waited}
			return b.last
		}
	}
	*b = backlogWatch{}
	return 0
}

func (b *backlogWatch) waits(s *shard) bool {
	l := b.log
	return l != nil && s.holds(l) && s.owns(l) && l.usable() == nil && max(l.written, l.durable) < min(b.end, l.next.offset)
}

// An append that waits for room holds request memory, or the credit of a replication link, and all disks share those.
// An overloaded disk would take all of them for as long as the overload lasts. So, like a hung one (handleStall), it
// rejects the appends that would wait after a quarter of Options.DiskTimeout. It does so only for the sake of another
// disk that is in use and keeps up; otherwise waiting is the better back-pressure.
//
// While requests wait for memory, the other disk's appends may be among them, unread. Any disk with logs then counts as in use.

// ErrDiskSlow is wrapped with ErrNoSpace when an overloaded disk rejects an append for the sake of the other disks. It
// does not count in LogState.NoSpace.
var ErrDiskSlow = errors.New("its disk is overloaded")

// backlogShedding decides whether a shard rejects appends because of its backlog. It counts the ticks of deviceWatch.
type backlogShedding struct {
	active bool
	// slowFor is how long appends have been queueing, or 0 while the backlog is below SlowAfter.
	slowFor time.Duration
	// othersIdleFor is how long the disks that keep up have not been in use.
	othersIdleFor time.Duration
	othersAppends int64
}

// tick takes the shard's backlog.
func (b *backlogShedding) tick(s *shard, backlog time.Duration) {
	after := s.options.DiskTimeout / 4
	if backlog < SlowAfter || after == 0 {
		*b = backlogShedding{}
		return
	}
	appends, found := s.engine.appendsOfOtherFastDisks(s.volume, s.now)
	requestsWait := s.options.RequestsWait != nil && s.options.RequestsWait()
	switch {
	case b.slowFor == 0:
		b.slowFor, b.othersIdleFor = SlowAfter, after
	case appends != b.othersAppends || requestsWait:
		b.slowFor, b.othersIdleFor = b.slowFor+eraLength, 0
	default:
		b.slowFor, b.othersIdleFor = b.slowFor+eraLength, b.othersIdleFor+eraLength
	}
	wasActive := b.active
	b.othersAppends = appends
	b.active = found && b.slowFor >= after && b.othersIdleFor < after
	if b.active && !wasActive {
		s.logger.Warn("the disk is overloaded: rejecting the appends that would wait for it, so that they do not delay the other disks",
			"shard", s.number, "directory", s.options.Directory, "age", backlog)
		for l := range s.logs.all {
			l.retryWaiting()
		}
	}
}

// rejects reports whether an append that finds no room in l must not wait. A light log is exempt, because its
// waiting appends hold little memory, and a rejection would break the Series of a coordinator.
func (b *backlogShedding) rejects(l *Log) bool {
	return b.active && l.lacks != stages.LogChange && !l.takesReserve(0)
}

// appendsOfOtherFastDisks counts the appends of the other disks that have logs, respond and have no backlog.
func (e *Engine) appendsOfOtherFastDisks(slow *volume, now time.Duration) (appends int64, found bool) {
	for _, v := range e.volumes {
		if v == slow || v.err() != nil || v.unresponsive(now) >= SlowAfter || v.backlog() > eraLength {
			continue
		}
		for _, s := range v.shards {
			found = found || s.counters.logs.Load() > 0
			appends += s.counters.appends.Load()
		}
	}
	return appends, found
}
