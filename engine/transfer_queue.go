package engine

import (
	"slices"
	"time"

	"ringlog/engine/scheduler"
	"ringlog/internal/base/pacing"
)

// transferQueue holds a shard's transfers until the scheduler admits their pieces. Package writepolicy decides.
type transferQueue struct {
	queues [scheduler.Classes]deque[*transfer]
	timer  timer
	added  bool // a transfer has been queued since serve

	stepHolders [scheduler.Classes]*job // see claimStep
}

// expire only makes the shard turn.
func (*transferQueue) expire(*shard) {}

// serve sends all pieces that may start. It runs after the appends have had their turn.
func (q *transferQueue) serve(s *shard) {
	s.timers.clear(&q.timer)
	q.added = false
	q.promoteUrgent()
	for class := range scheduler.Classes {
		queue := &q.queues[class]
		for queue.count > 0 && q.sendFirst(s, class) {
		}
		s.queue.policy.TransfersWait(class, queue.count > 0)
	}
}

// promoteUrgent moves the background transfers that somebody has begun to wait for. On a slow and busy disk, their share
// could take a minute.
func (q *transferQueue) promoteUrgent() {
	background := &q.queues[scheduler.Background]
	for range background.count {
		t := background.pop()
		if urgent := t.job.urgent; urgent != nil && urgent() || t.job.holdsUpMove() {
			t.class = scheduler.Foreground
		}
		q.queues[t.class].push(t)
	}
}

// sendFirst takes the next step for the oldest transfer of a class, and reports false if that has to wait.
func (q *transferQueue) sendFirst(s *shard, class scheduler.Class) bool {
	queue := &q.queues[class]
	t := *queue.front()
	if t.job.abandoned {
		queue.pop()
		return true
	}
	if t.sent < len(t.pieces) {
		if !q.admits(s, class) {
			return false
		}
		q.send(s, t)
	}
	if t.sent == len(t.pieces) {
		queue.pop()
		t.queued = false
		if t.next != nil {
			q.queues[t.next.class].push(t.next)
			q.added = true
		}
	}
	return true
}

// admits reports whether a piece may start now. Otherwise the shard turns again when that may have changed.
func (q *transferQueue) admits(s *shard, class scheduler.Class) bool {
	policy, probes := &s.queue.policy, s.volume.writes.probes()
	at := policy.TransferAt(s.now, class, probes)
	if at <= s.now {
		return true
	}
	if policy.FillsIdleDisk(s.now, class) && s.transfersIdle() && (s.diskIdle() || policy.AwaitsTransferProbe(s.now, probes)) {
		return true
	}
	if q.timer.index == 0 || q.timer.at > at {
		s.timers.set(&q.timer, at, q)
	}
	return false
}

func (q *transferQueue) send(s *shard, t *transfer) {
	policy, piece := &s.queue.policy, &t.pieces[t.sent]
	t.sent++
	piece.transfer, piece.class = t, t.class
	piece.op.Owner, piece.measured.At = piece, s.now
	if onlyTurn := piece.op.Buffer == nil; onlyTurn {
		policy.TookTransferTurn(t.class, piece.measured)
		t.pieceEnded(s)
		return
	}
	device := &s.volume.writes
	probes := device.probes()
	piece.measured.Probe = policy.ProbesTransfer(s.now, probes) && s.transfersIdle()
	if piece.measured.Probe && s.now >= probes.Transfer {
		device.transferProbeAt.Store(int64(policy.NextTransferProbe(s.now)))
	}
	policy.TransferSubmitted(t.class, piece.measured)
	s.publishTransfers()
	s.submit(&piece.op)
}

// completed takes a piece that the disk has finished.
func (p *transferPiece) completed(s *shard) {
	s.queue.policy.TransferCompleted(s.now, p.class, p.measured)
	s.publishTransfers()
	p.transfer.pieceEnded(s)
}

func (t *transfer) pieceEnded(s *shard) {
	t.pending--
	if t.pending == 0 {
		s.wakeJob(t.job)
	}
}

func (s *shard) publishTransfers() {
	if used := s.queue.policy.TransfersInFlight() > 0; used != s.counters.transferring.Load() {
		s.counters.transferring.Store(used)
	}
}

// transfersIdle reports whether no shard of the disk has a piece at the device.
func (s *shard) transfersIdle() bool {
	return !slices.ContainsFunc(s.volume.shards, func(other *shard) bool { return other.counters.transferring.Load() })
}

func (d *sharedDevice) probes() scheduler.Probes {
	return scheduler.Probes{Write: time.Duration(d.probeAt.Load()), Transfer: time.Duration(d.transferProbeAt.Load())}
}

// class returns the priority of the read's transfers.
func (r *Read) class() scheduler.Class {
	if r.Background {
		return scheduler.Background
	}
	return scheduler.Foreground
}

// uploadMemory is how long after an upload has read a log that more are expected. It covers the wait for other logs' uploads.
const uploadMemory = time.Minute

// backgroundCost returns how many bytes the background work that is under way moves for each byte appended to the log.
func (l *Log) backgroundCost() int64 {
	switch {
	case l.config.Compact && l.shard.cleaner.running:
		return scheduler.CompactionCost
	case l.shard.now < l.uploadsUntil:
		return scheduler.UploadCost
	case l.copying && l.shard.queue.policy.SlowTransfers():
		return scheduler.SlowMoveCost
	case l.copying:
		return scheduler.MoveCost
	}
	return 0
}

// laggingReaders counts the consumers and followers that read the log from disk, up to as many as earn a share. Uploads
// and searches have streams too, but they are background work.
func (l *Log) laggingReaders() (count int) {
	for s := l.streams; s != nil && count < scheduler.ChasersMax; s = s.nextOfLog {
		if s.class == scheduler.Foreground {
			count++
		}
	}
	return count
}

func (d *sharedDevice) pace() pacing.Pace {
	pace := pacing.Pace{Slowdown: 1}
	if d.published.backgroundYields.Load() {
		pace.Slowdown = scheduler.BackgroundShare
	}
	return pace
}

// BackgroundPace returns the pace for background work outside the engine. Its Slowdown is above 1 while some disk has no
// idle time. Reads need no pace: see Read.Background.
func (e *Engine) BackgroundPace() (pace pacing.Pace) {
	for _, v := range e.volumes {
		pace = pace.Join(v.writes.pace())
	}
	return pace
}
