package engine

import (
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// A log reserves disk space ahead of its appends.
//
// Invariants:
//
//   - A batch is accepted only where the file system has promised blocks, so a full disk rejects appends and fails no write.
//   - One job at a time prepares space for a log (holdPrepare).

const (
	// noSpaceRetry is how often a log whose disk was full looks again.
	noSpaceRetry = time.Second
	// noSpaceRepeat is how often it is said of some log of a shard.
	noSpaceRepeat = 10 * time.Second
	// sparesMax is how many freed segments a log keeps for itself (rule 8).
	sparesMax = 1
	// firstStepsMax is how many new or closed logs of a shard open their segment and reserve space at once. With thousands,
	// operations would wait in the kernel for so long that the disk counted as not responding.
	firstStepsMax = 128
	// firstStepBytes is all that a nearly empty segment preallocates.
	firstStepBytes = plan.ReservedMin
)

// logSpace reserves room for a log's bytes ahead of them (rule 8): a batch is
// accepted only where the file system has promised blocks, so that a full disk is an
// answer to a producer and never a failed write.
type logSpace struct {
	log       *Log
	step      int64 // of the last reservation
	rate      plan.WriteRate
	rolledAt  int64 // size of the last complete segment; 0 before the first roll
	needBytes int64 // of the append that waits, 0 when none does
	needsRoll bool
	full      error // ErrNoSpace, wrapped, while the disk has no room; else nil
	retry     timer
	lookAt    int64 // below this position in the active segment there is nothing to reserve

	resizing   jobLock // held while a file is extended or gives space back
	writer     bool    // counted in plan.Budget.Writers
	recalledAt int64   // next.total at the last recall for this log

	copiedAt time.Duration // of the last batch from a leader; the segment's own time is backdated

	coordinator bool // LogSpec.Coordinator
	overdraft   logOverdraft
}

// expire tries again after the disk was full.
func (p *logSpace) expire(s *shard) {
	if s.space.low { // all are told when that ends
		s.timers.set(&p.retry, s.now+noSpaceRetry, p)
		return
	}
	p.log.prepare()
}

// reserve says whether size bytes may be appended now, to a new segment when
// roll is set, and starts what is needed when they may not. The active segment need not be open.
func (l *Log) reserve(size int64, roll bool) bool {
	f, end := l.active, l.next.position+size
	if roll {
		f, end = l.coming, size
	}
	if f != nil && (f.isOpen || !roll) && f.prepared >= plan.RoundUp(end) {
		return true
	}
	l.space.needBytes, l.space.needsRoll = size, roll
	if l.space.full == nil {
		l.prepare()
	}
	return false
}

// reserveFirstStep preallocates a new log's segment if the shard has too many logs to keep it open, which saves the first
// append an open and a close. After a shortage, that append tries again. REQUIRES: the manifest is durable; see provesCreation.
func (l *Log) reserveFirstStep(j *job) error {
	s := l.shard
	if s.logs.count < s.files.max || s.spaceRunsOut() || s.reserve.full {
		return nil
	}
	l.space.step = firstStepBytes / 2
	if err := extend(j, l.active, min(firstStepBytes, plan.RoundUp(l.config.SegmentBytes))); !isShortage(err) {
		return err
	}
	return nil
}

// reserveAhead starts the next reservation before anybody waits for it.
func (l *Log) reserveAhead() {
	if l.next.position < l.space.lookAt || l.held(holdPrepare) || l.space.full != nil {
		return
	}
	p := l.spaceState()
	if p.Next() != (plan.Space{}) {
		l.prepare()
		return
	}
	l.space.lookAt = p.NothingBelow()
}

// nextStep returns the step that suits the log's write rate. If its segments end early, by age, a step is no larger than
// they have become.
func (l *Log) nextStep() int64 {
	step, last := l.space.rate.Step(l.shard.now, l.next.total), l.space.rolledAt
	if l.space.needsRoll {
		last = l.next.position + l.space.needBytes
	}
	rollsByAge := last > 0 && l.endsEarly(last) && l.config.SegmentBytes > plan.PrepareStepMin
	if rollsByAge && !l.shard.spaceRunsOut() { // see plan.Budget.StepMax
		return min(step, plan.RoundUp(max(last, l.next.position, firstStepBytes)))
	}
	return step
}

// endsEarly reports whether a segment of that size had room for more batches.
func (l *Log) endsEarly(bytes int64) bool {
	const batchBytesUsual = 4 << 20
	return l.config.SegmentBytes-bytes > min(l.config.SegmentBytes/2, batchBytesUsual)
}

// nextSpace decides what to reserve next.
func (l *Log) nextSpace() plan.Space {
	p := l.spaceState()
	return p.Next()
}

func (l *Log) spaceState() plan.Prepare {
	p := plan.Prepare{
		Position:      l.next.position,
		PreparedBytes: l.active.prepared,
		SegmentBytes:  l.segmentBytes(),
		NeedBytes:     l.space.needBytes,
		NeedsComing:   l.space.needsRoll,
		StepBytes:     l.space.step,
	}
	if l.coming != nil {
		p.ComingBytes = l.coming.prepared
	}
	return p
}

// prepare starts the job that reserves space, unless it runs or the log is being cut: nothing is appended then, and
// the cut looks at what is prepared.
func (l *Log) prepare() {
	if l.held(holdPrepare) || l.truncating() || l.usable() != nil {
		return
	}
	l.hold(holdPrepare)
	l.hold(holdJob)
	l.shard.startWork(stages.Preallocation, "prepare "+l.label, func(j *job) {
		err := l.runPrepare(j)
		l.release(holdJob)
		l.release(holdPrepare)
		l.prepared(err)
	})
}

// prepared takes the end of the job.
func (l *Log) prepared(err error) {
	s := l.shard
	l.space.lookAt = 0
	switch {
	case isClosed(err) || l.usable() != nil:
	case err == nil:
		l.space.full, l.space.overdraft = nil, logOverdraft{}
		l.space.needBytes, l.space.needsRoll = 0, false
		l.retryWaiting()
	case isShortage(err):
		if l.space.full == nil && (!isWatermark(err) || !s.space.low) { // the watermark has its own message
			l.reportShortage(err)
		}
		if isFull(err) {
			s.askForSpace()
		}
		if isFull(err) && !s.space.low {
			s.space.refusal.begin(s)
		}
		l.space.full = l.noSpace(err)
		l.retrySpaceLater()
		// Those that fit into what is reserved already still go in.
		l.retryWaiting()
	default:
		l.fail(err)
	}
}

func (l *Log) retrySpaceLater() {
	l.space.log = l
	l.shard.timers.set(&l.space.retry, l.shard.now+noSpaceRetry, &l.space)
}

// reportShortage logs that appends are rejected, at most once in noSpaceRepeat for the shard.
func (l *Log) reportShortage(err error) {
	if s := l.shard; s.now >= s.fullSaid {
		s.fullSaid = s.now + noSpaceRepeat
		s.logger.Error("no space or no file descriptor to extend a log: its produce requests are rejected; other logs may be affected",
			"log", l.label, "directory", s.options.Directory, "error", err)
	}
}

// needsDescriptor reports whether runPrepare has to reopen a file.
func (l *Log) needsDescriptor() bool {
	return !l.active.isOpen || l.space.needsRoll && l.coming != nil && !l.coming.isOpen
}

// openForSpace opens the files that a reservation needs. The log may roll meanwhile, so it returns the segment that was active.
func (l *Log) openForSpace(j *job) (*segmentFile, error) {
	if l.needsDescriptor() {
		if err := l.shard.files.makeRoom(j); err != nil {
			return nil, err
		}
	}
	active := l.active
	if err := l.shard.files.open(j, active); err != nil {
		return nil, err
	}
	if l.coming != nil && l.space.needsRoll {
		if err := l.shard.files.open(j, l.coming); err != nil {
			return nil, err
		}
	}
	return active, nil
}

// runPrepare reserves until there is nothing to reserve.
func (l *Log) runPrepare(j *job) error {
	if s := l.shard; l.needsDescriptor() || l.active.prepared == 0 { // busy logs do not queue behind these
		if err := s.firstSteps.acquire(j, firstStepsMax); err != nil {
			return err
		}
		defer s.firstSteps.release(s)
	}
	recalled, reclaimed := false, false
	small := false // the step is to be as small as can be: a larger one found no space
	for l.usable() == nil {
		active, err := l.openForSpace(j)
		if err != nil {
			return err
		}
		if active != l.active {
			continue
		}
		if l.space.step = l.nextStep(); small {
			l.space.step = min(l.space.step, plan.PrepareStepMin)
		}
		l.space.step = min(l.space.step, l.stepMax())
		if l.config.FreeTrimmed && l.shard.space.known {
			l.trimmed.segmentBytes = l.shard.diskBudget().SegmentBytes()
		}
		nearlyEmpty := active.prepared <= firstStepBytes && l.next.position+l.space.needBytes <= firstStepBytes*3/4
		if nearlyEmpty && l.config.SegmentBytes > plan.PrepareStepMin {
			l.space.step = max(firstStepBytes-active.prepared, firstStepBytes/2) // the next step starts at 3/4
		}
		if !small { // each step waits for the file's writes in flight
			l.space.step = max(l.space.step, plan.RoundUp(l.waiting.bytesUpTo(plan.ChunkBytesMax)))
		}
		space := l.nextSpace()
		if space == (plan.Space{}) {
			return nil
		}
		if space.ComingTo > 0 {
			switch used, err := l.useSpare(j); {
			case err != nil:
				return err
			case used:
				continue
			}
		}
		err = l.shard.reserve.refuse()
		if err == nil {
			if err = l.reserveSpace(j, active, space); isFull(err) && !small {
				small = true
				continue
			}
		}
		if err != nil {
			// Without new appends, logs would take the last free bytes from each other for ever.
			inDemand := l.space.needBytes > 0 || l.next.total != l.space.recalledAt
			if isFull(err) && !recalled && inDemand && l.shard.recallReserved(j) {
				recalled, l.space.recalledAt = true, l.next.total
				continue
			}
			if isFull(err) && !reclaimed && l.shard.reclaim(j, l.space.needBytes) {
				reclaimed = true
				continue
			}
			return err
		}
		l.space.needBytes, l.space.needsRoll = 0, false
		recalled, reclaimed = false, false
		l.retryWaiting()
	}
	return nil
}

// useSpare makes a freed segment the coming one, unless that has as much room, and says whether it did. It takes no
// space of the disk, so it works on a full one.
func (l *Log) useSpare(j *job) (used bool, err error) {
	better := func() bool {
		n := len(l.spares)
		return n > 0 && (l.coming == nil || l.coming.prepared < l.spares[n-1].prepared)
	}
	if !better() {
		return false, nil
	}
	if err := l.prepareManifest(j); err != nil || !better() {
		return false, err
	}
	f, err := l.newPrepared(j)
	if err != nil {
		return false, err
	}
	if l.coming != nil {
		l.spares = append(l.spares, l.coming)
	}
	l.coming = f
	return true, nil
}

func (l *Log) reserveSpace(j *job, active *segmentFile, space plan.Space) error {
	if space.ActiveTo > 0 {
		return extend(j, active, space.ActiveTo)
	}
	if l.coming == nil {
		if err := l.prepareManifest(j); err != nil {
			return err
		}
		f, err := l.newPrepared(j)
		if err != nil {
			return err
		}
		l.coming = f
	}
	if l.coming.prepared < space.ComingTo {
		return extend(j, l.coming, space.ComingTo)
	}
	return nil
}

// newPrepared takes a freed segment, or creates an empty file.
func (l *Log) newPrepared(j *job) (*segmentFile, error) {
	if n := len(l.spares); n > 0 {
		f := l.spares[n-1]
		l.spares = l.spares[:n-1]
		if err := l.shard.files.open(j, f); err != nil {
			l.spares = append(l.spares, f)
			return nil, err
		}
		return f, nil
	}
	l.number++
	f := l.newFile(segment.PreparedName(l.number))
	if _, err := l.shard.files.openFile(j, f, disk.Create|disk.Truncate); err != nil {
		return nil, err
	}
	return f, nil
}

// newFile is a file that nothing is known of yet.
func (l *Log) newFile(name string) *segmentFile {
	return &segmentFile{log: l, name: name, limit: noLimit, appendedAt: l.shard.now}
}

// noLimit lets writes go as far as the file is reserved.
const noLimit = 1<<63 - 1

// extend reserves f up to the position to.
func extend(j *job, f *segmentFile, to int64) error {
	f.pin() // it stays open while it is asked how much is free
	defer f.unpin()
	if err := f.log.space.resizing.lock(j); err != nil {
		return err
	}
	defer f.log.space.resizing.unlock(j.shard)
	if err := j.shard.files.open(j, f); err != nil {
		return err
	}
	f.log.failIfTruncated(j, f)
	if f.prepared >= to || f.log.failed != nil { // extending a truncated file would hide the truncation
		return f.log.failed
	}
	bytes := to - f.prepared
	overdrawn, err := j.shard.space.takeFor(j, bytes, f.log.space.overdraft.claim)
	if err != nil {
		return err
	}
	defer j.shard.space.give(bytes)
	op := disk.Operation{Kind: disk.Preallocate, File: f.file, Offset: f.prepared, Length: to - f.prepared}
	err = j.do(&op)
	if err == nil && j.shard.options.Prewrite {
		err = prewrite(j, f, to)
	}
	if err != nil && overdrawn { // a retry is charged for the same range
		j.shard.space.refundOverdraft(bytes)
	}
	if err == nil {
		f.prepared = max(f.prepared, to)
		if f == f.log.active { // the write limit of a recycled file ends at its size, so each step would wait for a checkpoint
			f.recycled = false
		}
	}
	return err
}

// prewriteBytes is the size of one write of zeros.
const prewriteBytes = 1 << 20

// prewrite writes zeros over the space that was just reserved. Nobody else
// writes there: it is not prepared yet. The next flush of the file pays for
// turning it into written blocks, once for many commits.
func prewrite(j *job, f *segmentFile, to int64) error {
	s := j.shard
	if s.zeros == nil {
		s.zeros = disk.AlignedBytes(prewriteBytes)
	}
	for at := f.prepared; at < to; at += prewriteBytes {
		if err := j.writePieces(f.file, s.zeros[:min(prewriteBytes, to-at)], at, &s.counters.preparedBytes); err != nil {
			return err
		}
	}
	return nil
}

// refusal reports the disk as full while a log's reservations are rejected although the watermark is not reached.
// A user's quota is invisible to statfs, and the space above the watermark may be too small for the waiting batch.
type refusal struct {
	active bool
	timer  timer
}

func (r *refusal) begin(s *shard) {
	r.active = true
	s.counters.space.low.Store(1)
	s.timers.set(&r.timer, s.now+noSpaceRetry, r)
}

// expire ends the report once every rejected log has got its space, or has failed or closed and no longer asks for any.
func (r *refusal) expire(s *shard) {
	if s.logs.contains(func(l *Log) bool { return l.usable() == nil && isFull(l.space.full) }) {
		r.begin(s)
		return
	}
	r.active = false
	s.space.publish()
}

// publish updates the gauge from which the disk's status and metrics say that it is full.
func (w *watermark) publish() {
	var full int64
	if w.low || w.refusal.active {
		full = 1
	}
	w.shard.counters.space.low.Store(full)
}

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
