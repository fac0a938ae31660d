package scheduler

import (
	"cmp"
	"time"

	"ringlog/engine/plan"
)

// Shard measures one shard's operations, and says when the next may start. It needs a Device.Report before the first.
type Shard struct {
	Limits
	unreported

	times             idleTimes
	writes, transfers window
	lanes             [Classes]lane

	observedAt  time.Duration
	completedAt time.Duration // or when the shard began to write after being idle
	resumeAt    time.Duration // no write starts earlier, unless the disk is idle
	pacedTo     time.Duration
	lastCommit  time.Duration // how long it took
}

type unreported struct {
	sample             sample
	weights            weights
	probed, wroteLight bool
	fastestCommit      time.Duration // or 0
	reportedAt         time.Duration
	reportedWindow     int64
	reportedTransfers  int64
}

// Calibrate takes the time of an empty commit at startup.
func (s *Shard) Calibrate(took time.Duration) {
	s.times.durable, s.probed = min(cmp.Or(s.times.durable, took), took), true
}

// Observe accounts for the time since its last call, and reports whether a Device.Report is due.
// backlog is the bytes that were not admitted. A small one means only that frames have to grow.
func (s *Shard) Observe(now time.Duration, backlog int64) bool {
	stalled := s.writes.inFlight > 0 && now-s.completedAt > stallTargets*target(s.writes.idle)
	if backlog >= largeWrite || stalled {
		s.sample.busy += now - s.observedAt
	}
	if backlog >= largeWrite {
		s.sample.queued += now - s.observedAt
	}
	transfersStalled := now-s.transfers.sentAt > stallTargets*target(s.transfers.idle)
	for class, lane := range s.lanes {
		if lane.waiting || lane.inFlight > 0 && transfersStalled {
			s.sample.classes[class].waited += now - s.observedAt
		}
	}
	s.observedAt = now
	return s.writes.bytes == 0 || now/reportInterval != s.reportedAt/reportInterval
}

// InFlight returns the cost of the writes at the device.
func (s *Shard) InFlight() int64 { return s.writes.inFlight }

// Probes reports whether a write that finds the disk idle is a probe.
func (s *Shard) Probes(now, probeAt time.Duration) bool { return s.writes.probes(now, probeAt) }

// NextProbe returns when the probe after one at this time is due.
func (s *Shard) NextProbe(now time.Duration) time.Duration { return s.writes.nextProbe(now) }

// Appended counts a batch of a log with this weight. Background work will later move backgroundCost bytes for each of its bytes.
func (s *Shard) Appended(w Weight, bytes, backgroundCost int64) {
	s.sample.owed += bytes * backgroundCost
	s.weights[w] += bytes
	s.sample.appended += bytes
}

// Light reports whether a log of this weight goes ahead of the others.
func (s *Shard) Light(w Weight) bool { return w <= s.lightMax && s.lightMax > 0 }

// Submitted counts a write that the device has been given.
func (s *Shard) Submitted(w Operation) {
	if s.writes.inFlight == 0 {
		s.completedAt = w.At
	}
	if w.Light {
		return
	}
	s.writes.submitted(w)
	if w.Probe && w.Bytes >= largeWrite { // or the kernel would merge the next piece with it
		s.resumeAt = w.At + min(s.writes.idle/smoothing, mergeTimeMax)
	}
}

// Completed counts a finished write. direct says that it bypassed the journal.
func (s *Shard) Completed(now time.Duration, w Operation, direct bool) {
	if s.sample.written += w.Bytes; w.Light {
		s.wroteLight = true
		return
	}
	if s.sample.writes++; direct {
		s.sample.direct += w.Bytes
	}
	s.sample.heavy += w.Cost()
	s.completedAt = now
	window, took := &s.writes, max(now-w.At, 1)
	s.measure(window, w, took)
	goal := target(window.idle * w.pieces())
	if window.idle >= longTrip && window.inFlight >= parallelBytes {
		// On new blocks, ext4 holds a write until an earlier one to the file has completed. That is no queue at the device,
		// and a smaller window would not avoid it.
		goal += window.idle
	}
	if s.Load == Saturated && !s.hasLight && direct && w.Bytes >= plan.PieceBytes {
		goal = max(goal, bulkTarget)
	}
	window.resize(w, took, goal, window.bytes < max(2*window.inFlight, windowStart))
	window.inFlight -= w.Cost()
	if excess := w.Cost() - window.bytes; excess > 0 { // many shards share a slow device: a gap keeps the average within the window
		s.resumeAt = now + min(took, target(window.idle))*time.Duration(excess)/time.Duration(window.bytes)
	}
}

// Flushed takes the time of an fsync of the journal. A slow one has waited for the device's cache.
func (s *Shard) Flushed(took time.Duration) {
	if took > stallTargets*target(s.times.commit()) {
		s.sample.busy += took
	}
}

// Synced counts the metadata that the fsync of an extended file has written.
func (s *Shard) Synced() { s.sample.add(sample{written: DirectOverhead - plan.BlockBytes, writes: 1}) }

// drains reports whether the shards let the device run empty, so that the next write is a probe.
func (s *Shard) drains(now, probeAt time.Duration) bool {
	return s.contended && s.writes.drains(now, probeAt)
}

// AdmitsSoleFrame reports whether a shard with no frame in flight may write this backlog whatever its window. Where operations
// are short, the window can be smaller than one piece of write-back.
func (s *Shard) AdmitsSoleFrame(now, probeAt time.Duration, backlog int64) bool {
	return s.Load == Spare && backlog < largeWrite && !s.drains(now, probeAt)
}

