package engine

import (
	"fmt"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
)

// Log is one open log: the batches of one replica of one partition. A *Log is a
// handle for any goroutine; what it may be asked directly is below, everything
// else goes through the Engine.
type Log struct {
	id     LogID
	label  string
	engine *Engine

	// home is the number of the shard to which what is asked of the log is sent.
	home atomic.Int32
	// holder is the number of the shard that has the log, or had it last. During a move it differs from home.
	holder atomic.Int32
	// paused is set while a move to another disk holds the log's requests.
	paused atomic.Bool

	// published is a copy of the frontiers for other goroutines, each an atomic
	// of its own: see Frontiers for what that means.
	published struct {
		start, stable, highWatermark, durable, written, next atomic.Int64
		unstableMillis                                       atomic.Int64 // when unstable got its value
		transactions                                         atomic.Pointer[TransactionView]
		failure                                              atomic.Pointer[error]
		quarantined                                          atomic.Pointer[[]OffsetRange]
		discarded                                            atomic.Pointer[[]OffsetRange]
		coarse                                               atomic.Bool // see Narrowed
		closed                                               atomic.Bool
	}
	waiters logWaiters
	usage   usage // see Usage

	// Everything below belongs to the shard.
	shard                *shard
	directory            string
	config               LogConfig
	replica              Replica
	plain                bool   // LogSpec.Plain
	acceptsEnd           bool   // it is opened by Engine.AcceptEnd
	gen                  uint64 // raised by every truncation
	epochs               []segment.Epoch
	epochLead            int32 // the highest epoch given by Lead since the log was opened; -1 before
	failed               error // why it is poisoned, or nil; the first error stays
	phase                logPhase
	closeCause           error // why it is closing or closed, or nil
	settled              bool  // nothing will be written any more: the checkpoint may say so
	cleaning             logCleaning
	timed                timedAppends
	work                 logWork
	lacks                stages.Cause   // why the last append that had to wait found no room
	quarantine           error          // why recovery quarantined the log, or nil
	corruptRanges        []corruptRange // ranges that were found corrupt; readers of others go on
	corruptRangesCounted int64          // of them in counters.corruptRanges
	corruptionLock       jobLock        // held by the job that looks for them
	repair               logRepair
	memory               storedHealth
	fileCheck            logFileCheck
	assumedStart         int64       // the offset of its start marker, or 0
	scrubbed             uint64      // the pass of its shard's scrubber that has looked at it
	truncation           truncation  // the truncation under way
	beforeTruncation     *durableEnd // set while the device may have the end from before a truncation or reset, or the new one

	// Segments, ascending; the last is active. prepared space for the next one
	// is coming, and spares are freed segments that become coming ones.
	segments []*segmentFile
	active   *segmentFile
	coming   *segmentFile
	spares   []*segmentFile
	number   int // of the last prepared file's name

	// Frontiers. start ≤ highWatermark; durable and written are published
	// values, capped at the first segment whose name is not durable (rule 6);
	// flushed and completed are the same without the cap. Invariant:
	// durable ≤ written ≤ next, flushed ≤ completed ≤ submitted ≤ next.
	start         int64 // ahead of startDurable while the manifest with it is written
	startDurable  int64 // what everybody else is told
	highWatermark int64
	durable       int64 // D = max(S, J)
	written       int64
	flushed       mark // S: everything below is flushed in the segments
	completed     mark // W: everything below has a completed write
	next          mark // where the next batch goes, in active
	hasUnstable   bool
	unstable      int64 // of the last EffectUnstable

	tail    logTail
	writes  logWrites
	space   logSpace
	trimmed logTrimmed
	lazy    logLazy
	logRoute
	logJournal
	staged      logStage
	side        logSide
	waiting     appendQueue // appends that wait for room
	parked      parkedParts // readers that wait for the high watermark
	streams     *stream     // consumers behind the tail that go on where they stopped
	streamCount int
	cached      logExtents
	metaLock    jobLock // held by the job that changes files and manifest
	meta        pair    // log.meta

	// See lifecycle.go.
	holds [holdCount]int32
	slots [listCount]int32 // its index in each list of the shard, plus one; 0 if it is not there

	dirtyCounted int64  // of it in counters.dirtyBytes
	flushWaiters []*job // resumed when flushed or durable rises
	settleTo     int64  // what lies below is flushed to the segments for its own sake: somebody waits for it

	replication logReplication
}

// mark is a place in a log: the offset, and where it lies.
type mark struct {
	segment  *segmentFile
	position int64 // in the segment's file
	offset   int64
	total    int64 // bytes appended up to here since the log was opened: for distances across segments
	batches  int64 // and batches
}

