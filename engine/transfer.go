package engine

import (
	"sync/atomic"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
)

// transfer is a job's read or write of a range of a file. The scheduler sends it to the device in pieces (transfer_queue.go).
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