// AdmitsAt returns when to ask again whether a write may start, unless one completes before. If that is not after now, it may.
// framed is the size of the frame that is being built. On an idle disk, a write may always start.
func (s *Shard) AdmitsAt(now, probeAt time.Duration, framed int64) time.Duration {
	switch {
	case s.drains(now, probeAt):
		return now + target(s.writes.idle)/smoothing
	case s.writes.inFlight+framed >= s.writes.bytes:
		return s.writes.sentAt + s.writes.hungAfter()
	}
	return s.resumeAt
}

// AwaitsFlush reports whether heavy writes wait for a round of fsyncs that has run so long, while so many bytes have gathered
// for the next. A volatile cache hides its queue from the window, but a light log's commit has to flush it.
func (s *Shard) AwaitsFlush(running, previous time.Duration, bytes int64) bool {
	fillsCache := s.hasLight && float64(bytes)*max(s.writers, 1) >= OverlapBytes
	slow := syncTargets * target(s.times.commit())
	wasSlow := s.shortTrips() && previous > slow // a local cache fills before this round turns out slow
	return fillsCache && (running > slow || wasSlow) && running < waitMax
}

// SyncFilesMax raises the number of files that a round fsyncs one by one. On a busy remote device, syncfs writes their metadata
// in place and past the window, and meanwhile as many files gather for the next round.
func (s *Shard) SyncFilesMax(files int) int {
	if s.Load == Spare || s.shortTrips() {
		return files
	}
	return files * syncFilesGain
}

func (s *Shard) shortTrips() bool { return s.times.durable > 0 && s.times.durable < shortTrip }

// QuickCommits reports whether the device has bandwidth to spare, and has recently completed a commit within quickCommit.
func (s *Shard) QuickCommits() bool {
	return s.Load == Spare && s.latency > 0 && s.latency <= quickCommit
}

// RisksBlocking reports whether the shard submits a durable write itself, although it may then have to wait for the fsync.
// One slow commit ends that, since the device's cache may be full of another writer's data. So does one that has been
// pending for as long.
func (s *Shard) RisksBlocking(pending time.Duration) bool {
	return s.QuickCommits() && max(s.lastCommit, pending) <= blockedMax
}

// FillsFrame reports whether the frame that is being built takes more, although the window may be full. Small frames waste operations.
func (s *Shard) FillsFrame(framed int64) bool {
	return framed > 0 && framed < frameFill && s.writes.inFlight+framed < s.writes.bytes+plan.PieceBytes
}

// TurnAt returns when the next log may take its turn. A limit that is granted in slices builds no queue until a slice is used
// up, so without a pace small writes would spend its operations.
func (s *Shard) TurnAt() time.Duration { return s.pacedTo }

// TookTurn counts the bytes that a log has sent from the queue.
func (s *Shard) TookTurn(now time.Duration, bytes int64) {
	if s.Load != Spare && s.Capacity > 0 {
		gap := float64(min(bytes, largeWrite)) * max(s.writers, 1) / max(s.Capacity, s.budget, paceRateMin)
		s.pacedTo = max(s.pacedTo, now-paceBurst) + min(time.Duration(gap*float64(time.Second)), delayMax)
	}
}

// CrowdsMemory reports whether the shard's heavy logs must leave the rest of the tail to light ones. share is the shard's
// fixed part of the pool, or 0.
func (s *Shard) CrowdsMemory(dirty, pool, share int64) bool {
	limit := cmp.Or(float64(share), float64(pool)/max(s.writers, 1))
	return s.hasLight && float64(dirty) >= limit*heavyMemory
}

// Conditions returns the input of Decide.
func (s *Shard) Conditions(frameBytes int64, journalStuck bool) Conditions {
	return Conditions{frameBytes, journalStuck, s.directFrom, s.shortTrips()}
}

// SyncDelay returns how long after the start of one fsync round the next one starts, if it has so many files. Each
// round costs operations and metadata, and logs that have waited long for their turn hardly notice the delay.
func (s *Shard) SyncDelay(files int, waited time.Duration) time.Duration {
	if s.Load == Spare || files >= roundFiles {
		return 0
	}
	return min(waited/syncDelayShare, delayMax)
}

// WriteBack is the pace of write-back, in bytes.
type WriteBack struct{ Rate, Burst, InFlight int64 }

// WriteBack adapts a pace to the device. While no trim is near, write-back follows the journal's rate: logs with equal
// load are all due at once, and a burst would delay commits.
func (s *Shard) WriteBack(p plan.Pace) WriteBack {
	w := WriteBack{Rate: p.Rate(), Burst: p.Burst(), InFlight: max(p.InFlightMax(), s.writes.inFlight/2+1, int64(float64(p.JournalRate)*target(s.writes.idle).Seconds()))}
	if unhurried := p.KeepUp && !p.Trimming && !p.Hurry && p.Ring.Trim() == 0; unhurried {
		w.Rate = max(int64(float64(p.JournalRate)*backGain), backRateMin)
		w.Burst = max(w.Rate/int64(time.Second/reportInterval), plan.PieceBytes)
	}
	return w
}

// Saturate gives the shard the narrowest limits, for tests without a clock.
func (s *Shard) Saturate() { s.Load, s.directFrom, s.writes.bytes = Saturated, DirectMin, costMin }
