package writepolicy

import (
	"time"

	"ringlog/engine/plan"
)

const (
	// directTrips is how many trips a direct commit takes on a busy device: the data, the file system's journal and its
	// commit block, after those of the commit before it. A batch that waits longer than this is late.
	directTrips = 6
	// queueTimeMax bounds how long a full window stops the queue.
	queueTimeMax = 500 * time.Millisecond
	// reportInterval is how often a busy shard exchanges its Sample for new Limits.
	reportInterval = 10 * time.Millisecond
	// slackMax bounds the widening of the window, the pause after a turn and the delay of an fsync.
	slackMax = 50 * time.Millisecond
	// paceGain is how far the pace exceeds the measured capacity, so that a higher capacity can show.
	paceGain = 1.25
	// paceBurst is how much unused pace is kept.
	paceBurst = 10 * time.Millisecond
	// largeFrame is the size from which another frame costs the device bytes rather than an operation.
	largeFrame = plan.PieceBytes
	// frameOverhead is about the size of a header and one row.
	frameOverhead = 128
	// DurableWriteMax is the largest frame that is committed by a single write. Larger frames gain more from
	// overlapping the next frame's write with their fsync.
	DurableWriteMax = 32 << 10
)

// Shard measures one shard's writes, and applies the device's Limits to them. The zero value is ready for use.
type Shard struct {
	Limits

	trip    baseline // of a journal commit
	commits baselines
	depth   depth

	inFlight   int64         // bytes of frames and direct writes
	lastTurn   int64         // bytes that the last log sent
	lastWait   time.Duration // and its time in the queue
	credit     int64         // bytes sent, less the price of the direct writes among them
	windowFull bool          // and a log waits for that
	slack      time.Duration // widens the window after the device has run out of writes
	lastTurnAt time.Duration
	pacedTo    time.Duration // when the pace allows the next turn

	sample                 Sample
	observedAt, reportedAt time.Duration
	appended               int64
	queued                 bool  // see Sleep
	backlog                int64 // likewise
	timed                  timedBytes
}

// timedBytes follows one batch at a time, until as many bytes are stored as were appended up to it.
type timedBytes struct {
	end            int64 // in Shard.appended; 0 if there are none
	since, counted time.Duration
}

// Backlog is what waits in a shard.
type Backlog struct {
	Bytes       int64 // appended and not stored
	JournalFull bool
}

// Appended counts a batch.
func (s *Shard) Appended(now time.Duration, bytes int64) {
	s.appended += bytes
	s.sample.Appended += bytes
	if s.timed.end == 0 {
		s.timed.end, s.timed.since = s.appended, now
	}
}

// Observe accounts for the time since its last call, and reports whether a Report is due.
func (s *Shard) Observe(now time.Duration, b Backlog) bool {
	elapsed, t := now-s.observedAt, &s.timed
	if s.observedAt = now; s.queued {
		s.sample.Queued += elapsed
	}
	s.sample.Waited += float64(s.backlog) * elapsed.Seconds()
	s.sample.JournalFull = s.sample.JournalFull || b.JournalFull
	switch {
	case s.trip == 0:
	case t.end > 0 && now-t.since > directTrips*s.Trip():
		s.sample.Late, t.counted = s.sample.Late+now-t.counted, now
	case b.JournalFull:
		s.sample.Late += elapsed
	}
	s.stopTiming(now, b.Bytes)
	return now/reportInterval != s.reportedAt/reportInterval
}

func (s *Shard) stopTiming(now time.Duration, backlog int64) {
	if t := &s.timed; backlog == 0 || t.end > 0 && s.appended-backlog >= t.end {
		t.end, t.counted = 0, now
	}
}

// Sleep notes the bytes that are not stored, and whether logs are queued, when the shard begins to wait for its disk.
func (s *Shard) Sleep(now time.Duration, backlog int64, queued bool) {
	s.stopTiming(now, backlog)
	s.backlog = backlog
	s.queued = s.Saturated && (queued || s.inFlight > s.windowBytes())
}

// Report gives the measurements to the device, where the shard has this index, and takes its limits.
func (s *Shard) Report(now time.Duration, d *Device, index int) {
	s.Limits, s.sample, s.reportedAt = d.Report(now, index, s.sample), Sample{}, now
	s.slack -= s.slack / 128
	for i := range s.commits { // a size that bypasses the journal gets no samples, so it has to return now and then
		s.commits[i] -= s.commits[i] / 2048
	}
}

// Trip returns the latency of a journal commit without a queue, or 0 if that is unknown.
func (s *Shard) Trip() time.Duration { return time.Duration(s.trip) }

// Calibrate takes the time of an empty commit at startup.
func (s *Shard) Calibrate(took time.Duration) {
	if s.trip == 0 || took < s.Trip() {
		s.trip = baseline(took)
	}
}

// Committed takes a frame that has become durable. Took includes its fsync, but no wait for one.
func (s *Shard) Committed(f Frame) {
	s.trip.add(f.Took, f.Alone && f.Bytes < DirectMin)
	s.commits.of(f.Bytes, s.trip).add(f.Took, f.Alone)
}

// SlowCopy reports whether the transfer of so many bytes takes longer than the other trips of a direct commit.
func (s *Shard) SlowCopy(bytes int64) bool {
	return bytes >= DirectMin && s.trip > 0 && *s.commits.of(bytes+frameOverhead, s.trip) > 4*s.trip
}

