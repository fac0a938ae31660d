package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A log moves to another disk in a job on its shard. It keeps its *Log, its replica and its waiting requests.
//
//	copy      target: LOGID.TOKEN.future, in rounds while the log runs            disk_move_copy.go
//	pause     requests wait; the rest and log.meta are copied and synced          disk_move_switch.go
//	commit    source: LOGID ─▶ LOGID.TOKEN.moved
//	promote   target: LOGID.TOKEN.future ─▶ LOGID; the log resumes on the target's shard
//	discard   source: LOGID.TOKEN.moved ─▶ LOGID.TOKEN.stale ─▶ removed           disk_move_recover.go
//
// Each rename is durable before the next step, so at most one directory is named LOGID, and it has every
// acknowledged record. Startup promotes a future directory only if it finds the moved one with the same token.

// movesMax is how many logs are copied at a time.
const movesMax = 4

var (
	errMoveCanceled = errors.New("engine: the move was canceled")
	errMoveStalled  = errors.New("engine: a disk does not respond")
)

// DiskMove describes a move that is queued or running.
type DiskMove struct {
	Log *Log
	// From and To are indexes of disks.
	From, To int
	// CopiedBytes is the size of the copy, and OffsetLag how far it ends below the log.
	CopiedBytes, OffsetLag int64
}

// MoveCounters sums up the moves between disks since startup.
type MoveCounters struct {
	Active, Completed, Failed, CopiedBytes int64
	// LastPause is how long requests waited for the last completed move.
	LastPause time.Duration
}

// mover schedules the moves between disks. It is shared by all shards.
type mover struct {
	throttle moveThrottle
	copied   atomic.Int64
	// resolving is held by the one reopened disk that may decide interrupted moves.
	resolving atomic.Bool

	mu       sync.Mutex
	wanted   map[LogID]*dirMove // the latest request for each log
	queue    []*dirMove         // may hold canceled moves
	running  []*dirMove
	tokens   uint64
	counters MoveCounters
	// unresolved has the directories of logs whose move was interrupted and cannot be decided.
	unresolved map[LogID][]leftover
}

// MoveToDisk queues the move of an open log to the disk with that index, in place of any earlier move of it. Naming the
// log's own disk therefore cancels. It does not block. The outcome is logged and counted; a failed move leaves the log
// where it was. The engine does not resume a move that a restart or an offline disk has ended.
func (e *Engine) MoveToDisk(id LogID, index int) error {
	if index < 0 || index >= len(e.volumes) {
		return fmt.Errorf("engine: there is no disk %d", index)
	}
	l, ok := e.registry.get(id)
	if !ok {
		return fmt.Errorf("%w: %s", ErrUnknownLog, id)
	}
	to := e.volumes[index]
	if err := errors.Join(l.DiskErr(), to.err()); err != nil {
		return err
	}
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	if earlier := q.wanted[id]; earlier != nil {
		if earlier.to == to && earlier.log == l { // the log is another one after its disk was reopened
			return nil
		}
		earlier.canceled.Store(true)
		delete(q.wanted, id)
		e.sendToLog(l, message{})
	}
	// A canceled move may have committed already. The log then has to come back.
	if l.Disk() == index && !q.moves(l) {
		return nil
	}
	if q.wanted == nil {
		q.wanted = make(map[LogID]*dirMove)
	}
	if len(q.queue) > 2*len(q.wanted) {
		q.queue = slices.DeleteFunc(q.queue, func(m *dirMove) bool { return m.canceled.Load() })
	}
	m := &dirMove{log: l, to: to}
	q.wanted[id], q.queue = m, append(q.queue, m)
	e.startMoves()
	return nil
}

// moves reports whether a move of l is running. REQUIRES: mu.
func (q *mover) moves(l *Log) bool {
	return slices.ContainsFunc(q.running, func(m *dirMove) bool { return m.log == l })
}

// startMoves starts queued moves while there is room. REQUIRES: mover.mu.
func (e *Engine) startMoves() {
	q := &e.mover
	for i := 0; i < len(q.queue) && len(q.running) < movesMax; {
		m := q.queue[i]
		if !m.canceled.Load() && q.moves(m.log) {
			i++
			continue
		}
		q.queue = slices.Delete(q.queue, i, i+1)
		if m.canceled.Load() {
			continue
		}
		random := e.options.NewStore()
		q.tokens++
		m.startedOn = m.log.Disk()
		m.name.LogID, m.name.Token = m.log.id, binary.BigEndian.Uint64(random[:])+q.tokens
		c := &call{run: m.run, ended: make(chan struct{}), done: func(err error) { e.moveEnded(m, err) }}
		if e.sendToLog(m.log, message{call: c}) {
			q.running = append(q.running, m)
		} else {
			delete(q.wanted, m.log.id)
		}
	}
}

// moveEnded runs on the shard where the move began.
func (e *Engine) moveEnded(m *dirMove, err error) {
	logger, target := e.options.Logger, m.to.options.Directory
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case m.from == nil && err == nil: // it was there already
	case err == nil:
		q.counters.Completed++
		q.counters.LastPause = m.pauseTook
		logger.Info("log moved to another disk", "log", m.log.label, "from", m.from.options.Directory, "to", target,
			"bytes", m.copiedBytes.Load(), "pause", m.pauseTook)
	case errors.Is(err, errMoveCanceled) || isClosed(err) || errors.Is(err, ErrUnknownLog):
		logger.Info("move to another disk canceled", "log", m.log.label, "to", target, "reason", err)
	default:
		q.counters.Failed++
		logger.Error("cannot move a log to another disk", "log", m.log.label, "to", target, "error", err)
	}
	q.running = slices.DeleteFunc(q.running, func(other *dirMove) bool { return other == m })
	if q.wanted[m.log.id] == m {
		delete(q.wanted, m.log.id)
	}
	e.startMoves()
}

// DiskMoves lists the running moves, then the queued ones. A move leaves the list after Log.Disk has changed.
func (e *Engine) DiskMoves() (moves []DiskMove) {
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range slices.Concat(q.running, q.queue) {
		if from := m.log.Disk(); !m.canceled.Load() && from != m.to.index {
			f := m.log.Frontiers()
			moves = append(moves, DiskMove{
				Log: m.log, From: from, To: m.to.index,
				CopiedBytes: m.copiedBytes.Load(), OffsetLag: max(f.Next-max(f.Start, m.copiedOffset.Load()), 0),
			})
		}
	}
	return moves
}

// MoveCounters returns the counters of moves between disks.
func (e *Engine) MoveCounters() MoveCounters {
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	counters := q.counters
	counters.Active, counters.CopiedBytes = int64(len(q.wanted)), q.copied.Load()
	return counters
}
