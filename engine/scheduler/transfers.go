package scheduler

import (
	"math"
	"time"
)

// Class is the priority of a transfer.
type Class uint8

const (
	// Foreground transfers have somebody waiting: consumers, followers, repairs and recovery.
	Foreground Class = iota
	// Background transfers are those of compaction, deletion, uploads, moves between disks, searches and the scrub.
	Background
	// Classes is their number.
	Classes
)

// lane is the state of one class on a shard.
type lane struct {
	inFlight int64 // in Operation.Cost
	pacedTo  time.Duration
	waiting  bool
	earned   float64 // bytes a second at earnedAt; see Shard.Chased
	earnedAt time.Duration
}

func (l *lane) earnedRate(now time.Duration) float64 {
	return l.earned * math.Exp(-float64(max(now-l.earnedAt, 0))/float64(chaseTime))
}

// Probes has the times at which the next probes of a disk are due.
type Probes struct{ Write, Transfer time.Duration }

// TransfersInFlight returns the cost of the pieces at the device.
func (s *Shard) TransfersInFlight() int64 { return s.transfers.inFlight }

// TransferWindow returns about how many bytes of transfers keep the device busy.
func (s *Shard) TransferWindow() int64 { return s.transfers.bytes }

// TransferTrip returns how long the idle device takes for a piece.
func (s *Shard) TransferTrip() time.Duration { return s.transfers.idle }

// SlowTransfers reports whether a job that waits for one megabyte at a time would be limited by the device's latency.
//
// While writes queue, transfers are not probed, and their idle time may be outdated. Their recent latency alone proves
// nothing either: on a fast device it is a pause or a queue, and deeper transfers would delay commits further.
func (s *Shard) SlowTransfers() bool {
	return s.transfers.idle > shallowIdleMax || s.transfers.latency >= longTrip && s.writes.idle > shallowIdleMax
}

// TransferDepth returns how many bytes a sequential job should have queued or in flight, so that the window limits it and
// can grow. It is 0 unless transfers are slow.
func (s *Shard) TransferDepth(class Class) int64 {
	if !s.SlowTransfers() {
		return 0
	}
	return depthGain * int64(s.limit(class))
}

// Chased counts a batch of a log in which so many readers lag. While writes queue, it earns foreground transfers one byte
// more for each of its bytes than the readers need to keep their distance.
func (s *Shard) Chased(now time.Duration, bytes int64, readers int) {
	lane := &s.lanes[Foreground]
	cost := bytes * int64(min(readers+1, chaseCostMax))
	lane.earned = lane.earnedRate(now) + float64(cost)/chaseTime.Seconds()
	lane.earnedAt = now
}

// floor returns the bytes a second that a class gets on this shard whatever the latency.
func (s *Shard) floor(class Class) float64 {
	share := &s.shares[class]
	floor := share.floor / max(share.shards, 1)
	if s.writesQueue() { // memory can take appends faster than the disk, so the share of the writes bounds what they earn
		floor = max(floor, min(s.lanes[class].earnedRate(s.observedAt), chaseCostMax*share.floor))
	}
	return floor
}

// transferTarget returns how long a piece may take. Beside appends, that leaves almost no queue.
func transferTarget(idle time.Duration, appending bool) time.Duration {
	if appending {
		return time.Duration(float64(idle)*transferGain) + transferSlack
	}
	return max(target(idle), bulkTarget)
}

// rate returns the bytes a second that a class may send on this shard. The window's rate ignores pauses of the device.
func (s *Shard) rate(class Class) float64 {
	share, w := &s.shares[class], &s.transfers
	round := max(min(w.latency, transferTarget(w.idle, s.Appending)), time.Nanosecond)
	rate := max(float64(w.bytes), costMin) / round.Seconds()
	if share.yields {
		rate = costMin / max(round, reportInterval).Seconds()
	}
	if share.quota > 0 {
		rate = min(rate, share.quota)
	}
	return max(rate/max(share.shards, 1), s.floor(class))
}

// limit returns how much a class may have in flight on this shard. For its floor, that leaves room for jitter, and to
// catch up with writes that come in bursts.
func (s *Shard) limit(class Class) float64 {
	share := &s.shares[class]
	bytes := float64(costMin)
	switch {
	case s.writesQueue():
		bytes = max(bytes, float64(s.writes.bytes)*s.writers)
	case !share.yields:
		bytes = max(bytes, float64(s.transfers.bytes))
	}
	return max(bytes/max(share.shards, 1), 2*s.floor(class)*s.transfers.latency.Seconds())
}