// segmentFile is one segment of an open log, or prepared space for one.
type segmentFile struct {
	segment.Summary // Bytes and NextOffset of the active segment are those of Log.next

	log      *Log
	name     string // in the log's directory
	renamed  bool   // the file has its final name, durably: the manifest may name it
	named    bool   // the manifest names it, durably
	file     disk.File
	isOpen   bool
	inode    uint64 // of file
	prepared int64  // bytes reserved in the file
	limit    int64  // no write may pass it before a checkpoint with a higher one is durable
	recycled bool   // the file holds older batches behind the end
	absent   bool   // the file was missing or empty when the log was opened
	short    bool   // it was truncated then
	mayRoll  bool   // the retention queue has admitted its roll by age

	appendedAt time.Duration // on the shard's clock: the last append, if it was witnessed; else when the file became known
	witnessed  bool          // by this life of the broker

	linkedUntil time.Duration // it had other hard links, so it gives no space back until then

	revision      uint64         // changes of its stored bytes: truncations that ended in it, and repairs
	writtenTo     int64          // position at which the highest completed write ends
	writesDone    uint64         // writes that have completed
	writesFlushed uint64         // those of them that a finished flush covers
	pins          int            // jobs that use the file: it is neither closed nor reused
	leases        atomic.Int32   // pieces of answers that may have to be read again: it is not reused
	revoked       bool           // they cannot be any more
	gone          bool           // retention or truncation took it out of the log
	indexed       bool           // in the list of shard.indexes
	indexBytes    int64          // as counted there
	index         *segment.Index // nil when it is not in memory
	copy          segmentCopy

	lru                      *fileList    // of shard.files, while isOpen
	lruPrevious, lruNext     *segmentFile // in lru
	indexPrevious, indexNext *segmentFile // in shard.indexes, while sealed and index != nil
}

func (f *segmentFile) path() string { return f.log.directory + "/" + f.name }

// ID returns the log's id.
func (l *Log) ID() LogID { return l.id }

// Label returns the name for people: "orders-3".
func (l *Log) Label() string { return l.label }