// WroteFrame takes a frame whose write has completed.
func (s *Shard) WroteFrame(f Frame) {
	s.depth.add(f, s.trip)
	s.Wrote(f.Bytes, 0)
}

// Journal is what a shard's journal has in flight.
type Journal struct {
	Writing  int  // frames
	Flushing bool // an fsync
	Unsynced bool // earlier frames need one
}

// StartsFrame reports whether to write the waiting bytes now. During an fsync, frames in parallel would only wait for
// the next one together.
func (s *Shard) StartsFrame(j Journal, waiting int64) bool {
	return j.Writing == 0 || j.Writing < s.depth.limit() && !j.Flushing || waiting >= largeFrame
}

// CombinesFlush reports whether a frame that is due is written with RWF_DSYNC, which saves a round trip through the
// shard. If such writes queue, the device may be flushing its cache for each, and frames share an fsync instead.
func (s *Shard) CombinesFlush(j Journal, bytes int64) bool {
	return bytes <= DurableWriteMax && !j.Unsynced && (j.Writing == 0 || s.depth.withheld == 0)
}

// SyncDelay returns how long after the start of one fsync round the next one starts, if it has so many files. Each
// round costs operations and metadata, so it waits for writes that are in flight or queued. A deep queue hardly notices.
func (s *Shard) SyncDelay(files int, queued bool) time.Duration {
	const roundFiles = 2 * plan.FilesFlushMax
	if s.Rate == 0 || files >= roundFiles || s.inFlight == 0 && !queued {
		return 0
	}
	roundBytes := float64(roundFiles * (s.Price + DirectOverhead))
	return min(max(s.lastWait/8, s.timeFor(roundBytes)), slackMax)
}

// Submitted counts the bytes of a frame or a direct write.
func (s *Shard) Submitted(bytes int64) { s.inFlight += bytes }

// Wrote counts a completed write, of which back bytes were write-back and the others Submitted.
func (s *Shard) Wrote(bytes, back int64) {
	s.inFlight -= bytes - back
	s.sample.Written += bytes
}

func (s *Shard) timeFor(bytes float64) time.Duration {
	return time.Duration(bytes / s.Rate * float64(time.Second))
}

// windowBytes is how much in flight keeps a saturated device busy. More would only delay each trip of an fsync.
func (s *Shard) windowBytes() int64 {
	return int64(s.Rate * (s.Trip() + s.slack).Seconds())
}

// resizeWindow is called when a full window has room again. It must be wider if the device has run out of writes.
func (s *Shard) resizeWindow() {
	if s.windowFull = false; s.inFlight == 0 {
		s.slack = min(s.slack+(s.slack+s.Trip())/4, slackMax)
	} else {
		s.slack -= s.slack / 8
	}
}

// TurnAt returns when the first log in the queue gets its turn, unless a write completes before.
// framed is the size of the frame that is being built.
func (s *Shard) TurnAt(framed int64) time.Duration {
	// The window is what waits behind the write that the device is working on.
	excess := s.inFlight + framed - s.windowBytes() - min(s.lastTurn, plan.ChunkBytesMax)
	if s.windowFull && excess <= 0 {
		s.resizeWindow()
	}
	switch {
	case !s.Saturated, framed > 0 && framed < largeFrame*3/4 && excess < largeFrame: // small frames waste operations
		return 0
	case excess > 0:
		s.windowFull = true
		return s.lastTurnAt + queueTimeMax
	}
	return s.pacedTo
}

// Conditions returns the input of Decide.
func (s *Shard) Conditions(frameBytes int64, journalFull bool) Conditions {
	c := Conditions{FrameBytes: frameBytes, JournalFull: journalFull, Saturated: s.Saturated, Overloaded: s.Overloaded}
	if s.Saturated {
		c.Price, c.Credit, c.WindowBytes = s.Price, s.credit, s.windowBytes()
	}
	return c
}

// TookTurn counts the bytes that a log has sent from the queue.
func (s *Shard) TookTurn(now, queuedAt time.Duration, bytes int64, direct bool) {
	s.lastTurn, s.lastTurnAt, s.lastWait, s.credit = bytes, now, now-queuedAt, s.credit+bytes
	if s.Paced { // to let small writes grow; large ones need no limit
		s.pacedTo = max(s.pacedTo, now-paceBurst) + min(s.timeFor(float64(min(bytes, plan.PieceBytes/2))/paceGain), slackMax)
	}
	if direct {
		s.credit -= s.Price
		s.sample.DirectWrites++
	} else {
		s.sample.Journaled += bytes
	}
	s.credit = min(max(s.credit, 0), 2*s.Price)
}

// WriteBack is the pace of write-back, in bytes.
type WriteBack struct{ Rate, Burst, InFlight int64 }

// WriteBack adapts a pace to the device. While no trim is near, write-back follows the journal's rate: logs with equal
// load are all due at once, and a burst would delay commits. It needs as much in flight as the journal to keep up.
func (s *Shard) WriteBack(p plan.Pace) WriteBack {
	const rateMin = 64 * plan.PieceBytes
	w := WriteBack{Rate: p.Rate(), Burst: p.Burst()}
	if unhurried := p.KeepUp && !p.Trimming && !p.Hurry && p.Ring.Trim() == 0; unhurried {
		w.Rate = max(p.JournalRate*3/2, rateMin)
		w.Burst = max(int64(float64(w.Rate)*paceBurst.Seconds()), plan.PieceBytes)
	}
	w.InFlight = max(p.InFlightMax(), s.inFlight, int64(float64(p.JournalRate)*2*s.Trip().Seconds()))
	return w
}