// TransferAt returns when to ask again whether a piece may start, unless one completes before. If that is not after now,
// it may.
func (s *Shard) TransferAt(now time.Duration, class Class, probes Probes) time.Duration {
	lane := &s.lanes[class]
	switch {
	case s.drains(now, probes.Write):
		return now + target(s.writes.idle)/smoothing
	case s.AwaitsTransferProbe(now, probes):
		return max(now+target(s.transfers.idle)/smoothing, lane.pacedTo)
	case float64(lane.inFlight) >= s.limit(class):
		return s.transfers.sentAt + s.transfers.hungAfter()
	}
	return lane.pacedTo
}

// FillsIdleDisk reports whether a piece may start on an idle disk although TransferAt is later.
func (s *Shard) FillsIdleDisk(now time.Duration, class Class) bool {
	writesFollow := s.writesQueue() && now-s.wroteAt < pauseTime // they may also wait for something else, such as space
	return now >= s.lanes[class].pacedTo || s.shares[class].quota == 0 && !writesFollow
}

// WritesAwaitTransfers reports whether the disk counts as idle for a write only if no piece is in flight either. That
// holds while writes queue, because their window then limits both.
func (s *Shard) WritesAwaitTransfers() bool { return s.writesQueue() }

// AwaitsTransferProbe reports whether the shards hold back their transfers until none is in flight, for a probe.
func (s *Shard) AwaitsTransferProbe(now time.Duration, probes Probes) bool {
	contended := s.shares[Foreground].contended || s.shares[Background].contended
	return contended && !s.writesQueue() && !s.drains(now, probes.Write) && s.transfers.drains(now, probes.Transfer)
}

// ProbesTransfer reports whether a piece that finds no other in flight is a probe. While appends queue, none is.
func (s *Shard) ProbesTransfer(now time.Duration, probes Probes) bool {
	return !s.writesQueue() && s.transfers.probes(now, probes.Transfer)
}

// NextTransferProbe returns when the probe after one at this time is due.
func (s *Shard) NextTransferProbe(now time.Duration) time.Duration { return s.transfers.nextProbe(now) }

// TransfersWait says whether a class has pieces that were not admitted.
func (s *Shard) TransfersWait(class Class, waiting bool) { s.lanes[class].waiting = waiting }

// charge counts work against the pace of a class. Even gaps leave the device free for a commit more often than bursts
// do, and allow a window that is not a whole number of pieces.
func (s *Shard) charge(class Class, o Operation) {
	lane := &s.lanes[class]
	credit := transferBurst
	if lane.waiting && s.shares[class].yields { // its share is owed to it also for the time in which the device stopped
		credit = pauseTime
	}
	if s.shares[class].yields && s.SlowTransfers() { // and for the round trip between two chunks of a job
		credit = max(credit, depthGain*s.transfers.latency)
	}
	gap := time.Duration(float64(o.Cost()) / s.rate(class) * float64(time.Second))
	lane.pacedTo = min(max(lane.pacedTo, o.At-credit), o.At) + gap
}

// TookTransferTurn counts work that the device gets later, and whose time is therefore unknown.
func (s *Shard) TookTransferTurn(class Class, o Operation) {
	s.charge(class, o)
	s.sample.classes[class].cost += o.Cost()
}

// TransferSubmitted counts a piece that the device has been given.
func (s *Shard) TransferSubmitted(class Class, o Operation) {
	s.charge(class, o)
	s.lanes[class].inFlight += o.Cost()
	s.transfers.submitted(o)
}

// TransferCompleted counts a finished piece.
func (s *Shard) TransferCompleted(now time.Duration, class Class, o Operation) {
	w, lane, took := &s.transfers, &s.lanes[class], max(now-o.At, 1)
	s.measure(w, o, took)
	used := float64(w.bytes) < 2*float64(lane.inFlight)*max(s.shares[class].shards, 1)
	w.resize(o, took, transferTarget(w.idle*o.pieces(), s.Appending), used)
	w.inFlight -= o.Cost()
	lane.inFlight -= o.Cost()
	s.sample.classes[class].cost += o.Cost()
}