// Failure returns why the log is poisoned, or nil. Unlike State it covers logs without replication. It is safe for
// concurrent use.
func (l *Log) Failure() error {
	if err := l.published.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Frontiers returns the log's positions as of the last turn of its shard. Safe
// for use by any goroutine. They are read one by one, lower ones first, so
// that each is at most the next one even when they move meanwhile.
func (l *Log) Frontiers() Frontiers {
	return Frontiers{
		Start:         l.published.start.Load(),
		Stable:        l.published.stable.Load(),
		HighWatermark: l.published.highWatermark.Load(),
		Durable:       l.published.durable.Load(),
		Written:       l.published.written.Load(),
		Next:          l.published.next.Load(),
	}
}

// frontiers are the shard's own values.
func (l *Log) frontiers() Frontiers {
	return Frontiers{Start: l.startDurable, HighWatermark: l.highWatermark, Durable: l.durable, Written: l.written, Next: l.next.offset, Stable: l.stable()}
}

// publish makes the frontiers visible to other goroutines, higher ones first.
func (l *Log) publish() {
	l.published.next.Store(l.next.offset)
	l.published.written.Store(l.written)
	l.published.durable.Store(l.durable)
	l.published.highWatermark.Store(l.highWatermark)
	l.published.stable.Store(l.stable())
	if l.shard.faults.publishStartEarly.on() {
		l.startDurable = l.start
	}
	l.published.start.Store(l.startDurable)
	l.restate()
}

// change queues the log for the report at the end of the turn.
func (l *Log) change() { l.shard.changed.push(l) }

// advance derives the published frontiers from what is written and flushed.
func (l *Log) advance() {
	if l.fileCheck.awaited {
		return
	}
	written, durable := l.durableRun()
	written = l.withStaged(written)
	if l.shard.faults.acknowledgeWritten.on() {
		durable = written
	}
	if !l.shard.faults.ackUnnamedSegment.on() {
		if first := l.firstUnnamed(); first != nil {
			written, durable = min(written, first.BaseOffset), min(durable, first.BaseOffset)
		}
	}
	if written != l.written || durable != l.durable {
		l.written, l.durable = written, durable
		l.change()
	}
}

// durableRun returns what is written and what is durable, whatever the way: an
// unbroken run of journal entries counts when it begins where the segments end, or
// before (rule 1).
func (l *Log) durableRun() (written, durable int64) {
	written, durable = l.completed.offset, l.flushed.offset
	if l.entriesFrom <= written {
		written = max(written, l.entriesWritten)
	}
	if l.entriesFrom <= durable || l.shard.faults.leaveDirectEarly.on() {
		durable = max(durable, l.entriesDurable)
	}
	return max(written, durable), durable
}

// firstUnnamed returns the first segment whose name is not durable, or nil.
func (l *Log) firstUnnamed() *segmentFile {
	for i := len(l.segments) - 1; i >= 0; i-- {
		if l.segments[i].named {
			if i+1 < len(l.segments) {
				return l.segments[i+1]
			}
			return nil
		}
	}
	if len(l.segments) > 0 {
		return l.segments[0]
	}
	return nil
}

// reportFrontiers tells the replica and then the readers.
func (l *Log) reportFrontiers() {
	l.noteStoredAppends()
	if l.usable() == nil {
		l.step(Event{Kind: EventAdvanced})
	}
	l.publish()
}

// step hands one event to the replica and carries out its effects. An
// EffectAppend is legal only in answer to EventProduce.
func (l *Log) step(event Event) {
	s := l.shard
	event.Frontiers, event.ExpiryPaused = l.frontiers(), s.expiryPaused
	s.event = event
	// Taken out for the time of the call: answering may run code that comes
	// back here for another log.
	effects := s.effects[:0]
	s.effects = nil
	effects = l.replica.Step(s.nowMillis, &s.event, effects)
	for i := range effects {
		l.carryOut(&effects[i], event.Append)
	}
	clear(effects)
	s.effects = effects[:0]
	s.event = Event{}
}

func (l *Log) carryOut(effect *Effect, produced *Append) {
	switch effect.Kind {
	case EffectAppend:
		if effect.Append != produced || produced == nil {
			panic(fmt.Sprintf("engine: the replica of %s appends what was not produced now", l.label))
		}
		l.append(produced, effect.Epoch)
	case EffectAnswer:
		effect.Append.BaseOffset, effect.Append.MaxTimestamp, effect.Append.Err = effect.Offset, effect.MaxTimestamp, effect.Err
		effect.Append.StartOffset = l.startDurable
		if effect.Append.LeaderOnly && effect.Err == nil {
			l.replication.leaderOnlyEnd = max(l.replication.leaderOnlyEnd, effect.Offset+1)
		}
		l.answer(effect.Append)
	case EffectHighWatermark:
		l.raiseHighWatermark(effect.Offset)
	case EffectUnstable:
		l.setUnstable(effect.Offset)
	default:
		panic(fmt.Sprintf("engine: effect of unknown kind %d", effect.Kind))
	}
}

// raiseHighWatermark lets readers see what is below offset.
func (l *Log) raiseHighWatermark(offset int64) {
	if offset > l.written || offset < l.start {
		panic(fmt.Sprintf("engine: the replica of %s puts the high watermark at %d; the log is written to %d and starts at %d",
			l.label, offset, l.written, l.start))
	}
	if offset == l.highWatermark {
		return
	}
	l.highWatermark = offset
	l.shard.checkpointer.dirty = l.shard.checkpointer.dirty || l.replication.enabled
	l.publish()
	l.shard.reads.wake(l)
}

// fail poisons the log: the first error wins, no append is accepted any more,
// readers keep what they may see (rule 13).
func (l *Log) fail(cause error) {
	if l.usable() != nil {
		return
	}
	l.failed = fmt.Errorf("%w: %s: %w", ErrPoisoned, l.label, cause)
	l.published.failure.Store(new(l.failed))
	l.shard.counters.poisoned.Add(1)
	l.noteDirty()
	l.shard.logger.Error("log is poisoned: appends are rejected until it is reopened", "log", l.label, "id", l.id, "error", cause)
	l.shard.probeDisk()
	l.refuseWaiting(l.failed)
	l.step(Event{Kind: EventFailed, Err: l.failed})
	l.wakeFlushWaiters()
	l.tail.settle(l)
	l.publish()
}

// shut closes the log: everything parked is answered with err. Its files are
// the caller's.
func (l *Log) shut(err error) {
	if l.closed() {
		return
	}
	l.closeWith(endClose, err)
	l.noteDirty()
	l.noteCorruptRanges()
	l.unstage(l.next.offset)
	l.refuseWaiting(l.closeCause)
	if l.replica != nil {
		l.step(Event{Kind: EventClosing, Err: l.closeCause})
	}
	l.wakeFlushWaiters()
	l.shard.reads.shut(l)
	l.published.closed.Store(true)
	l.shard.joins.wake(l)
	l.invalidateCold()
	l.shard.clearTimers(l)
	if l.failed != nil {
		l.shard.counters.poisoned.Add(-1)
	}
}

// since returns the monotonic time that passed since at.
func (s *shard) since(at time.Duration) time.Duration { return s.now - at }
