package stream

// Memory for large frames. A connection waits at most once for a frame's large block, for all of it, and holds no
// pool memory meanwhile. So connections never wait for each other in a cycle.
//
// An announced size alone earns little. The peer first fills readAheadBytesMin, and then steps that double, until it has
// sent a quarter of the frame. A connection that has sent a frame of half that size before skips the steps.
//
// Nobody waits for a step. It is granted only while no connection waits and half of the pool stays free. That also bounds
// what waiting connections keep on the Go heap: half of the pool in total, plus what each has read ahead.
//
// While others wait for the same kind of memory, the holder of a large block must fill 1/paceShare of it per MemoryTimeout, or the sweep closes it.
// A peer may have stalled while it was queued. Until it has filled the first share, it is therefore on probation:
// 1/probationShare of MemoryTimeout without a byte closes it.

import "ringlog/buffer"

const (
	// firstBytes is the first step, and the largest frame that any peer gets memory for at once.
	firstBytes     = 128 << 10
	paceShare      = 16
	probationShare = 5
)

// Kinds of large blocks. Releasing one kind does not help a connection that waits for the other.
const (
	blockNone int32 = iota
	blockArena
	blockOversized
	blockKinds
)

// makeRoomForLarge makes room for more of a frame of at most wholeBytes.
func (r *reader) makeRoomForLarge(wholeBytes int) error {
	if len(r.block.Bytes())-r.start < wholeBytes {
		if err := r.grow(wholeBytes); err != nil {
			return err
		}
	}
	r.creditProgress(wholeBytes)
	// With the next frame's prefix, its length is known before its block is chosen.
	r.limit = min(len(r.block.Bytes()), r.start+wholeBytes+r.connection.listener.prefixBytes)
	return nil
}

// creditProgress restarts the frame's timeouts if the share that was due has arrived.
func (r *reader) creditProgress(wholeBytes int) {
	if have := r.end - r.start; have >= r.due {
		r.due = have + min(max(len(r.block.Bytes()), firstBytes), wholeBytes)/paceShare
		r.connection.progress.frames.Add(1)
		r.connection.progress.probation.Store(false)
	}
}

// grow replaces a block that cannot take the whole frame, if that is due.
func (r *reader) grow(wholeBytes int) error {
	have := r.end - r.start
	earned := wholeBytes <= max(firstBytes, 2*r.trusted, 4*have) || have >= firstBytes && r.oversized(wholeBytes)
	switch {
	case earned && r.moveTo(r.tryBlock(wholeBytes, wholeBytes)):
		return nil
	case r.start == 0 && r.end < len(r.block.Bytes()):
		return nil
	case have < readAheadBytesMin:
		return r.replace(readAheadBytesMin, readAheadBytesMin)
	case !earned && r.moveTo(r.tryStep(max(2*have, firstBytes))):
		return nil
	}
	r.due = have + wholeBytes/paceShare
	r.connection.progress.probation.Store(true)
	return r.replace(wholeBytes, wholeBytes)
}

func (r *reader) tryStep(size int) *buffer.Buffer {
	pool := r.connection.listener.options.Pool
	if pool.Contended() {
		return nil
	}
	return pool.TryGetSparing(size, pool.LimitBytes()/2)
}

// notePaced tells the sweep goroutine whether an unfinished frame holds a block larger than those for read-ahead.
func (r *reader) notePaced() {
	paced := blockNone
	if r.partial && len(r.block.Bytes()) > readAheadBytesMax {
		if paced = blockArena; r.block.Oversized() {
			paced = blockOversized
		}
	}
	if p := &r.connection.progress.paced; p.Load() != paced {
		p.Store(paced)
	}
}
