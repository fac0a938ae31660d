package engine

import (
	"slices"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/internal/base/pacing"
)

// Transfers are the large reads and writes of jobs.
//
// Invariants:
//
//   - Package scheduler admits their pieces, so that they share the device with appends.
//   - A wait for a transfer returns errOvertaken if the job's view is out of date (view.go).

// transfer is a job's read or write of a range of a file. The scheduler sends it to the device in pieces.
// Jobs use it for records. Their other operations, such as replacing a manifest, are small and may hold up commits, so
// they do not wait for the scheduler.
type transfer struct {
	job     *job
	class   scheduler.Class
	pieces  []transferPiece
	sent    int       // of pieces
	pending int       // pieces that have not completed
	queued  bool      // in its queue, or waiting for the transfer before it
	next    *transfer // enters the queue after this one, so that a job with many cannot crowd out the others
}

type transferPiece struct {
	op       disk.Operation
	transfer *transfer
	class    scheduler.Class // when it was sent
	measured scheduler.Operation
}

// start begins the transfer. If the job has an earlier one, after names it; it may be nil.
func (t *transfer) start(j *job, kind disk.Kind, file disk.File, data []byte, offset int64, after *transfer) {
	if kind == disk.Read {
		checkRead(j, file)
	}
	*t = transfer{job: j, class: j.class, pieces: t.pieces[:0]}
	if j.shard.spaceRunsOut() { // compaction, uploads and moves all free space
		t.class = scheduler.Foreground
	}
	for from := 0; from < len(data); from += plan.PieceBytes {
		piece := data[from:min(from+plan.PieceBytes, len(data))]
		t.pieces = append(t.pieces, transferPiece{
			op:       disk.Operation{Kind: kind, File: file, Buffer: piece, Offset: offset + int64(from)},
			measured: scheduler.Operation{Bytes: int64(len(piece)), Read: kind == disk.Read},
		})
	}
	t.enqueue(after)
}

func (t *transfer) enqueue(after *transfer) {
	t.pending = len(t.pieces)
	if t.pending == 0 || t.job.abandoned { // only its deferred steps still run
		return
	}
	t.queued = true
	if after != nil && after.queued {
		after.next = t
		return
	}
	q := &t.job.shard.transfers
	q.queues[t.class].push(t)
	q.added = true
}

// cancel drops the pieces that have not been sent. The transfer must not be started again.
func (t *transfer) cancel() {
	t.pending -= len(t.pieces) - t.sent
	t.pieces = t.pieces[:t.sent]
}

// wait returns when all pieces have completed. The error is of the wait only.
func (t *transfer) wait() error {
	for t.pending > 0 {
		if err := t.job.suspend(); err != nil {
			return err
		}
	}
	return t.job.overtaken()
}

// finishRead waits for a read, and returns how many bytes the file had. The rest of the buffer is zeros.
func (t *transfer) finishRead() (total int, err error) {
	if err := t.wait(); err != nil {
		return 0, err
	}
	ended := false
	for i := range t.pieces {
		op := &t.pieces[i].op
		n, err := op.Done, op.Err
		if err == nil && n < len(op.Buffer) { // a short read, or the end
			n, err = t.job.readAll(op.File, op.Buffer, op.Offset)
		}
		if err != nil {
			return total, err
		}
		clear(op.Buffer[n:])
		if !ended {
			total += n
		}
		ended = ended || n < len(op.Buffer)
	}
	return total, nil
}

// readAvailable fills data from offset, and returns how many bytes the file had.
func (j *job) readAvailable(file disk.File, data []byte, offset int64) (int, error) {
	j.transfer.start(j, disk.Read, file, data, offset, nil)
	return j.transfer.finishRead()
}

// readPieces fills data from offset. What the file lacks reads as zeros.
func (j *job) readPieces(file disk.File, data []byte, offset int64) error {
	_, err := j.readAvailable(file, data, offset)
	return err
}

// writePieces writes data, an aligned whole number of blocks, in any order, and adds its size to a counter.
func (j *job) writePieces(file disk.File, data []byte, offset int64, counter *atomic.Int64) error {
	counter.Add(int64(len(data)))
	t := &j.transfer
	t.start(j, disk.Write, file, data, offset, nil)
	if err := t.wait(); err != nil {
		return err
	}
	for i := range t.pieces {
		op := &t.pieces[i].op
		if op.Err != nil {
			return op.Err
		}
		done := op.Done &^ (disk.BlockBytes - 1)
		if err := j.writeRest(file, op.Buffer[done:], op.Offset+int64(done)); err != nil {
			return err
		}
	}
	return nil
}

// writeCopy is writePieces for a large file that is fsynced when it is complete. While appends arrive, it is also fsynced
// at intervals: a volatile cache hides its queue from the scheduler, and the next commit would have to flush it.
func (j *job) writeCopy(file disk.File, data []byte, offset int64) error {
	if err := j.writePieces(file, data, offset, &j.shard.counters.otherBytes); err != nil {
		return err
	}
	endsInterval := (offset+int64(len(data)))/scheduler.OverlapBytes > offset/scheduler.OverlapBytes
	if endsInterval && j.shard.queue.policy.Appending {
		return j.flush(file)
	}
	return nil
}

// awaitTurn waits until the scheduler would send a piece of this size. It is for work such as a deletion, which the file
// system passes to the device later.
func (j *job) awaitTurn(bytes int64) error {
	t := &j.transfer
	*t = transfer{job: j, class: j.class, pieces: append(t.pieces[:0], transferPiece{measured: scheduler.Operation{Bytes: bytes}})}
	t.enqueue(nil)
	return t.wait()
}

// transferQueue holds a shard's transfers until the scheduler admits their pieces. Package scheduler decides.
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

// A job that waits for each of its transfers moves one of them in a round trip. On a slow device it therefore takes
// larger steps, so that the scheduler's window limits it and not the latency. Their memory is on the heap. A shard has
// one scrubber, but hundreds of logs may be recovered or repaired at once, so those take turns: see claimStep.

// stepBytes returns how much the job should transfer at once, in whole blocks. It is 0 unless the device is slow.
func (j *job) stepBytes() int64 {
	depth := j.shard.queue.policy.TransferDepth(j.class)
	if depth == 0 {
		return 0
	}
	return plan.RoundDown(min(depth, int64(j.shard.cleanChunks())*coldBytesMax))
}

// claimStep is stepBytes for one job of a shard and class at a time, until it calls releaseStep. The others get 0.
func (j *job) claimStep() int64 {
	holder, bytes := &j.shard.transfers.stepHolders[j.class], j.stepBytes()
	if bytes == 0 || *holder != nil && *holder != j {
		return 0
	}
	*holder = j
	return bytes
}

func (j *job) releaseStep() {
	holders := &j.shard.transfers.stepHolders
	for class, holder := range holders {
		if holder == j {
			holders[class] = nil
		}
	}
}
