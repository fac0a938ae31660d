package engine

import (
	"time"

	"ringlog/engine/plan"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// An overdraft is space below the free-space minimum. It lets consumer groups work off a backlog, and transactions end,
// while producers are rejected. A log asks for one only after an ordinary reservation has failed, and only for the batch
// that waits. plan.Overdraft bounds the total for each file system.

// logOverdraft is a log's use of the overdraft.
type logOverdraft struct {
	claim   plan.Claim    // of the reservation in progress
	used    bool          // the log's unused space is overdrawn, so producers may not fill it
	retryAt time.Duration // after a failure
}

// claim returns the append's right to an overdraft.
func (l *Log) claim(batch record.Batch) plan.Claim {
	precedesMarker := l.replication.role.Kind == RoleFollower && (l.hasUnstable || batch.Transactional())
	switch {
	case l.space.coordinator || batch.Control():
		return plan.CoordinatorClaim
	case precedesMarker:
		return plan.FollowerClaim
	}
	return plan.NoClaim
}

// reserveBatch is reserve that falls back on the overdraft. Without an error, the batch fits or may wait.
func (l *Log) reserveBatch(batch record.Batch, roll bool) (bool, error) {
	fits := l.reserve(int64(len(batch)), roll)
	if l.space.full == nil {
		return fits, nil
	}
	s, o, claim := l.shard, &l.space.overdraft, l.claim(batch)
	if fits && (claim != plan.NoClaim || !o.used) {
		return true, nil
	}
	mayOverdraw := claim != plan.NoClaim && s.space.known && isFull(l.space.full) && s.now >= o.retryAt
	if !mayOverdraw {
		return false, l.space.full
	}
	if !l.held(holdPrepare) { // otherwise the end of that job retries the append
		l.startOverdraft(claim)
	}
	return false, nil
}

func (l *Log) startOverdraft(claim plan.Claim) {
	s, o := l.shard, &l.space.overdraft
	l.hold(holdPrepare)
	o.claim = claim
	l.hold(holdJob)
	s.startWork(stages.Preallocation, "overdraw "+l.label, func(j *job) {
		err := l.runOverdraft(j)
		l.release(holdJob)
		l.release(holdPrepare)
		o.claim = plan.NoClaim
		if l.usable() != nil {
			return
		}
		if err == nil {
			o.used = true
			l.retrySpaceLater()
			l.retryWaiting()
			return
		}
		if o.retryAt = s.now + noSpaceRetry; isWatermark(err) {
			l.reportShortage(err)
		}
		l.prepared(err)
	})
}

// runOverdraft reserves space for the append that waits.
func (l *Log) runOverdraft(j *job) error {
	s := l.shard
	if err := s.firstSteps.acquire(j, firstStepsMax); err != nil {
		return err
	}
	defer s.firstSteps.release(s)
	active, err := l.openForSpace(j)
	if err != nil || active != l.active || l.usable() != nil {
		return err
	}
	p := l.spaceState()
	if p.StepBytes = plan.BlockBytes; l.space.coordinator { // thousands of partitions may need one marker each
		p.StepBytes = plan.ReservedMin
	}
	space := p.Next()
	if space == (plan.Space{}) {
		return nil
	}
	if space.ComingTo > 0 {
		if used, err := l.useSpare(j); used || err != nil {
			return err
		}
	}
	if err := s.reserve.refuse(); err != nil {
		return err
	}
	return l.reserveSpace(j, active, space)
}

// takeFor is take that falls back on the overdraft.
func (w *watermark) takeFor(j *job, bytes int64, claim plan.Claim) (overdrawn bool, err error) {
	err = w.take(j, bytes)
	if claim == plan.NoClaim || !isWatermark(err) {
		return false, err
	}
	f := w.shard.volume.fileSystem.Load()
	f.overdraftMu.Lock()
	defer f.overdraftMu.Unlock()
	if !f.overdraft.Take(claim, bytes, w.free, w.min) {
		return false, err
	}
	w.free -= bytes
	w.taken += bytes
	return true, nil
}

// refundOverdraft follows an overdrawn reservation that failed.
func (w *watermark) refundOverdraft(bytes int64) {
	f := w.shard.volume.fileSystem.Load()
	f.overdraftMu.Lock()
	defer f.overdraftMu.Unlock()
	f.overdraft.Refund(bytes)
}

// repayOverdraft follows a measurement of the free space.
func (w *watermark) repayOverdraft() {
	f := w.shard.volume.fileSystem.Load()
	f.overdraftMu.Lock()
	defer f.overdraftMu.Unlock()
	f.overdraft.Repay(w.free, w.min)
}
