package engine

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
)

const (
	// watermarkInterval is how often a shard asks how much is free when nobody needs to know.
	watermarkInterval = time.Second
	// watermarkAge is how old an answer may be for a decision; what this shard took since is
	// subtracted.
	watermarkAge = 50 * time.Millisecond
	// watermarkRepeat is how often it is said again that produces are refused.
	watermarkRepeat = time.Minute
)

// errWatermark is why no space is reserved although the disk has some. It is a lack of space
// like any other.
var errWatermark = fmt.Errorf("what is left is kept free: %w", errNoSpaceOnDevice)

// watermark keeps Options.FreeBytesMin of the disk free: below it no log is given new
// space, so that whatever is not a record (manifests, checkpoints, metadata, indexes, and other
// programs that write a little) finds some, and a disk that is filling up announces
// itself before anything fails. Records that fit into what is reserved for their log
// already are taken: they cost the disk nothing. For coordinators, see space.go.
type watermark struct {
	asking  jobLock // held by refresh
	shard   *shard
	min     int64 // 0: nothing is kept free, or nothing is known yet
	free    int64 // as of at, less what was taken since
	at      time.Duration
	known   bool
	looking bool
	warned  bool          // that free space is unknown
	taken   int64         // bytes that are being reserved: the disk may not have subtracted them yet
	low     bool          // not even the smallest step can be had
	sayFrom time.Duration // when it may be said next
	said    bool          // and has been, so that its end is worth a line
	timer   timer

	refusal refusal
}

// diskGauges is how the disk stands, as a shard saw it last.
type diskGauges struct {
	free, total, min, low atomic.Int64
	reserved, writers     atomic.Int64 // of this shard alone: see spaceBudget
}

// enabled says whether anything is to be kept free.
func (w *watermark) enabled() bool { return w.shard.options.FreeBytesMin != 0 }

// expire looks again, for those who watch and for those who are refused.
func (w *watermark) expire(s *shard) {
	s.timers.set(&w.timer, s.now+watermarkInterval, w)
	w.poll()
}

// poll starts a look, unless one is under way.
func (w *watermark) poll() {
	s := w.shard
	if w.looking || s.err != nil || s.closing {
		return
	}
	w.looking = true
	s.start("look how much is free", func(j *job) {
		_ = w.look(j) // it has been said
		w.looking = false
	})
}

// look asks the disk.
func (w *watermark) look(j *job) error {
	s := w.shard
	op := disk.Operation{Kind: disk.FreeSpace}
	if err := j.do(&op); err != nil {
		if unlessOvertaken(err) != nil && !isClosed(err) && !w.known && !w.warned {
			w.warned = true
			s.logger.Warn("the file system does not report free space: the free-space minimum is not enforced", "directory", s.options.Directory, "error", err)
		}
		return err
	}
	w.min = w.minimumOf(op.TotalBytes)
	w.free, w.at, w.known = op.Length-w.taken, s.now, true
	g := &s.counters.space
	g.free.Store(op.Length)
	g.total.Store(op.TotalBytes)
	g.min.Store(w.min)
	w.repayOverdraft()
	w.judge()
	return nil
}

// minimumOf returns how much is kept free of a file system of totalBytes.
func (w *watermark) minimumOf(totalBytes int64) int64 {
	if configured := w.shard.options.FreeBytesMin; configured != FreeBytesDefault {
		return configured
	}
	return plan.FreeBytesMin(totalBytes)
}

// judge begins or ends the time in which produces are refused.
func (w *watermark) judge() {
	s := w.shard
	switch low := w.free-plan.PrepareStepMin < w.min; {
	case low:
		w.low = true
		w.publish()
		w.say()
		s.relief.begin(s)
	case w.low:
		w.low = false
		w.publish()
		if w.said {
			s.logger.Info("the disk has room again: accepting produce requests", "directory", s.options.Directory, "free", w.free, "kept", w.min)
			w.said = false
		}
		for l := range s.logs.all {
			if isFull(l.cleaning.failed) {
				l.cleaning.retryAt = s.now
			}
		}
		s.retryFull()
	}
}

// say says, now and then, that the disk is about to be full.
func (w *watermark) say() {
	s := w.shard
	if _, volumes := s.reclaimable(); s.now < w.sayFrom || len(volumes) > 0 { // no append is rejected before those are freed
		return
	}
	w.said, w.sayFrom = true, s.now+watermarkRepeat
	s.logger.Error("the disk is nearly full: produce requests that need new space are rejected; delete topics or records, shorten retention, or enlarge the disk",
		"directory", s.options.Directory, "free", w.free, "kept", w.min)
}

// take allows to reserve so many bytes, or says why not; give ends it.
func (w *watermark) take(j *job, bytes int64) error { return w.takeOf(j, bytes, 1) }

// borrow is take for what gives back more than it takes: it may use half of what is kept free. Else a
// disk that is filled up to the mark could never be compacted.
func (w *watermark) borrow(j *job, bytes int64) error { return w.takeOf(j, bytes, 2) }

// takeOf leaves the share of what is kept free that the divisor says.
func (w *watermark) takeOf(j *job, bytes, divisor int64) error {
	if !w.enabled() {
		return nil
	}
	if err := w.refresh(j); isClosed(err) {
		return err
	}
	if kept := w.min / divisor; w.known && w.free-bytes < kept {
		w.judge()
		return fmt.Errorf("%d bytes of %s are free, %d of them are kept: %w", max(w.free, 0), w.shard.options.Directory, kept, errWatermark)
	}
	w.free -= bytes
	w.taken += bytes
	return nil
}

// refresh asks for the free space if what is known is too old. Jobs that ask at the same time share one system call.
func (w *watermark) refresh(j *job) error {
	fresh := func() bool { return w.known && w.shard.now-w.at <= watermarkAge }
	if fresh() {
		return nil
	}
	if err := w.asking.lock(j); err != nil {
		return err
	}
	defer w.asking.unlock(w.shard)
	if fresh() {
		return nil
	}
	return w.look(j)
}

// give says that what take allowed is reserved, or will not be.
func (w *watermark) give(bytes int64) {
	if w.enabled() {
		w.taken -= bytes
	}
}

// scarce says that somebody finds no space now.
func (s *shard) scarce() bool {
	return s.space.low || s.reserve.full || s.cleaner.starved || s.logs.contains(func(l *Log) bool { return l.space.full != nil })
}

// retryFull lets every log look again that found no space.
func (s *shard) retryFull() {
	for l := range s.logs.all {
		if l.space.full != nil {
			l.prepare()
		}
	}
}

// isWatermark says that there is space, and it is kept free.
func isWatermark(err error) bool { return errors.Is(err, errWatermark) }
